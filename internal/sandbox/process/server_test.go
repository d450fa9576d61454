package process_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

// echo is a web server that answers with what it got. Each request for /wait lasts until another one comes there.
const echo = `
import http.server, json, os, threading
met = threading.Barrier(2)
class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/wait":
            met.wait()
        if self.path == "/end":
            os._exit(3)
        text = json.dumps([self.command, self.path, self.headers.get("X-Colour"), self.headers.get("Cookie"),
            self.headers.get("Content-Type"), list(body), os.environ["K_SERVICE"]]).encode()
        self.send_response(404 if self.path == "/none" else 200)
        self.send_header("Content-Length", str(len(text)))
        self.send_header("Set-Cookie", "a=1")
        self.send_header("Set-Cookie", "b=2")
        self.end_headers()
        self.wfile.write(text)
    do_GET = do_POST = do_PATCH = do
    def log_message(self, *a): pass
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Echo).serve_forever()
`

// webServer starts it.
func webServer(t *testing.T) sandbox.Sandbox {
	t.Helper()
	r := isolated(t)
	fn, file := source(t, "python3", "server.none", map[string]string{"server.py": echo})
	fn.Name, fn.Isolated, fn.HoldMemory, fn.Web = "shop", true, true, &api.Web{Command: "exec python3 server.py"}
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	return started(t, r, fn, file)
}

// request returns an HTTP event.
func request(method, path, more string) string {
	return fmt.Sprintf(`{"version":"2.0","rawPath":%q,"requestContext":{"http":{"method":%q}}%s}`, path, method, more)
}

func TestWebServersGetCallsAsRequests(t *testing.T) {
	t.Parallel()
	s := webServer(t)
	for _, c := range []struct{ payload, want string }{
		{request("PATCH", "/a%2Fb/c", `,"rawQueryString":"x=1&x=%202","headers":{"x-colour":"blue","content-type":"a/b"},
			"cookies":["k=v","l=w"],"body":"AP8=","isBase64Encoded":true`),
			`["PATCH", "/a%2Fb/c?x=1&x=%202", "blue", "k=v; l=w", "a/b", [0, 255], "shop"]`},
		{request("GET", "/none", ""), `["GET", "/none", null, null, null, [], "shop"]`},
	} {
		whole, err := do(t, s, c.payload)
		if err != nil {
			t.Fatal(err)
		}
		head, body, _ := strings.Cut(string(begin(t, s, c.payload).Payload), api.StreamSeparator)
		for _, doc := range []string{string(whole.Payload), head} {
			var h struct {
				StatusCode int
				Cookies    []string
				Body       string
			}
			if err := json.Unmarshal([]byte(doc), &h); err != nil || fmt.Sprint(h.Cookies) != "[a=1 b=2]" ||
				(h.StatusCode == 404) != strings.Contains(c.want, "/none") || h.Body+body != c.want && h.Body != c.want {
				t.Errorf("%s %s, %v; want %s", doc, body, err, c.want)
			}
		}
	}
	if res, err := do(t, s, `{"a":1}`); err != nil ||
		string(res.Payload) != `["POST", "/", null, null, "application/json", [123, 34, 97, 34, 58, 49, 125], "shop"]` {
		t.Errorf("a call without HTTP: %s, %v", res.Payload, err)
	}
}

func TestWebServersTakeSeveralCallsAtOnce(t *testing.T) {
	t.Parallel()
	s := webServer(t)
	var calls sync.WaitGroup
	for range 2 { // each waits for the other
		calls.Go(func() {
			if res, err := do(t, s, request("GET", "/wait", "")); err != nil {
				t.Errorf("%+v, %v", res, err)
			}
		})
	}
	calls.Wait()
}

// Programs with aws-lambda-go ask for several calls, if the environment tells them to.
func TestProgramsTakeSeveralCallsAtOnce(t *testing.T) {
	t.Parallel()
	fn := sandboxtest.Function(t, api.RuntimeProcess, built.guest)
	fn.Concurrency = 2
	s := started(t, newRuntime(t, nil), fn, built.guest)
	var calls sync.WaitGroup
	for i := range 2 {
		calls.Go(func() {
			res, err := s.Invoke(t.Context(), &sandbox.Call{
				ID: strconv.Itoa(i), Payload: []byte(`"meet"`), Deadline: time.Now().Add(time.Minute),
			})
			if err != nil || string(res.Payload) != `"meet"` {
				t.Errorf("%+v, %v", res, err)
			}
		})
	}
	calls.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Invoke(ctx, &sandbox.Call{ID: "3", Payload: []byte(`"sleep"`)}); !sandbox.IsRecoverable(err) {
		t.Errorf("a caller who leaves: %v", err)
	}
	if _, err := do(t, s, `"fail:no"`); err != nil {
		t.Errorf("the sandbox is broken: %v", err)
	}
}

func TestWebServersThatEnd(t *testing.T) {
	t.Parallel()
	s := webServer(t)
	if _, err := do(t, s, request("GET", "/end", "")); err == nil || sandbox.IsRecoverable(err) ||
		!strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("%v", err)
	}
}

func TestWebServersThatDoNotListen(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	for _, c := range []struct {
		command, want string
		timeout       time.Duration
	}{
		{"echo no module; exit 1", "exit status 1", time.Minute},
		{"exec sleep 100", "does not listen on port 8080", 100 * time.Millisecond},
	} {
		fn, file := source(t, "python3", "server.none", map[string]string{"a.txt": ""})
		fn.Isolated, fn.Web = true, &api.Web{Command: c.command}
		if err := r.Prepare(t.Context(), fn, file); err != nil { // not within the timeout
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
		_, err := r.Start(ctx, fn, file, nil)
		cancel()
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v; want %s", c.command, err, c.want)
		}
		r.Forget(fn.Artifact)
	}
}

func TestWebServerOnAnotherPortIsNamed(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "python3", "server.none", map[string]string{
		"s.py": "import socket, time\ns = socket.create_server(('', 3000))\ntime.sleep(100)",
	})
	fn.Web = &api.Web{Command: "python3 s.py; true"}
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	defer time.AfterFunc(time.Minute, func() { cancel(nil) }).Stop()
	_, err := isolated(t).Start(ctx, fn, file, func(text []byte) {
		if strings.Contains(string(text), "--port 3000") {
			cancel(api.ErrDeadline)
		}
	})
	if err == nil || !strings.Contains(err.Error(), ": the server listens on port 3000, but not on port 8080") {
		t.Errorf("%v", err)
	}
}
