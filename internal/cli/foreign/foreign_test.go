package foreign

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

func TestIgnored(t *testing.T) {
	f := &api.Function{Env: map[string]string{"SET": ""}}
	f.Web = &api.Web{Command: "node a.js"}
	for _, c := range []struct{ file, text, want string }{
		{"wrangler.toml", "\ufeffname = 'a'\r\n[vars]\r\nSET = '1'\r\n", ""},
		{"wrangler.toml", "novel = 1\n[vars]\nA = 'b'\n[triggers]\ncrons = ['* * * * *']",
			": vars.A, triggers, novel."},
		{"wrangler.jsonc", "{ // \"a\"\n\"vars\": {\"URL\": \"http://a,}\",}, /* } */ \"assets\": {}}",
			": vars.URL, assets."},
		{"wrangler.json", `{"\u001b": 1}`, `"\x1b"`},
		{"wrangler.json", "{", "cannot be listed"},
		{"Procfile", "web: a\n# worker: b\n", ""},
		{"Procfile", "release: a\r\nweb: b\r\nclock: c", ": release, clock."},
		{"Procfile", "\xff\xfea\x00:\x00", ": a."},
		{"package.json", `{"scripts": {"prestart": "migrate"}}`, ": prestart."},
		{"serverless.yml", "service: a", "not supported"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(Ignored(dir, f), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s %q: got %q, want %q", c.file, c.text, got, c.want)
		}
	}
}

func FuzzCommentsLeaveStringsAlone(f *testing.F) {
	f.Add(`// a,] /* \" */`)
	f.Fuzz(func(t *testing.T, name string) {
		name = strings.ToValidUTF8(name, "")
		quoted, _ := json.Marshal(name)
		w, err := pack.ParseWrangler("wrangler.jsonc", fmt.Appendf(nil, `{/* " */ "name": %s,}`, quoted))
		if err != nil || w.Name != name {
			t.Fatalf("got %+v: %v", w, err)
		}
	})
}
