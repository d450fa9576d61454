package build

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// source returns a directory with one Python file.
func source(t *testing.T, content string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "app.py"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// prepared counts its notes, which tell how often it has detected the code.
func prepared(t *testing.T, notes *int, flags map[string]string) *Build {
	var p setting.Patch
	for key, text := range flags {
		if err := p.Parse(key, text); err != nil {
			t.Fatal(err)
		}
	}
	b, err := New("f", &p, Deps{Notify: func(Note) { *notes++ }})
	if err == nil {
		err = b.Prepare(t.Context(), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestBuildsKeepOneCopyOfSharedCode(t *testing.T) {
	one, two, lib := source(t, "def handler(e, c): return 1\n"), source(t, "def handler(e, c): return 2\n"), source(t, "")
	first := prepared(t, new(int), map[string]string{"path": one, "layer": lib})
	second := prepared(t, new(int), map[string]string{"path": two, "layer": lib})
	third := prepared(t, new(int), map[string]string{"path": one})
	contents := map[string][]byte{}
	for _, b := range []*Build{first, second, third} {
		b.Share(contents)
	}
	if &first.content[0] != &third.content[0] || bytes.Equal(first.content, second.content) {
		t.Error("want the same code for the first and the third, and other code for the second")
	}
	f, err := first.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	if layer := f.Layers[0].Artifact; &first.layers[layer][0] != &second.layers[layer][0] {
		t.Error("the builds have copies of their layer")
	}
}

func TestAConcurrentVersionPassesOnWhatItNames(t *testing.T) {
	notes := 0
	b := prepared(t, &notes, map[string]string{"path": source(t, "def handler(e, c): pass\ndef other(e, c): pass\n")})
	concurrent := &api.Function{Package: api.PackageZip, Interpreter: "python3", Handler: "app.other"}
	if err := b.Prepare(t.Context(), concurrent); err != nil || notes != 1 {
		t.Errorf("%d notes, want one: nothing is named, so nothing is packed again: %v", notes, err)
	}
	concurrent.Named = []string{"handler"}
	if err := b.Prepare(t.Context(), concurrent); err != nil {
		t.Fatal(err)
	}
	if f, err := b.Resolve(concurrent); err != nil || f.Handler != "app.other" {
		t.Errorf("handler %q: %v", f.Handler, err)
	}
}
