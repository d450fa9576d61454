package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// firstSnippet returns the first code block of a language on a page below docs.
func firstSnippet(t *testing.T, page, language string) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(text)
	if found == nil {
		t.Fatalf("docs/%s has no block of %s", page, language)
	}
	return string(found[1])
}

func TestFunctionSnippetsRunAsDocumented(t *testing.T) {
	t.Parallel()
	const countBytes = `
def app(environ, start_response):
    body = environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"]))
    start_response("200 OK", [])
    return [b"received %d bytes" % len(body)]
`
	upload := strings.Replace(firstSnippet(t, "guides/web.md", "bash"), "http://shop.fn.localhost:7070",
		"-H X-Tenant:$RUBATO_TENANT $RUBATO_SERVER/function/shop", 1)
	for name, c := range map[string]struct{ file, source, script, want string }{
		"runtime": {
			"hello.py", firstSnippet(t, "reference/sandbox.md", "python"),
			`rubato deploy hello hello.py; rubato invoke hello '{"name": "you"}'`, "hello you",
		},
		"http": {
			"app.py", firstSnippet(t, "guides/functions.md", "python"),
			`rubato deploy hello .; curl -H X-Tenant:$RUBATO_TENANT "$RUBATO_SERVER/function/hello?name=Ada"`,
			"GET from Ada",
		},
		"logs": {
			"app.py", "def handler(event, context):\n    print('working')\n",
			"rubato deploy report .; rubato invoke report '{}'\n" + firstSnippet(t, "guides/logs.md", "bash"),
			"working",
		},
		"secrets": {"unused", "", firstSnippet(t, "guides/secrets.md", "bash"), "PGPASSWORD=***"},
		"destination": {
			"app.py", firstSnippet(t, "guides/retries.md", "python"),
			`rubato deploy ship .; echo '[1, 2, 3]' | rubato put response -; printf 'items: '
			rubato invoke ship '{"responsePayloadRef": {"file": "00-response"}}' --input response`, "items: 3",
		},
		"upload": { // above the limit of a payload
			"app.py", countBytes,
			"rubato deploy shop . --network host; truncate -s 7000000 video.mp4; " + upload, "received 7000000 bytes",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needtest.Programs(t, "python3", "curl")
			cmd := exec.CommandContext(t.Context(), "bash", "-euc", c.script)
			cmd.Dir = t.TempDir()
			writeSources(t, cmd.Dir, map[string]string{c.file: c.source})
			cmd.Env = append(os.Environ(), "RUBATO_SERVER="+gateway, "RUBATO_TENANT=snippet-"+name, "no_proxy=*")
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), c.want) {
				t.Errorf("want %q: %v\n%s", c.want, err, out)
			}
		})
	}
}
