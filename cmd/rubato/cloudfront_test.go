package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

func TestCloudFrontExampleSendsFourEvents(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node", "python3", "curl")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"check-login/index.js": `exports.handler = (event, context, callback) => {
			const { request } = event.Records[0].cf;
			const login = { status: "302", headers: { location: [{ key: "Location", value: "https://login.example/" }] } };
			callback(null, request.headers.cookie ? request : login);
		};`,
		"add-headers/app.py": "def handler(event, context):\n" +
			"    cf = event['Records'][0]['cf']\n" +
			"    cf['response']['headers'].setdefault('x-events', []).append({'value': cf['config']['eventType']})\n" +
			"    return cf['response']\n",
		"rewrite/index.mjs": `export const handler = async ({ Records: [{ cf: { request } }] }) =>
			request.uri === "/made" ? { status: "200", body: "made at the edge" } :
				{ ...request, uri: request.uri + "index.html" };`,
	})
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test compares it
		if strings.Contains(r.URL.Path, "missing") {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprintf(w, "%s,%s,%s", r.URL.Path, body, r.Header.Get("CloudFront-Viewer-Country"))
	}))
	defer origin.Close()
	examples, err := filepath.Abs("../../examples")
	if err != nil {
		t.Fatal(err)
	}
	// The origin is on the node's loopback interface, which only --network host reaches.
	script := `ln -s "$EXAMPLES" examples; ` + firstSnippet(t, "../examples/cloudfront/README.md", "bash") + `
rubato deploy rewrite ./rewrite
rubato deploy cdn examples/cloudfront/worker.mjs --calls check-login --calls add-headers --calls rewrite \
	--env ORIGIN_REQUEST=rewrite --env ORIGIN_RESPONSE=add-headers --network host
get() { curl -sS -w ' %{http_code} %header{x-events}%header{location};' "$RUBATO_SERVER/function/cdn.cloudfront$@"; }
get /
get /docs/ -b user=a -d sent -H CloudFront-Viewer-Country:CH
get /missing/ -b user=a
get /made -b user=a`
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "RUBATO_SERVER="+gateway, "RUBATO_TENANT=cloudfront", "no_proxy=*",
		"ORIGIN="+origin.URL, "EXAMPLES="+examples)
	out, err := cmd.CombinedOutput()
	const want = " 302 https://login.example/;/docs/index.html,sent, 200 origin-response, viewer-response;" +
		"/missing/index.html,, 404 origin-response;made at the edge 200 viewer-response;"
	if err != nil || !strings.HasSuffix(string(out), want) {
		t.Errorf("%v\n%s\nwant %s", err, out, want)
	}
}
