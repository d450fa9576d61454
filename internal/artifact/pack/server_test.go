package pack_test

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

func TestServersSayHowTheyStart(t *testing.T) {
	const bom = "\ufeff"
	for _, c := range []struct {
		name                          string
		files                         map[string]string
		command, interpreter, handler string
	}{
		{"a Procfile from Windows", map[string]string{"Procfile": bom + "release: x\r\nweb: gunicorn app:app \r\n"},
			"gunicorn app:app", "python3", ""},
		{"npm start", map[string]string{"Procfile": "web: npm start", "package.json": `{"scripts":{"start":"node a.js"}}`},
			"node a.js", "nodejs", ""},
		{"variables first", map[string]string{"Procfile": "web: A=1 exec ./server --x"}, "A=1 exec ./server --x", "", ""},
		{"a project of wrangler", map[string]string{
			"wrangler.toml": "name = \"x\"\nmain = \"src/a.js\"\n", "src/a.js": "export default app;\n",
			"package.json": `{"scripts":{"start":"wrangler dev"}}`,
		}, "", "nodejs", "src/a.js"},
		{"an application for WSGI", map[string]string{"wsgi.py": "import x\napplication: Any = make()\n"},
			"", "python3", "wsgi.application"},
		{"OpenLambda", map[string]string{"f.py": "def f(event): pass"}, "", "python3", "f.f"},
		{"an imported entry", map[string]string{"f.py": "from a import (\r\n b as f,\r\n)"}, "", "python3", "f.f"},
		{"an environment before main", map[string]string{
			"wrangler.jsonc": "{\"env\": {\"test\": {\n\"main\": \"a.js\"}},\n\"main\": \"b.js\"}",
			"a.js":           "export default app;", "b.js": "export default app;",
		}, "", "nodejs", "b.js"},
		{"OpenLambda with other names", map[string]string{
			"ol.yaml": "environment:\n  OL_ENTRY_FILE: main.py\n  OL_WSGI_ENTRY: site\n", "main.py": "site = make()\n",
		}, "", "python3", "main.site"},
		{"one script", map[string]string{"server.js": "http.createServer(f).listen(3000)"}, "node server.js", "nodejs", ""},
	} {
		a, err := pack.OpenServer(folder(t, c.files), "")
		if err != nil || a.Command != c.command || a.Interpreter != c.interpreter || a.Handler != c.handler ||
			a.Guessed == "" {
			t.Errorf("%s: %+v, %v", c.name, a, err)
		}
	}
	if _, err := pack.OpenServer(folder(t, map[string]string{"a.js": "x", "b.js": "x"}), ""); err == nil ||
		!strings.Contains(err.Error(), "--command") {
		t.Errorf("nothing says how it starts: %v", err)
	}
}

func TestSyntaxErrorsNameTheirFile(t *testing.T) {
	const typo = "{\r\n\"scripts\": {\"start\": \"node a.js\",}\r\n}"
	for _, c := range []struct {
		files map[string]string
		want  string
	}{
		{map[string]string{"package.json": typo, "a.js": ""}, "package.json: line 2: "},
		{map[string]string{"package.json": "", "Procfile": "web: npm start"}, "package.json: line 1: "},
		{map[string]string{"ol.yaml": "environment:\r\n\tA: 1\r\n", "f.py": ""}, "ol.yaml: yaml: line 2: "},
		{map[string]string{"host.json": "{\n\"customHandler\": {,}}", "a": ""}, "host.json: line 2: "},
	} {
		if _, err := pack.OpenServer(folder(t, c.files), ""); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v; want %q", err, c.want)
		}
	}
	_, err := pack.Open(folder(t, map[string]string{"serverless.yml": "functions:\n\ta: 1", "a.js": ""}), "", "")
	if err == nil || !strings.Contains(err.Error(), "serverless.yml: yaml: line 2: ") {
		t.Errorf("a template: %v", err)
	}
	// Nothing reads the package.json of a Python application.
	python := folder(t, map[string]string{"package.json": typo, "app.py": "app = f()"})
	if _, err := pack.OpenServer(python, ""); err != nil {
		t.Error(err)
	}
}
