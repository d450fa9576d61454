package setting

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/rubato-faas/rubato/api"
)

// version decodes the fields of a JSON object over a process with the default memory and timeout.
func version(t *testing.T, fields ...string) *api.Function {
	t.Helper()
	f := &api.Function{Runtime: api.RuntimeProcess, MemoryMB: 128, Timeout: 30e9}
	for _, text := range fields {
		if err := json.Unmarshal([]byte("{"+text+"}"), f); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	return f
}

func patch(t *testing.T, flags string) *Patch {
	t.Helper()
	p := &Patch{Variables: map[string]string{}}
	for flag := range strings.FieldsSeq(flags) {
		key, text, ok := strings.Cut(flag, "=")
		if !ok {
			text = "true"
		}
		if err := p.Parse(key, text); err != nil {
			t.Fatalf("%s: %v", flag, err)
		}
		if name, value, _ := strings.Cut(text, "="); key == "env" {
			p.Variables[name] = value
		}
	}
	return p
}

const (
	none    = "none"
	handler = `"package": "zip", "interpreter": "python3", "handler": "app.handler"`
	server  = `"package": "zip", "web": {"command": "./serve"}`
	image   = `"package": "image", "layers": [{"name": "base"}], "web": {"port": 80}`
	wasm    = `"runtime": "wasm"`
)

func TestResolve(t *testing.T) {
	const cors = `"http": {"public": true, "origins": ["https://a.example"], "max_age_seconds": 60}`
	for name, c := range map[string]struct{ previous, flags, code, want, dropped string }{
		"defaults":               {none, "", "", "", ""},
		"defaults of the code":   {none, "", `"memory_mb": 512`, `"memory_mb": 512`, ""},
		"flags over the code's":  {none, "memory=64", `"memory_mb": 512`, `"memory_mb": 64`, ""},
		"previous over defaults": {`"memory_mb": 64`, "", `"memory_mb": 512`, `"memory_mb": 64`, ""},
		"0 is the default":       {`"concurrency": 9`, "concurrency=0", `"concurrency": 2`, `"concurrency": 2`, ""},
		"kept":                   {`"no_sketch": true, "role": "r"`, "", "", `"no_sketch": true, "role": "r"`, ""},
		"cleared":                {`"no_sketch": true, "calls": ["f"]`, "no-sketch=false calls=", "", "", ""},
		"a list is replaced":     {`"sites": ["a"]`, "only-zone=b only-zone=c", "", `"sites": ["b", "c"]`, ""},
		"reset":                  {`"min_warm": 1, "app": "a", "secrets": {"A": "a"}`, "reset", "", `"app": "a"`, ""},

		"URL settings without a flag": {cors, "public=false cors-origin=", "", `"http": {"max_age_seconds": 60}`, ""},
		"no URL settings remain":      {`"http": {"public": true}`, "public=false", "", "", ""},

		"variables are added": {`"env": {"A": "1", "B": "1"}`, "env=B=2", "", `"env": {"A": "1", "B": "2"}`, ""},
		"a secret replaces a variable": {
			`"env": {"A": "1"}, "secrets": {"B": "b", "C": "c"}`, "secret=A secret=B=", "",
			`"secrets": {"A": "A", "C": "c"}`, "",
		},
		"the package's variables, unless named": {
			server + `, "env": {"A": "mine", "B": "old"}, "named": ["env:A"]`, "",
			server + `, "env": {"A": "new", "B": "new"}`,
			server + `, "env": {"A": "mine", "B": "new"}, "named": ["env:A"]`, "",
		},

		"a program has its own architecture": {`"needs": {"arch": "arm64"}`, "", "", "", ""},
		"a module keeps it": {
			wasm + `, "needs": {"arch": "arm64"}`, "", wasm, wasm + `, "needs": {"arch": "arm64"}`, "",
		},
		"only choices are named": {
			none, "handler=app.handler arch=", handler, handler + `, "named": ["handler"]`, "",
		},

		"a program stays a server": {
			`"package": "zip", "web": {"command": "a", "port": 81}`, "", "", `"web": {"port": 81}`, "",
		},
		"a command that is gone": {
			`"package": "zip", "web": {"command": "gone"}`, "", `"package": "zip"`,
			`"package": "zip", "web": {}`, `--command="gone"`,
		},
		"a handler is no server": {
			server + `, "concurrency": 9, "single_server": true`, "", handler, handler, `--single-server="true"`,
		},
		"a handler keeps forking": {handler + `, "concurrency": 4`, "", handler, handler + `, "concurrency": 4`, ""},
		"from an image":           {image, "", server, server, ""},
		"to an image": {
			`"layers": [{"name": "l"}], "isolation": "users"`, "", image, image, `--isolation="users"`,
		},
		"to a module": {
			server + `, "layers": [{"name": "l"}], "calls": ["a", "b"], "s3": "s", "concurrency": 2`, "", wasm, wasm,
			`--calls="a,b" --concurrency="2" --layer="l" --s3="s" --web="true"`,
		},
		"a given value is left to validation": {"", "network=host", wasm, wasm + `, "network": "host"`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			arguments := func() (previous *api.Function, p *Patch, code *Code) {
				if c.previous != none {
					previous = version(t, c.previous)
				}
				code = &Code{Function: *version(t, `"memory_mb": 0, "timeout": 0`, c.code)}
				code.Portable = code.Runtime == api.RuntimeWasm
				return previous, patch(t, c.flags), code
			}
			previous, p, code := arguments()
			code.Lacks = func(command string) bool { return command == "gone" }
			got, dropped, err := Resolve(previous, p, code)
			if diff := cmp.Diff(version(t, c.want), &got, cmpopts.EquateEmpty()); diff != "" || err != nil {
				t.Errorf("%v (-want +got):\n%s", err, diff)
			}
			if dropped.String() != c.dropped {
				t.Errorf("dropped %v, want %s", dropped, c.dropped)
			}
			code.Lacks = nil
			previous0, p0, code0 := arguments()
			if !reflect.DeepEqual([]any{previous, p, code}, []any{previous0, p0, code0}) {
				t.Error("an argument has changed")
			}
		})
	}
}

func TestAVariableCannotHaveASecretAndAValue(t *testing.T) {
	_, _, err := Resolve(version(t, `"secrets": {"A": "a"}`), patch(t, "env=A=hunter2"), &Code{})
	if err == nil || !strings.Contains(err.Error(), "--secret A=") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("want advice without the value: %v", err)
	}
}

func TestRepeatAndForget(t *testing.T) {
	previous := version(t, server, `"web": {"port": 81}`,
		`"needs": {"arch": "arm64"}, "named": ["arch", "command", "port"]`)
	for flags, want := range map[string]string{
		"":            `--arch="arm64" --command="./serve" --port="81"`,
		"port=82":     `--arch="arm64" --command="./serve"`,
		"handler=a.b": `--arch="arm64"`,
		"web=false":   `--arch="arm64"`,
		"reset":       "",
	} {
		if got := patch(t, flags).Repeat(previous, api.PackageZip).Repeated().String(); got != want {
			t.Errorf("%q repeats %s, want %s", flags, got, want)
		}
	}
	if got := patch(t, "").Repeat(previous, api.PackageImage).Repeated(); len(got) > 0 {
		t.Errorf("an image repeats %v of a zip", got)
	}
	with := patch(t, "port=82").Repeat(previous, api.PackageZip)
	without := with.Forget(StartKeys)
	if without.Has("command") || without.Command != "" || without.Port != 82 ||
		without.Arch != "arm64" || with.Command == "" {
		t.Errorf("%+v became %+v", with.Options, without.Options)
	}
	if without.Forget(StartKeys) != nil {
		t.Error("it forgets twice")
	}
	_, dropped, _ := Resolve(previous, without, &Code{Function: *version(t, handler)})
	if dropped.String() != `--command="./serve"` {
		t.Errorf("dropped %v", dropped)
	}
}
