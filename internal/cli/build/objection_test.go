package build

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

type texts = map[string]string

func with(a, b texts) texts {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

func noneDeployed(context.Context, string) (*api.Function, error) { return nil, nil }

func TestDangersStopADeployment(t *testing.T) {
	handler := texts{"app.py": "def handler(event, context): pass"}
	ignored := with(handler, texts{".env": "A=b", "../.gitignore": "*.log\r\n.env\r\n"})
	trigger := func(level string) string {
		return `{"bindings": [{"type": "httpTrigger", "name": "r", "authLevel": "` + level + `"}]}`
	}
	custom := texts{
		"host.json":          `{"customHandler": {"description": {"defaultExecutablePath": "python3"}}}`,
		"open/function.json": trigger("anonymous"), "export/function.json": trigger("admin"),
	}
	azure := texts{
		"host.json": "{}", "package.json": `{"main": "index.js", "dependencies": {"@azure/functions": "^4"}}`,
		"index.js": "app.get('x', {authLevel: 'admin', handler}); exports.handler = handler",
	}
	forwarding := texts{"open/function.json": trigger("anonymous"), "host.json": `{"customHandler": {
		"enableProxyingHttpRequest": true, "description": {"defaultExecutablePath": "python3"}}}`}
	host := func(project texts, http string) texts {
		text := `{"extensions": {"http": {` + http + "}}," + project["host.json"][1:]
		return with(project, texts{"host.json": strings.Replace(text, ",}", "}", 1)})
	}
	worker := texts{"worker.js": "export default { fetch() {} }", "wrangler.toml": "main = 'worker.js'\n[vars]\nA = 'b'"}
	binding := func(list string) texts { return with(worker, texts{"wrangler.toml": "main = 'worker.js'\n" + list}) }
	chat := texts{"package.json": `{"scripts": {"start": "node s.js"}, "dependencies": {"socket.io": "4"}}`, "s.js": ""}
	template := func(properties string) texts {
		return with(handler, texts{"template.yaml": "Resources: {f: {Properties: {Handler: app.handler, " + properties + "}}}"})
	}
	authorized := template("FunctionUrlConfig: {AuthType: AWS_IAM}")
	public := texts{"public": "true"}
	for name, c := range map[string]struct {
		files, flags texts
		want         string
	}{
		"an ignored .env":     {ignored, nil, "elsewhere: .env."},
		"a committed .env":    {with(handler, texts{".env": "A=b"}), nil, ""},
		"a listed .env":       {with(ignored, texts{".rubatoignore": ".env"}), nil, ""},
		"an admitted .env":    {with(ignored, texts{".rubatoignore": "!.env"}), nil, ""},
		"a copy of a .env":    {with(ignored, texts{".rubatoignore": ".env", ".env.bak": "A=b"}), nil, ".env.bak"},
		"an ignored output":   {with(ignored, texts{"../.gitignore": "code/"}), nil, ""},
		"the file of a flag":  {ignored, texts{"env-file": ".env"}, ""},
		"keys, private":       {custom, nil, ""},
		"keys, public":        {custom, public, "authLevel of export"},
		"keys, Procfile":      {with(custom, texts{"Procfile": "web: python3 s.py"}), public, "authLevel of export"},
		"keys, turned off":    {custom, with(public, texts{"env": "AzureWebJobs.export.Disabled=1"}), ""},
		"keys, checked":       {azure, public, ""},
		"keys, as a handler":  {azure, with(public, texts{"handler": "index.handler"}), "authLevel of index.js"},
		"HSTS":                {host(azure, `"hsts": {"isEnabled": true}`), public, "hsts.isEnabled"},
		"HSTS as text":        {host(azure, `"hsts": {"isEnabled": "True"}`), public, "hsts.isEnabled"},
		"HSTS, private":       {host(azure, `"hsts": {"isEnabled": true}`), nil, ""},
		"HSTS, off":           {host(azure, `"hsts": {"isEnabled": false, "maxAge": "10"}`), public, ""},
		"HSTS in a variable":  {azure, with(public, texts{"env": hostVariable + "extensions__http__hsts=1"}), "hsts"},
		"headers, applied":    {host(azure, `"customHeaders": {"A": "b"}`), public, ""},
		"headers, forwarded":  {host(forwarding, `"customHeaders": {"A": "b"}`), public, "customHeaders.A"},
		"keys, unlisted":      {custom, with(public, texts{"env": listVariable + "0=OPEN"}), ""},
		"keys, .funcignore":   {with(custom, texts{".funcignore": "export\r\n"}), public, ""},
		"vars":                {worker, nil, "vars.A"},
		"vars that are set":   {worker, texts{"env": "A=c"}, ""},
		"a binding":           {binding("kv_namespaces = [{binding = 'K'}]"), nil, "kv_namespaces"},
		"no bindings":         {binding("kv_namespaces = []"), nil, ""},
		"sessions":            {chat, nil, "--single-server"},
		"sessions, chosen":    {chat, texts{"single-server": "false"}, ""},
		"sessions in Python":  {texts{"Procfile": "web: x", "requirements.txt": "gradio==5\r\n"}, nil, "gradio can"},
		"a client of Gradio":  {texts{"Procfile": "web: x", "requirements.txt": "gradio_client"}, nil, ""},
		"no reuse":            {texts{"f.py": "def f(event): pass", "ol.yaml": "reuse-sandbox: false"}, nil, "reuse-sandbox"},
		"a key in a template": {template("KmsKeyArn: k"), nil, "KmsKeyArn"},
		"a private template":  {authorized, nil, ""},
		"a public template":   {authorized, public, "has an authorizer"},
	} {
		root := t.TempDir()
		dir := filepath.Join(root, "code")
		for name, text := range with(c.files, texts{"../.git": ""}) {
			file := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		t.Chdir(dir)
		var p setting.Patch
		for key, text := range c.flags {
			if err := p.Parse(key, text); err != nil {
				t.Fatal(err)
			}
		}
		p.Path = dir // as "rubato deploy" does
		b, err := New("f", &p, Deps{Notify: func(Note) {}, Deployed: noneDeployed})
		if err == nil {
			err = b.Prepare(t.Context(), nil)
		}
		if err == nil {
			_, err = b.Resolve(nil)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := b.Objection(true); (got == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
}
