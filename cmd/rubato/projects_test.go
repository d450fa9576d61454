package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// deployProject deploys a directory for the tenant "projects". It returns the printed URL with a host name.
func deployProject(t *testing.T, name, dir string, flags ...string) string {
	t.Helper()
	env := func(name string) string {
		return map[string]string{"RUBATO_SERVER": gateway, "RUBATO_TENANT": "projects"}[name]
	}
	var out bytes.Buffer
	if code := run(t.Context(), append([]string{"deploy", name, dir}, flags...), env, nil, &out, &out); code != 0 {
		if strings.Contains(out.String(), "a network for each function") {
			needtest.Lacks(t, "this machine does not let nodes isolate functions")
		}
		t.Fatalf("exit code %d\n%s", code, out.String())
	}
	return regexp.MustCompile(`http://\S+\.fn\.localhost:\d+/`).FindString(out.String())
}

// expectPage sends a request, like "GET NAME/PATH", and looks for want in "STATUS CONTENT-TYPE BODY".
func expectPage(t *testing.T, request, body, want string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, gateway+"/function/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Tenant", "projects")
	r.Header.Set("X-Forwarded-For", "203.0.113.9")
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	got := fmt.Sprintf("%d %s %s\nLocation: %s", resp.StatusCode, resp.Header.Get("Content-Type"), page,
		resp.Header.Get("Location"))
	if err != nil || !strings.Contains(got, want) {
		t.Errorf("%s: %.2000s, %v; want %s", request, got, err, want)
	}
}

// azureHandler responds to invocation payloads, and to plain requests.
const azureHandler = `
import http.server, json, os
class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(body.encode())
    def do_GET(self):
        self.reply(200, "plain " + self.path)
    def do_POST(self):
        r = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["Data"]["req"]
        self.reply(500 if r["Query"].get("fail") else 200, json.dumps({"ReturnValue": "the newest", "Outputs": {"res": {
            "statusCode": "201", "headers": {"content-type": "a/b"},
            "body": [self.path, r["Method"], r["Params"], r["Query"], r.get("Body")]}}}))
http.server.HTTPServer(("127.0.0.1", int(os.environ["FUNCTIONS_CUSTOMHANDLER_PORT"])), Handler).serve_forever()
`

func TestAzureCustomHandlers(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	const host = `{"customHandler": {"enableForwardingHttpRequest": %t,
		"description": {"defaultExecutablePath": "python", "arguments": ["handler.py"]}}}`
	const function = `{"bindings": [{"type": "httpTrigger", "name": "req", "route": %q, "methods": ["get", "put"],
		"authLevel": "anonymous"},
		{"type": "http", "direction": "out", "name": %q}]}`
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"host.json": fmt.Sprintf(host, false), "handler.py": azureHandler,
		"item/function.json":   fmt.Sprintf(function, "items/{id}/{view=full}", "res"),
		"newest/function.json": fmt.Sprintf(function, "items/newest", "$return"),
	})
	deployProject(t, "payloads", dir)
	expectPage(t, "PUT payloads/api/items/7?a=1", "hi",
		`201 a/b ["/item", "PUT", {"view": "full", "id": "7"}, {"a": "1"}, "hi"]`)
	expectPage(t, "GET payloads/api/items/newest", "", "200 text/plain; charset=utf-8 the newest")
	expectPage(t, "DELETE payloads/api/items/7", "", "404 ")
	expectPage(t, "GET payloads/api/items/7?fail=1", "", "500 ")
	deployProject(t, "payloads", dir, "--env", "AzureWebJobs.newest.Disabled=true")
	expectPage(t, "GET payloads/api/items/newest", "", `["/item", "GET"`)

	writeSources(t, dir, map[string]string{"host.json": fmt.Sprintf(host, true)})
	deployProject(t, "forwarded", dir)
	expectPage(t, "GET forwarded/api/items/7", "", "200 text/plain plain /api/items/7")
	deployProject(t, "forwarded", dir, "--public", "--env", "AzureWebJobs.item.Disabled=true")
	expectPage(t, "GET forwarded/api/items/7", "", "404 ")
	expectPage(t, "GET forwarded/api/items/newest", "", "200 text/plain plain /api/items/newest")
}

func TestProcfileStartsAProgramOfPip(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"Procfile":  "web: serve\n",
		"bin/serve": "#!/home/ada/venv/bin/python\nimport sys, served\nif True:\n    sys.exit(served.run())\n",
		"served.py": "import os, wsgiref.simple_server as s\n" +
			"def run(): s.make_server('', int(os.environ['PORT']), s.demo_app).serve_forever()\n",
	})
	if err := os.Chmod(filepath.Join(dir, "bin/serve"), 0o755); err != nil {
		t.Fatal(err)
	}
	deployProject(t, "procfile", dir)
	expectPage(t, "GET procfile/", "", "Hello world!")
}

func TestNamedApplicationIsServed(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"shop/web.py": "def site(env, start):\n    start('200 OK', [])\n" +
			"    return [b'<%s>' % env['SCRIPT_NAME'].encode()]\nfrom wsgiref.simple_server import demo_app\n",
	})
	for _, c := range []struct {
		flags []string
		want  string
	}{
		{[]string{"--command", "python3 -m http.server $PORT"}, "Directory listing"},
		{[]string{"--web", "--handler", "shop.web.site"}, " <>"},
		{[]string{"--path-prefix"}, " </function/named>"},
		{nil, " </function/named>"}, // the next version keeps it
		{[]string{"--handler", "shop.web:demo_app"}, "Hello world!"},
	} {
		deployProject(t, "named", dir, c.flags...)
		expectPage(t, "GET named/", "", c.want)
	}
}
