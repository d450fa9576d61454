package pack_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

func TestAzureNodeModelIsDetectedLast(t *testing.T) {
	manifest := func(version, start string) string {
		return fmt.Sprintf(`{"main": "./src/{index.js,jobs/**/*.js}", "scripts": {"start": %q},
			"dependencies": {"@azure/functions": %q}}`, start, version)
	}
	app := files{
		"host.json": `{"extensions": {"http": {"routePrefix": ""}}}`, "package.json": manifest("^4.0.0", "func start"),
		"local.settings.json": "{}", "src/index.js": "", "src/other.js": "",
		"src/jobs/a/b.js": "app.timer('sweep', {\n schedule: '0 0 * * * *' }); app.timer(name, { schedule, handler })",
	}
	compiled := func(funcignore string) files {
		return files{".funcignore": funcignore, "dist/src/a.js": "", "dist/src/b.js": "",
			"package.json": `{"main": "dist/src/*.js", "dependencies": {"@azure/functions": "4"}}`}
	}
	const detected = `rubato_azure.mjs {"files":["src/index.js","src/jobs/a/b.js"],"prefix":""} ` +
		"[{sweep 0 0 * * * *} { }]"
	for name, c := range map[string]struct {
		changes files
		want    string
	}{
		"func":             {nil, detected},
		"no start script":  {files{"package.json": manifest("latest", "")}, detected},
		"own start script": {files{"package.json": manifest("^4.0.0", "node src/other.js")}, "node src/other.js"},
		"Procfile":         {files{"Procfile": "web: node a.js"}, "node a.js"},
		"model v3":         {files{"package.json": manifest("^3.5.0", "func start")}, "with @azure/functions 4"},
		"order": {files{"package.json": strings.Replace(app["package.json"], "{index.js,", "{*.js,{other,index}.js,", 1),
			"src/a.js": ""}, `["src/other.js","src/index.js","src/a.js","src/jobs/a/b.js"]`},
		".funcignore":    {files{".funcignore": "\ufeffjobs\r\nnode_modules"}, `["src/index.js"],"prefix":""} []`},
		"ignored output": {compiled("dist\n*.ts"), `["dist/src/a.js","dist/src/b.js"]`},
		"ignored source": {compiled("dist\nsrc/a.ts"), `["dist/src/b.js"]`},
		"not built":      {files{".rubatoignore": "src"}, "no JavaScript file matches ./src/{index.js,"},
		"Python":         {files{"package.json": "{}", "function_app.py": ""}, "model for Python is not supported"},
	} {
		dir := t.TempDir()
		for file, text := range with(app, c.changes) {
			if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a, err := pack.OpenServer(dir, "")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s%s %s %v", a.Command, a.Handler, packed(t, a, "rubato_azure.json"), a.Timers)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if c.want == detected && err == nil && packed(t, a, "local.settings.json") != "" {
			t.Errorf("%s: local.settings.json is packed", name)
		}
		if c.want == detected && err == nil && strings.Contains(fmt.Sprint(a.Warnings), "uploading") {
			t.Errorf("%s: a warning says that local.settings.json is packed: %v", name, a.Warnings)
		}
	}
}

func TestBuiltServerIsNoAzureMain(t *testing.T) {
	const manifest = `{"main": "index.js", "dependencies": {"@azure/functions": "^4"}%s}`
	for name, c := range map[string]struct {
		scripts, code string
		want          bool
	}{
		"functions":        {"", "app.get('a', f)", true},
		"also a server":    {"", "onAzure ? app.get('a', f) : server.listen(80)", false},
		"own start script": {`, "scripts": {"start": "node ."}`, "app.get('a', f)", false},
	} {
		dir := folder(t, files{"host.json": "{}", "package.json": fmt.Sprintf(manifest, c.scripts), "index.js": c.code})
		if got := pack.IsAzureMain(dir, "index.js"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestEveryKeyOfHostJSONIsAppliedHarmlessOrNamed(t *testing.T) {
	for host, want := range map[string]string{
		`"version": "2.0", "logging": {"a": 1}, "ExtensionBundle": {"id": "b"}`: "&{[] 0s} []",
		`"functions": ["a"], "functionTimeout": "00:10:00"`:                     "&{[a] 10m0s} []",
		`"functionTimeout": "1.02:00:30"`:                                       "26h0m30s} []",
		`"functionTimeout": "soon"`:                                             `ignored in host.json: ["functionTimeout"]`,
		`"retry": {"n": 1}, "extensions": {"http": {"novel": 1}}`:               `["extensions.http.novel" "retry.n"]`,
	} {
		dir := t.TempDir()
		for name, text := range (files{"host.json": "{" + host + "}", "index.js": "",
			"package.json": `{"main": "index.js", "dependencies": {"@azure/functions": "4"}}`}) {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a, err := pack.OpenServer(dir, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(a.Azure, " ", a.Expects); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}
