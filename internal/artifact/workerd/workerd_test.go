package workerd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"mime/multipart"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// uploadOf returns what Wrangler writes for these fields of the metadata, with a module before the main one.
func uploadOf(t testing.TB, metadata, moduleType string) []byte {
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for _, p := range [][3]string{
		{"metadata", "", `{"main_module": "index.js", "compatibility_date": "2026-01-01"` + metadata + "}"},
		{"./other", moduleType, "other"},
		{"index.js", "application/javascript+module", "main"},
		{"index.js.map", "application/source-map", "{}"},
	} {
		part, err := w.CreatePart(textproto.MIMEHeader{
			"Content-Disposition": {fmt.Sprintf("form-data; name=%q", p[0])}, "Content-Type": {p[1]},
		})
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(part, p[2])
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return body.Bytes()
}

// written returns the package of a Worker whose assets are its whole project.
func written(t *testing.T, assets Assets, metadata string, sources map[string]string) (dir, warnings string) {
	t.Helper()
	assets.Directory = t.TempDir()
	for name, text := range sources {
		file := filepath.Join(assets.Directory, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(cmp.Or(text, name)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	dir = t.TempDir()
	p := &Project{Main: filepath.Join(assets.Directory, "server", "index.js"), Assets: &assets, NewestDate: "2026-06-01"}
	p.Secrets = []string{"SECRET"}
	all, err := Write(dir, p, uploadOf(t, metadata, "text/plain"))
	if err != nil {
		t.Fatal(err)
	}
	return dir, strings.Join(all, "\n")
}

func read(t *testing.T, parts ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(parts...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestOtherServicesAreRejectedByName(t *testing.T) {
	const bindings = `, "bindings": [{"name": "A", "type": "plain_text"}, {"name": "CARTS", "type": "kv_namespace"},
		{"name": "KEY", "type": "inherit"}, {"name": "NEW", "type": "novel"}, {"name": "SESSION", "type": "inherit"}]`
	for want, body := range map[string][]byte{
		"supported: CARTS (kv_namespace), NEW (novel), SESSION (storage": uploadOf(t, bindings, "text/plain"),

		"session: false": uploadOf(t, bindings, "text/plain"),
		`module other has the type "text/x-python"`: uploadOf(t, "", "text/x-python"),
		"read Wrangler's output":                    uploadOf(t, "", "text/plain")[:300],
	} {
		_, err := Write(t.TempDir(), &Project{Main: "index.js", Secrets: []string{"KEY"}}, body)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestPrivateFilesAreNoAssets(t *testing.T) {
	dir, warnings := written(t, Assets{}, "", map[string]string{
		".assetsignore": "\ufeff*.SQL\r\ndrafts/\r\n", "dump.sql": "", "drafts/a.html": "", "_headers": "#",
		".dev.vars": "", "a/.dev.vars.staging": "", ".env": "", "server/index.js": "", "server/chunk.js": "",
		"_worker.js/index.js": "", "node_modules/a/b.js": "", ".wrangler/state": "", ".npmrc": "", "app.yaml": "",
		".well-known/a": "", "environment.js": "", "a/server/b.js": "", "a/_headers": "", "a/node_modules/c.js": "",
	})
	var s site
	if err := json.Unmarshal([]byte(read(t, dir, "site.json")), &s); err != nil {
		t.Fatal(err)
	}
	want := []string{"/.well-known/a", "/a/_headers", "/a/node_modules/c.js", "/a/server/b.js", "/environment.js"}
	if got := slices.Sorted(maps.Keys(s.Files)); !slices.Equal(got, want) {
		t.Errorf("assets %q, want %q", got, want)
	}
	if stored, _ := os.ReadDir(filepath.Join(dir, "assets")); len(stored) != len(want)+1 {
		t.Errorf("%d files are stored, want only the assets and the placeholder", len(stored))
	}
	if !strings.Contains(warnings, ".dev.vars, .env, .npmrc, _worker.js, a/.dev.vars.staging") {
		t.Errorf("warnings: %s", warnings)
	}
}

// The tests of make compat run the real workerd. This one reads the configuration that it would get.
func TestVariablesOverrideWranglers(t *testing.T) {
	needtest.Programs(t, "sh", "awk")
	dir, warnings := written(t, Assets{}, `, "compatibility_date": "2030-01-01", "bindings": [
		{"name": "KEPT", "type": "plain_text", "text": "a\"\n#environment ü"},
		{"name": "CHANGED", "type": "json", "json": [1]}, {"name": "PORT", "type": "plain_text", "text": "5432"},
		{"name": "AWS_REGION", "type": "plain_text", "text": "auto"}, {"name": "TZ", "type": "plain_text"},
		{"name": "SECRET", "type": "inherit"}]`, nil)
	programs := t.TempDir()
	if err := os.WriteFile(filepath.Join(programs, "workerd"), []byte("#!/bin/sh\ncat \"$5\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", Command)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + programs + ":" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "PORT=80", "CHANGED=1",
		"SECRET=hidden\nLINE=2", "AWS_REGION=us-east-1", "TZ=Asia/Tokyo", `A"B=1`}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for name, want := range map[string]string{
		"KEPT": `text = "a\x22\x0a#environment \xc3\xbc"`, "PORT": `text = "5432"`, "AWS_REGION": `text = "auto"`,
		"CHANGED": `fromEnvironment = "CHANGED"`, "SECRET": `fromEnvironment = "SECRET"`, "TZ": `fromEnvironment = "TZ"`,
		"index.js": `esModule = embed "/modules/0"`, "other": `text = embed "/modules/1"`,
	} {
		found := regexp.MustCompile(`(?m)^ *\(name = "`+name+`", (.*)\),$`).FindAllSubmatch(out, -1)
		if len(found) != 1 || string(found[0][1]) != want {
			t.Errorf("%s: got %q, want only %s", name, found, want)
		}
	}
	if regexp.MustCompile(`hidden|LINE|A"B|2030`).Match(out) || !strings.Contains(warnings, "replaces 2030-01-01") {
		t.Errorf("warnings: %s\nconfiguration: %s", warnings, out)
	}

	for memory, heap := range map[string]string{"128": "64", "256": "156", "2048": "1948"} {
		limited := exec.CommandContext(t.Context(), "sh", "-c", Command)
		limited.Dir = dir
		limited.Env = append(cmd.Env, "RUBATO_MEMORY_MB="+memory)
		if out, err := limited.Output(); !strings.Contains(string(out), `["--max-old-space-size=`+heap+`"]`) {
			t.Errorf("with %s MB, the heap is not %s: %v\n%s", memory, heap, err, out)
		}
	}

	withoutSecret := exec.CommandContext(t.Context(), "sh", "-c", Command)
	withoutSecret.Dir = dir
	withoutSecret.Env = cmd.Env[:3]
	out, err = withoutSecret.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "deploy with --secret SECRET") {
		t.Errorf("without a required secret: %v\n%s", err, out)
	}
}

func TestRequestsReachAssetsOrTheWorker(t *testing.T) {
	needtest.Programs(t, "node")
	sources := map[string]string{
		"index.html": "", "file.html": "", "dir/index.html": "", "dir/404.html": "", "both.html": "",
		"both/index.html": "", "a b.css": "", "api/logo.svg": "", "api/docs.txt": "",
		"_redirects": "/old /file 301 # moved\n/go/* /:splat\n/u/:id https://example.com/:id\n/alias /file 200\n" +
			"/* /index.html 200\n/ü /dir/\n",
		"_headers": "/dir/*\r\n  X-A: :splat\r\n  ! Cache-Control\r\nhttps://:sub.example/dir/\r\n  X-A: :sub\r\n",
	}
	const navigate = " sec-fetch-mode:navigate"
	for name, c := range map[string]struct {
		assets Assets
		want   map[string]string // by "METHOD URL HEADER:VALUE"
	}{
		"defaults": {Assets{}, map[string]string{
			"GET /": "200 index.html", "GET /index.html?a": "307 /?a", "GET /file": "200 file.html",
			"GET /file/": "307 /file", "GET /dir": "307 /dir/", "GET /both": "200 both.html",
			"GET /both/index": "307 /both/", "GET /a%20b.css": "200 a b.css", "GET //fil%65": "307 /file",
			"POST /file": "405", "POST /api": "200 worker", "GET /constructor" + navigate: "200 worker",
			"GET /old?a": "301 /file?a", "GET /go//evil.example": "302 /evil.example", "GET /ü": "302 /dir/",
			"GET /go/.//evil.example": "302 /evil.example", "GET /u/7": "302 https://example.com/7",
			"GET /alias": "200 file.html", "GET /dir/": "200 dir/index.html x-a=",
			"GET http://shop.example/dir/":                                 "200 dir/index.html x-a=, shop",
			"POST /cdn-cgi/handler/scheduled?cron=a":                       "204",
			"POST /cdn-cgi/handler/scheduled?cron=fail":                    "500 the function failed; its log has the reason",
			"POST /cdn-cgi/handler/scheduled?cron=a x-forwarded-for:1.2.3": "200 worker",
		}},
		"forced slash": {Assets{HTMLHandling: "force-trailing-slash"}, map[string]string{
			"GET /file": "307 /file/", "GET /both/": "200 both/index.html", "GET /both.html": "200 both.html",
		}},
		"dropped slash": {Assets{HTMLHandling: "drop-trailing-slash"}, map[string]string{
			"GET /index": "307 /", "GET /both/": "307 /both", "GET /both/index.html": "200 both/index.html",
		}},
		"single page": {Assets{NotFoundHandling: "single-page-application"}, map[string]string{
			"GET /cart" + navigate: "200 index.html", "GET /cart": "200 worker",
		}},
		"routes": {Assets{NotFoundHandling: "404-page", RunWorkerFirst: []any{"/api/*", "!/api/docs*"}}, map[string]string{
			"GET /api/logo.svg": "200 worker", "GET /api/docs.txt": "200 api/docs.txt", "GET /api/docs/x": "404",
			"GET /dir/a/b": "404 dir/404.html x-a=a/b",
		}},
		"worker first": {Assets{RunWorkerFirst: true}, map[string]string{"GET /file": "200 worker"}},
	} {
		dir, warnings := written(t, c.assets, "", sources)
		if !strings.HasPrefix(warnings, "ignored line 5 of _redirects: it would redirect forever") {
			t.Errorf("%s: warnings: %s", name, warnings)
		}
		requests := slices.Sorted(maps.Keys(c.want))
		out, err := exec.CommandContext(t.Context(), "node", append([]string{"testdata/visit.mjs", dir}, requests...)...).
			Output()
		got := strings.Split(strings.TrimSpace(string(out)), "\n")
		if err != nil || len(got) != len(requests) {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		for i, request := range requests {
			if got[i] != c.want[request] {
				t.Errorf("%s: %s: got %q, want %q", name, request, got[i], c.want[request])
			}
		}
	}
}

// A pattern that JavaScript rejects would fail all requests.
func FuzzRulesGiveValidPatterns(f *testing.F) {
	f.Add("/a/:b/* /c/:splat 301\n/*/* /a\n/(a /b")
	f.Add("https://:a.example/[*\n  A: b\n  ! C\n/:a/:a\n  D: e")
	f.Fuzz(func(t *testing.T, text string) {
		s := newSite(nil, &upload{})
		s.addRedirects(text)
		s.addHeaders(text)
		var patterns []string
		for _, r := range s.Redirects {
			patterns = append(patterns, r.Pattern)
		}
		for _, r := range s.Headers {
			patterns = append(patterns, r.Pattern)
		}
		for _, pattern := range patterns {
			compiled, err := regexp.Compile(pattern)
			if err != nil {
				t.Fatal(err)
			}
			if names := slices.Sorted(slices.Values(compiled.SubexpNames())); len(slices.Compact(names)) != len(names) {
				t.Fatalf("%s has a name twice", pattern)
			}
		}
	})
}
