package build

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func azureProject(t *testing.T, profile string, functions map[string]string) string {
	dir := t.TempDir()
	files := map[string]string{"server.py": "", "host.json": `{"configurationProfile": "` + profile + `",
		"customHandler": {"enableForwardingHttpRequest": true,
		"description": {"defaultExecutablePath": "python3", "arguments": ["server.py"]}}}`}
	for name, binding := range functions {
		files[name+"/function.json"] = `{"bindings": [{"name": "in", ` + binding + `}]}`
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestRoutesOfAzureHandlers(t *testing.T) {
	http := map[string]string{
		"Hello": `"type": "httpTrigger", "methods": ["get"]`,
		"files": `"type": "httpTrigger", "route": "files/{id:int}.txt/{*rest}"`,
	}
	withQueue := maps.Clone(http)
	withQueue["refund"] = `"type": "queueTrigger"`
	plain, queue := azureProject(t, "", http), azureProject(t, "", withQueue)
	mcp := azureProject(t, "mcp-custom-handler", withQueue)
	const hello = "GET /api/Hello,GET /api/hello"
	const all = "ANY /api/files/{p2},ANY /api/files/{p2}/{p3+}," + hello
	type flags = map[string]string
	type step struct {
		flags flags
		want  string
	}
	public := step{flags{"path": queue, "public": "true"}, all}
	for name, steps := range map[string][]step{
		"private":            {{flags{"path": queue}, ""}, public},
		"only HTTP triggers": {{flags{"path": plain, "public": "true"}, ""}},
		"MCP":                {{flags{"path": mcp, "public": "true"}, ""}},
		"queue removed":      {public, {flags{"path": plain}, ""}},
		"other code":         {public, {flags{"path": source(t, "def handler(e, c): pass")}, ""}},
		"unlisted":           {{with(public.flags, flags{"path": plain, "env": listVariable + "0=hello"}), hello}},
		"disabled": {
			public,
			{flags{"path": plain, "env": "AzureWebJobs.files.Disabled=true"}, hello},
			{flags{"path": plain, "env": "AzureWebJobs_hello_Disabled=1"}, noTriggerRoute},
		},
		"own routes": {public, {flags{"path": queue, "route": "GET /own"}, "GET /own"}, {flags{"path": queue}, "GET /own"}},
		"no routes":  {public, {flags{"path": queue, "route": ""}, ""}, {flags{"path": queue}, ""}},
	} {
		var previous *api.Function
		for i, s := range steps {
			f, err := prepared(t, new(int), s.flags).Resolve(previous)
			if got := strings.Join(f.Routes, ","); err != nil || got != s.want {
				t.Errorf("%s, step %d: routes %q, want %q: %v", name, i, got, s.want, err)
			}
			previous = &f
		}
	}

	f, err := prepared(t, new(int), public.flags).Resolve(nil)
	f.Routes = []string{"GET /set-without-code"}
	next, nextErr := prepared(t, new(int), flags{"path": queue}).Resolve(&f)
	if err != nil || nextErr != nil || len(next.Routes) != 1 {
		t.Errorf("the owner's routes became %q: %v, %v", next.Routes, err, nextErr)
	}
}

func TestDeployWarnsOfRoutesThatHideNothing(t *testing.T) {
	many := map[string]string{"refund": `"type": "queueTrigger"`}
	for i := range 40 {
		many[fmt.Sprint("Page", i)] = `"type": "httpTrigger", "methods": ["get", "post"]`
	}
	trigger := func(route string) string { return `"type": "httpTrigger", "route": "` + route + `"` }
	for name, c := range map[string]struct {
		functions map[string]string
		routes    int
		warns     bool
		own       string
	}{
		"apart":       {map[string]string{"item": trigger("items/{id:int}"), "off": trigger("purge")}, 1, false, ""},
		"overlapping": {map[string]string{"item": trigger("items/{id:int}"), "off": trigger("items/purge")}, 1, true, ""},
		"many":        {many, 80, false, ""},
		"own, open":   {map[string]string{"off": trigger("purge")}, 1, true, "GET /api/purge"},
		"own, closed": {map[string]string{"off": trigger("purge")}, 1, false, "GET /api/other"},
	} {
		flags := map[string]string{
			"path": azureProject(t, "", c.functions), "public": "true", "env": "AzureWebJobs.off.Disabled=1",
		}
		if c.own != "" {
			flags["route"] = c.own
		}
		b := prepared(t, new(int), flags)
		warns := false
		b.Notify = func(n Note) { warns = warns || strings.Contains(n.Text, "visitors can reach") }
		f, err := b.Resolve(nil)
		if c.own == "" {
			warns = strings.Contains(fmt.Sprint(b.Objection(true)), "visitors could run off")
		}
		if err != nil || len(f.Routes) != c.routes || warns != c.warns {
			t.Errorf("%s: routes %q, warns: %v: %v", name, f.Routes, warns, err)
		}
	}
}
