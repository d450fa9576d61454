package install

import (
	"fmt"
	"strings"
	"testing"
)

func TestSiblingIsNeverTakenFromARegistry(t *testing.T) {
	npm := func(dependencies string) files { return files{packageJSON: `{"dependencies": {` + dependencies + `}}`} }
	root := func(patterns string) files { return files{packageJSON: `{"workspaces": ` + patterns + `}`} }
	all, db := root(`["./apps/*/", "libs/**"]`), npm(`"@shop/db": "^1"`)
	const uv = "[project]\nname = 'shop'\n[tool.uv.workspace]\nmembers = ['apps/*', 'libs/*']\n"
	for _, c := range []struct {
		root, app files
		rejected  string
	}{
		{all, db, "@shop/db"},
		{root(`{"packages": ["{apps,libs}/*"]}`), db, "@shop/db"},
		{files{"pnpm-workspace.yaml": "packages: ['**']"}, db, "@shop/db"},
		{all, files{packageJSON: `{"peerDependencies": {"log": "*"}}`}, "log"},
		{all, npm(`"@shop/db": "file:a.tgz"`), "log"},
		{all, npm(`"@shop/db": "file:a.tgz", "log": "a.tgz"`), ""},
		{all, npm(`"log": "npm:log@6", "pg": "8"`), ""},
		{all, files{packageJSON: `{"devDependencies": {"log": "*"}}`}, ""},
		{root(`["libs/*"]`), db, ""},
		{root(`["*/*", "!libs/db"]`), db, ""},
		{root(`[`), db, ""},
		{files{pyproject: uv}, files{pyproject: "project.dependencies = ['Shop.DB[x]>=1']"}, "shop-db"},
		{files{pyproject: uv}, files{requirements: "shop"}, "shop"},
		{files{pyproject: uv}, files{requirements: "./shop_db-1.whl\nshop-db==1\nflask"}, ""},
		{files{pyproject: uv + "exclude = ['apps/web']"}, files{requirements: "shop-db"}, ""},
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
		if _, err = p.job(interpreter); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q in %q: got %v, want %s", c.app, c.root, err, want)
		}
	}
}
