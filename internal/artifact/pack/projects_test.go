package pack_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

type files = map[string]string

func with(base, more files) files {
	all := maps.Clone(base)
	maps.Copy(all, more)
	return all
}

// packed returns a file of an artifact, or "" if it is missing.
func packed(t *testing.T, a *pack.Artifact, name string) string {
	t.Helper()
	z, err := zip.NewReader(bytes.NewReader(a.Content), int64(len(a.Content)))
	if err != nil {
		t.Fatal(err)
	}
	text, err := fs.ReadFile(z, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return string(text)
}

func manage(settings string) string {
	return fmt.Sprintf("os.environ.setdefault('DJANGO_SETTINGS_MODULE', '%s')\n", settings)
}

const (
	nextStart   = `{"scripts": {"start": "next start"}}`
	httpTrigger = `{"bindings": [{"type": "httpTrigger", "name": "req", "authLevel": "anonymous"}]}`
	timer       = `{"bindings": [{"type": "timerTrigger", "name": "t"}]}`
)

func azureHost(program, more string) string {
	return fmt.Sprintf(`{"customHandler": {"description": {"defaultExecutablePath": %q}%s}}`, program, more)
}

func TestProjectsRunOrSayWhatToDo(t *testing.T) {
	azure := files{"host.json": azureHost("handler", ""), "handler*": "#!/bin/sh", "hi/function.json": httpTrigger}
	for _, c := range []struct {
		name        string
		files       files
		runs, tells string // the command or handler; a part of the warnings or of the error
	}{
		{"Django", files{"manage.py": manage("site.settings"), "site/wsgi.py": "", "site/asgi.py": ""},
			"site.wsgi.application", "missing django"},
		{"Django with a package of settings", files{
			"manage.py": manage("config.settings.local"), "config/wsgi.py": "", "django/__init__.py": "", "db.sqlite3": "",
		}, "config.wsgi.application", "temporary copy"},
		{"Django without wsgi.py", files{"manage.py": manage("a.b"), "c.py": ""}, "", "--web --handler"},
		{"gunicorn is missing", files{"Procfile": "web: gunicorn a:b"}, "gunicorn a:b", "missing gunicorn"},
		{"a copy of the output of Next.js", files{
			"package.json": nextStart, "server.js": "", ".next/required-server-files.json": "{}",
		}, "HOSTNAME=0.0.0.0 node server.js", "copy .next/static and public"},
		{"Next.js without standalone output", files{"package.json": nextStart, ".next/BUILD_ID": ""}, "next start", ""},
		{"Next.js before its build", files{"package.json": nextStart}, "", "npm run build"},
		{"Azure", azure, "rubato_azure.application", ""},
		{"Azure with forwarding", with(azure, files{
			"host.json": azureHost("handler", `, "enableForwardingHttpRequest": true`), "tick/function.json": timer,
		}), "export FUNCTIONS_CUSTOMHANDLER_PORT=$PORT; exec ./handler", "tick is never triggered"},
		{"Azure without HTTP", with(azure, files{"hi/function.json": timer}), "", "no function with an HTTP trigger"},
		{"Azure with a queue", with(azure, files{
			"hi/function.json": `{"bindings": [{"type": "httpTrigger", "name": "r"}, {"type": "queue"}]}`,
		}), "", "queue bindings are not supported"},
		{"Azure as generated", with(azure, files{"host.json": azureHost("", "")}), "", "set customHandler.description"},
		{"Azure for Windows", with(azure, files{"host.json": azureHost("a.exe", ""), "a.exe": "MZ"}), "", "for Linux"},
		{"Azure with a language worker", files{"host.json": "{}", "package.json": `{"scripts": {"start": "func start"}}`},
			"", "only custom handlers"},
	} {
		a, err := pack.OpenServer(folder(t, c.files), "")
		runs, tells := "", fmt.Sprint(err)
		if err == nil {
			runs, tells = a.Command+a.Handler, strings.Join(a.Warnings, "\n")
			if a.Missing != "" {
				tells += "missing " + a.Missing
			}
		} else if !errors.Is(err, pack.ErrUnclear) || errors.Is(err, pack.ErrNoServer) {
			t.Errorf("%s: %v", c.name, err)
		}
		if runs != c.runs || !strings.Contains(tells, c.tells) || c.tells == "" && tells != "" {
			t.Errorf("%s: runs %q and tells %q; want %q and %q", c.name, runs, tells, c.runs, c.tells)
		}
	}
}

func TestApplicationsCanBeNamed(t *testing.T) {
	dir := folder(t, files{"shop/web.py": "", "app.py": "app = 1", "src/a.js": "", "Procfile": "web: other"})
	for handler, want := range map[string]string{
		"shop.web.site": "python3 shop.web.site", "shop.web:site": "python3 shop.web.site", "./src/a.js": "nodejs src/a.js",
		"shop.none.site": "", "app": "", "app.py": "",
	} {
		a, err := pack.OpenApplication(dir, handler)
		if want == "" && !errors.Is(err, pack.ErrUnclear) ||
			want != "" && (err != nil || a.Interpreter+" "+a.Handler+a.Command != want) {
			t.Errorf("%s: %+v, %v; want %q", handler, a, err, want)
		}
	}
}

func TestNextOutputGetsItsStaticFiles(t *testing.T) {
	for _, app := range []string{"", "apps/web/"} { // the second is in a monorepo
		project := folder(t, files{
			"package.json": nextStart, "node_modules/large": "x", "public/logo.svg": "logo", ".next/static/a.css": "style",
			".next/required-server-files.json":      fmt.Sprintf(`{"relativeAppDir": %q}`, app),
			".next/standalone/" + app + "server.js": `const nextConfig = {"isrFlushToDisk":true}`,
		})
		for _, dir := range []string{project, filepath.Join(project, ".next/standalone")} {
			a, err := pack.OpenServer(dir, "")
			if err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprint(a.Command, a.MemoryMB, a.Warnings)
			for _, name := range []string{"public/logo.svg", ".next/static/a.css", "node_modules/large", "server.js"} {
				got += "," + packed(t, a, app+name)
			}
			want := "HOSTNAME=0.0.0.0 node " + app + `server.js512 [],logo,style,,const nextConfig = {"isrFlushToDisk":false}`
			if got != want {
				t.Errorf("%s:\n got %s\nwant %s", dir, got, want)
			}
		}
	}
}

func TestProgramsOfPipUseTheNodesPython(t *testing.T) {
	const body = "import sys\nif __name__ == '__main__':\n    sys.exit(run())\n"
	const own = "#!/usr/bin/python2\nprint 1\n"
	a, err := pack.OpenServer(folder(t, files{
		"Procfile": "web: serve", "bin/serve*": "#!/home/ada/venv/bin/python3.12\n" + body, "bin/own*": own,
		"bin/long*": "#!/bin/sh\n'''exec' \"/home/a b/python\" \"$0\" \"$@\"\n' '''\n" + body,
	}), "")
	if err != nil || a.Interpreter != pack.Python {
		t.Fatalf("%+v, %v", a, err)
	}
	const portable = "#!/usr/bin/env python3\n" + body
	for name, want := range map[string]string{"bin/serve": portable, "bin/long": portable, "bin/own": own} {
		if got := packed(t, a, name); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAzureArgumentsStayText(t *testing.T) {
	dir := folder(t, files{
		"host.json": `{"customHandler": {"enableProxyingHttpRequest": true, "description": {"workingDirectory": "my app",
			"defaultExecutablePath": "my app/run", "arguments": ["it's $(id); *", "--db=%DB%/%UNSET%", ""]}}}`,
		"my app/run*":      "#!/bin/sh\nprintf '[%s]' \"${PWD##*/}\" $FUNCTIONS_CUSTOMHANDLER_PORT \"$@\"",
		"hi/function.json": httpTrigger, "local.settings.json": "secret",
	})
	a, err := pack.OpenServer(dir, "")
	if err != nil || packed(t, a, "local.settings.json") != "" {
		t.Fatalf("%+v, %v", a, err)
	}
	sh := exec.CommandContext(t.Context(), "/bin/sh", "-c", a.Command)
	sh.Dir, sh.Env = dir, []string{"PORT=7", "DB=a b"}
	if out, err := sh.CombinedOutput(); string(out) != "[my app][7][it's $(id); *][--db=a b/%UNSET%][]" {
		t.Errorf("%s: %s, %v", a.Command, out, err)
	}
}

func TestDjangoWithoutCollectedFiles(t *testing.T) {
	for _, c := range []struct {
		root, file string
		warns      bool
	}{
		{`BASE_DIR / "staticfiles"`, "django/contrib/staticfiles/apps.py", true},
		{`os.path.join(BASE_DIR, 'static/')`, "blog/static/site.css", true},
		{`BASE_DIR / "staticfiles"  # see "deploy"`, "staticfiles/site.css", false},
		{`BASE_DIR / "public" / "static"`, "public/static/site.css", false},
		{`os.path.join(HERE, "..", "static")`, "static/site.css", false},
		{`HERE / "static"`, "site/static/site.css", false},
		{`os.environ["STATIC"]`, "README", false},
		{`None`, "README", false},
	} {
		a, err := pack.OpenApplication(folder(t, files{
			"manage.py": "", "site/wsgi.py": "", "site/settings.py": "STATIC_ROOT = " + c.root + "\r\n", c.file: "",
		}), "site.wsgi.application")
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(strings.Join(a.Warnings, "\n"), "collectstatic") != c.warns {
			t.Errorf("%s beside %s: warnings %q", c.root, c.file, a.Warnings)
		}
	}
}
