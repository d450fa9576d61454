package install

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

func TestSiblingIsNeverTakenFromARegistry(t *testing.T) {
	npm := func(dependencies string) files { return files{packageJSON: `{"dependencies": {` + dependencies + `}}`} }
	root := func(patterns string) files { return files{packageJSON: `{"workspaces": ` + patterns + `}`} }
	all, db := root(`["./apps/*/", "libs/**"]`), npm(`"@shop/db": "^1"`)
	const uv = "[project]\nname = 'shop'\n[tool.uv.workspace]\nmembers = ['apps/*', 'libs/*']\n"
	for _, c := range []struct {
		root, app          files
		rejected, siblings string
	}{
		{all, db, "", "log @shop/db"},
		{root(`{"packages": ["{apps,libs}/*"]}`), db, "", "@shop/db"},
		{files{"pnpm-workspace.yaml": "packages: ['**']"}, npm(`"db": "workspace:@shop/db@^"`), "", "log @shop/db"},
		{all, npm(`"a": "file:../../libs/base/log"`), "", "log"},
		{all, files{packageJSON: `{"peerDependencies": {"log": "*"}}`}, "", "log"},
		{all, npm(`"@shop/db": "file:a.tgz"`), "log", ""},
		{all, npm(`"@shop/db": "file:a.tgz", "log": "a.tgz"`), "", ""},
		{all, npm(`"log": "npm:log@6", "pg": "8"`), "", ""},
		{all, files{packageJSON: `{"devDependencies": {"log": "*"}}`}, "", ""},
		{root(`["libs/*"]`), db, "", ""},
		{root(`["*/*", "!libs/db"]`), db, "", ""},
		{root(`[`), db, "", ""},
		{files{pyproject: uv}, files{pyproject: "project.dependencies = ['Shop.DB[x]>=1']"}, "shop-db", ""},
		{files{pyproject: uv}, files{requirements: "shop"}, "shop", ""},
		{files{pyproject: uv}, files{requirements: "./shop_db-1.whl\nshop-db==1\nflask"}, "", ""},
		{files{pyproject: uv + "exclude = ['apps/web']"}, files{requirements: "shop-db"}, "", ""},
	} {
		dir := write(t, t.TempDir(), files{
			"libs/db/package.json":                 `{"name": "@shop/db", "dependencies": {"log": "*", "pg": "8"}}`,
			"libs/db/node_modules/pg/package.json": `{"name": "pg"}`,
			"libs/db/pyproject.toml":               "project.name = 'shop_db'",
			"libs/base/log/package.json":           `{"name": "log"}`,
			"apps/web/a.tgz":                       "",
			"apps/web/shop_db-1.whl":               "",
		})
		p := Find(write(t, write(t, dir, c.root)+"/apps/web", c.app))
		interpreter, err := p.Interpreter("")
		must(t, err)
		want := "<nil>"
		if c.rejected != "" {
			want = "the dependency " + c.rejected + " is a member of the workspace"
		}
		j, err := p.job(interpreter)
		var siblings []string
		for _, dir := range slices.Sorted(maps.Keys(j.sources)) {
			siblings = append(siblings, j.sources[dir].name)
		}
		if !strings.HasPrefix(fmt.Sprint(err), want) || strings.Join(siblings, " ") != c.siblings {
			t.Errorf("%q in %q: got %v and %q, want %s and %q", c.app, c.root, err, siblings, want, c.siblings)
		}
	}
}

// shop returns the member api of a workspace.
func shop(t *testing.T, more files) *Project {
	t.Helper()
	root := write(t, t.TempDir(), files{
		packageJSON:         `{"workspaces": ["*"], "dependencies": {"shared": "1"}, "scripts": {"postinstall": "x"}}`,
		"api/package.json":  `{"name": "api", "dependencies": {"db": "*", "a": "1"}, "devDependencies": {"lint": "*"}}`,
		"db/package.json":   `{"name": "db", "dependencies": {"log": "*", "a": "2"}, "scripts": {"build": "tsc"}}`,
		"log/package.json":  `{"name": "log", "dependencies": {"a": "2"}}`,
		"lint/package.json": `{"name": "lint"}`,
		"web/package.json":  `{"name": "web"}`,
	})
	return Find(write(t, root, more) + "/api")
}

func TestInputs(t *testing.T) {
	p := shop(t, files{
		pnpmWorkspace: "patchedDependencies: {a: fix/a.patch}", pnpmLock: "", npmrc: "", ".pnpmfile.cjs": "",
		"fix/a.patch": "", "README.md": "", "api/.npmrc": "",
	})
	list := func(paths []string) string { return strings.ReplaceAll(strings.Join(paths, " "), p.Root()+"/", "") }
	const want = ".npmrc .pnpmfile.cjs db fix/a.patch lint log package.json pnpm-lock.yaml " +
		"pnpm-workspace.yaml web/package.json"
	if inputs, siblings := list(p.Inputs()), list(p.Siblings()); inputs != want || siblings != "log db lint" {
		t.Errorf("the inputs are %s, and the siblings %s", inputs, siblings)
	}
	other := Find(write(t, p.Root()+"/web/unlisted", files{packageJSON: `{"dependencies": {"db": "*"}}`}))
	if other.Root() != other.dir || len(other.Inputs()) > 0 {
		t.Errorf("a root that does not list it: %s, %q", other.Root(), other.Inputs())
	}
}

// unpacked returns a directory with the files of a layer.
func unpacked(t *testing.T, l *Layer) string {
	t.Helper()
	z, err := zip.NewReader(bytes.NewReader(l.Content), int64(len(l.Content)))
	must(t, err)
	dir := t.TempDir()
	must(t, (&source{zip: z}).unpack(dir, func(name string) string { return name }))
	return dir
}

func wantWarnings(t *testing.T, l *Layer, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(l.Warnings, "\n"), part) {
			t.Errorf("no warning has %q: %q", part, l.Warnings)
		}
	}
}

// hoistingNPM installs the workspace of shop as npm does.
const hoistingNPM = `test "$1" = --version && exec echo 10.3.0
	mkdir -p node_modules/a node_modules/unused api/node_modules/a; ln -s ../db ../log node_modules
	echo 2 >node_modules/a/version; echo 1 >api/node_modules/a/version; touch node_modules/unused/unused.js
`

func TestSiblingsAreCopiedIntoTheLayer(t *testing.T) {
	fakeNPM(t, hoistingNPM)
	p := shop(t, files{"db/index.js": "1", "db/.env": "A=1", "db/.npmrc": "_auth=1", "db/node_modules/local.js": ""})
	cache := Cache(t.TempDir())
	l, err := p.Install(t.Context(), localNode, cache, io.Discard)
	must(t, err)
	wantWarnings(t, l, "db: uploading files that may hold secrets", "root (shared)", "(postinstall of ", "(build of db)")
	if has := pack.NamesIn(l.Content); has["unused.js"] || has[npmrc] || has["local.js"] {
		t.Errorf("installed %v", has)
	}
	modules := filepath.Join(unpacked(t, l), layerModules)
	for name, want := range (files{"a/version": "1\n", "log/node_modules/a/version": "2\n", "db/index.js": "1"}) {
		if got, err := readText(filepath.Join(modules, name)); got != want {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	if to, _ := os.Readlink(modules + "/log/node_modules/a"); to != "../../db/node_modules/a" {
		t.Errorf("a shared package would be loaded twice: the link is %q", to)
	}
	p.host = windows
	if again, err := p.Install(t.Context(), localNode, Cache(t.TempDir()), io.Discard); err != nil ||
		!bytes.Equal(again.Content, l.Content) {
		t.Errorf("Windows gives another layer: %v", err)
	}
	for file, installs := range map[string]bool{"log/new.js": true, "web/new.js": false, "api/new.js": false} {
		write(t, p.Root(), files{file: ""})
		var progress strings.Builder
		if _, err := p.Install(t.Context(), localNode, cache, &progress); err != nil || progress.Len() > 0 != installs {
			t.Errorf("after adding %s: %q, %v", file, &progress, err)
		}
	}
}

func TestRegistryPackageWithTheNameOfASiblingIsRejected(t *testing.T) {
	fakeNPM(t, hoistingNPM+"mkdir api/node_modules/db")
	_, err := shop(t, nil).Install(t.Context(), localNode, Cache(t.TempDir()), io.Discard)
	if !strings.Contains(fmt.Sprint(err), "took db@* from the registry") {
		t.Error(err)
	}
}

func TestEditYAMLKeepsVersions(t *testing.T) {
	got, err := editYAML("catalog:\n  a: 1.10\nplugins: [x]\nb: 1", map[string]any{"plugins": nil, "b": 2})
	if want := "catalog:\n    a: 1.10\nb: 2\n"; got != want {
		t.Errorf("got %q, %v", got, err)
	}
}
