package build

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/setting"
)

func TestInputsAreWhatIsRead(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{
		"package.json": `{"scripts": {"build": "tsc"}}`, "app.ts": "", ".npmrc": "", "notes.txt": "", ".gitignore": "dist",
		".rubatoignore": ".npmrc\nnotes.txt\n.gitignore", "node_modules/dep.js": "", "dist/app.js": "",
	} {
		if os.MkdirAll(filepath.Dir(name), 0o700) != nil || os.WriteFile(name, []byte(content), 0o600) != nil {
			t.Fatal(name)
		}
	}
	for want, options := range map[string]setting.Options{
		"app.js app.ts dep.js package.json":        {Path: "."},
		".npmrc app.js app.ts package.json":        {Path: ".", Install: true},
		".npmrc .rubatoignore app.ts package.json": {Path: ".", Build: true},
	} {
		var names []string
		for _, s := range Inputs(&setting.Patch{Options: options}) {
			files, err := pack.Files(s.Path, s.Filter)
			if err != nil {
				t.Fatal(err)
			}
			for file := range files {
				names = append(names, filepath.Base(file))
			}
		}
		if slices.Sort(names); strings.Join(slices.Compact(names), " ") != want {
			t.Errorf("%+v: %v, want %s", options, names, want)
		}
	}
}
