package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/setting"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// asTenant runs a command at the tests' cluster.
func asTenant(t *testing.T, tenant string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs strings.Builder
	args = append(slices.Clone(args), "--server", gateway, "--tenant", tenant)
	code = run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &errs)
	if strings.Contains(errs.String(), "a network for each function") {
		needtest.Lacks(t, "this machine does not let nodes isolate functions")
	}
	return out.String(), errs.String(), code
}

// deployUnchecked returns the stored function, without what differs between any two versions.
func deployUnchecked(t *testing.T, args ...string) (f client.Function) {
	t.Helper()
	out, errs, code := asTenant(t, "named", slices.Concat([]string{"deploy", "--no-check", "-o", "json"}, args)...)
	if err := json.Unmarshal([]byte(out), &f); code != 0 || err != nil {
		t.Fatalf("deploy %q: exit code %d, %v\n%s", args, code, err, errs)
	}
	f.Version, f.ModifiedMs = 0, 0
	return f
}

// projects are sources for which deploy detects other settings than the tests name.
var projects = map[string]string{
	"web/Procfile":      "web: ./detected\n",
	"both/Procfile":     "web: ./detected\n",
	"both/bootstrap":    "#!/bin/sh\n",
	"handlers/app.py":   "def handler(event, context): pass\ndef other(event, context): pass\n",
	"handlers/index.js": "exports.handler = async () => {}\n",
	"python/app.py":     "def handler(event, context): pass\ndef other(event, context): pass\n",
	"ol/f.py":           "def f(event): pass\n",
	"ol/ol.yaml":        "environment:\n  MODE: detected\n",
	"script":            "#!/bin/sh\n",
	"module.wasm": "\x00asm\x01\x00\x00\x00\x01\x04\x01\x60\x00\x00\x03\x02\x01\x00" + // a command that does nothing
		"\x07\x0a\x01\x06_start\x00\x00\x0a\x04\x01\x02\x00\x0b",
	"vars.env": "A=1\n",
}

// A deployment without flags changes nothing. Each setting that is not stored as it is written needs a row; package
// setting tests all others.
func TestRedeployKeepsEverySetting(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeSources(t, dir, projects)
	writeImage(t, filepath.Join(dir, "image.tar"), []byte("#!/bin/sh\n"))
	if _, errs, code := asTenant(t, "named", "secret", "set", "named-key", "--file",
		filepath.Join(dir, "vars.env")); code != 0 {
		t.Fatal(errs)
	}
	arch, tested := "--arch="+runtime.GOARCH, map[string]bool{}
	for i, c := range []struct{ source, flags string }{
		{"web", "--command=./named"},
		{"web", "--port=3000"},
		{"web", "--concurrency=7 " + arch},
		{"both", "--web"},
		{"python", "--handler=app.other --concurrency=4 --layer=" + filepath.Join(dir, "web")},
		{"handlers", "--runtime=nodejs"},
		{"ol", "--env=MODE=named"},
		{"script", "--web --port=3000 --single-server --batching --path-prefix " + arch},
		{"script", "--max-running=3 --retries=2 --retry-delay=5s --max-age=1h --on-success=f0 --on-failure=f1"},
		{"script", "--secret=KEY=named-key --s3=minio --no-prewarm --no-replace --event-header=* --calls=f0"},
		{"module.wasm", arch},
		{"image.tar", ""},
		{"image.tar", "--web=false"},
		{"image.tar", "--handler=app.other"},
		{"image.tar", "--command=/named --port=3000 " + arch},
		{"script", "--memory=64 --run-timeout=5s --deadline=1s --share=0.9 --price-weight=2 --miss-weight=3 --no-delay " +
			"--tag=ssd --only-zone=edge --affinity-from=path:1 --no-sketch --idempotent --isolation=process " +
			"--network=host --public --cors-origin=https://example.org --cors-credentials --caller-header=X-Shop " +
			"--min-warm=1 --env-file=" + filepath.Join(dir, "vars.env")},
	} {
		args := []string{"f" + strconv.Itoa(i), filepath.Join(dir, c.source)}
		if c.source == "image.tar" {
			args[1] = "--image=" + args[1]
		}
		for flag := range strings.FieldsSeq(c.flags) {
			name, _, _ := strings.Cut(flag[2:], "=")
			tested[name] = true
		}
		t.Run(args[0], func(t *testing.T) {
			first := deployUnchecked(t, append(args, strings.Fields(c.flags)...)...)
			defer asTenant(t, "named", "delete", args[0])
			for version := 2; version <= 3; version++ {
				if next := deployUnchecked(t, args...); !reflect.DeepEqual(first, next) {
					want, _ := json.Marshal(first)
					got, _ := json.Marshal(next)
					t.Fatalf("%s %s: version %d is\n%s, want\n%s", c.source, c.flags, version, got, want)
				}
			}
		})
	}
	for _, s := range setting.Versioned {
		if s.Option != "" && !tested[s.Key] {
			t.Errorf("no row has --%s", s.Key)
		}
	}
}

func TestRedeployDetectsAgainWhatWasNotNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeSources(t, dir, projects)
	for _, step := range []struct{ procfile, args, command string }{
		{"./one", "web", "./one"},
		{"./two", "web --port=3000", "./two"},
		{"./two", "web --command=./two", "./two"},
		{"./three", "web", "./two"},
		{"./three", "web --command=", "./three"},
		{"./four", "web", "./four"},
		{"./four", "web --command=./named", "./named"},
		{"./four", "web --reset", "./four"},
		{"./four", "web --command=./named", "./named"},
		{"./four", "script", ""},
	} {
		writeSources(t, dir, map[string]string{"web/Procfile": "web: " + step.procfile})
		args := strings.Fields("again " + step.args)
		args[1] = filepath.Join(dir, args[1])
		if f := deployUnchecked(t, args...); f.Web == nil || f.Web.Command != step.command {
			t.Fatalf("%+v: %+v", step, f.Web)
		}
	}
	wsgi := []string{"wsgi", filepath.Join(dir, "python")}
	deployUnchecked(t, append(wsgi, "--command=./named")...)
	deployUnchecked(t, append(wsgi, "--web", "--handler=app.handler")...)
	if f := deployUnchecked(t, append(wsgi, "--handler=app.other")...); f.Web == nil || f.Handler != "app.other" {
		t.Errorf("another application of a web server: %+v, %q", f.Web, f.Handler)
	}
	if f := deployUnchecked(t, "again", filepath.Join(dir, "python"), "--handler=app.other"); f.Web != nil {
		t.Errorf("a handler is a web server: %+v", f.Web)
	}
	_, errs, code := asTenant(t, "named", "deploy", "again", filepath.Join(dir, "vars.env"))
	if code == 0 || !strings.Contains(errs, `inherited from the previous version: --handler="app.other"`) {
		t.Errorf("exit code %d, want an error that names the kept flag: %s", code, errs)
	}
}

// A script that deploys other code under the same name need not clear the flags of the previous deployment.
func TestRedeployDropsWhatDoesNotApply(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const server = "require('http').createServer((_, r) => r.end()).listen(process.env.PORT)\n"
	writeSources(t, dir, map[string]string{
		"python/app.py":  "def handler(event, context): pass\n",
		"node/index.js":  "exports.handler = async () => {}\n",
		"buggy/app.py":   "def handler(event, context): pass\ndef run(event, context): pass\nraise Exception()\n",
		"crash/prod.js":  "process.exit(1)\n",
		"crash/dev.js":   server,
		"crash/Procfile": "web: node dev.js\n",
		"star/app.py":    "from lib import *\ndef handler(event, context): pass\n",
		"star/lib.py":    "def run(event, context): pass\n",
		"web/Procfile":   "web: node prod.js\n",
		"boot/bootstrap": "#!/bin/sh\n",
		"module.wasm":    projects["module.wasm"],
		"first/app.py":   "",
		"first/Procfile": "web: ./detected\n",
	})
	for i, c := range []struct {
		first, second string
		code          int
		dropped       string
	}{
		{"first --handler=app.run", "node", 0, `--handler="app.run"`},
		{"python --runtime=python3", "node", 0, `--runtime="python3"`},
		{"first --handler=app.run", "python", 0, `--handler="app.run"`},
		{"first --web --handler=app.wsgi", "node", 0, `--handler="app.wsgi" --web="true"`},
		{"first --command=./prod.js", "python", 0, `--command="./prod.js"`},
		{"web", "boot --no-check", 0, `--command="node prod.js"`},
		{
			"web --concurrency=2 --network=host --isolation=process --single-server --layer=" + filepath.Join(dir, "node"),
			"module.wasm", 0, `--concurrency="2" --isolation="process" --layer="node" --network="host" ` +
				`--single-server="true" --web="true"`,
		},
		{"first --handler=app.run", "star", 0, ""},
		{"first --handler=app.run", "buggy", 3, ""},
		{"first --command=node\tprod.js", "crash", 3, ""},
		{"python --runtime=python3", "node --handler=app.run", 2, ""},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			args := func(line string) []string {
				words := strings.Split(line, " ")
				return append([]string{"dropped" + strconv.Itoa(i), filepath.Join(dir, words[0])}, words[1:]...)
			}
			deployUnchecked(t, args(c.first)...)
			defer asTenant(t, "named", "delete", args(c.first)[0])
			_, errs, code := asTenant(t, "named", append([]string{"deploy"}, args(c.second)...)...)
			_, dropped, _ := strings.Cut(errs, "do not apply to the new code: ")
			if dropped, _, _ = strings.Cut(dropped, "\n"); code != c.code || dropped != c.dropped {
				t.Errorf("%+v: exit code %d:\n%s", c, code, errs)
			}
		})
	}
}

func TestRedeployDropsWhatDoesNotApplyToAnImage(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "image.tar")
	program, err := os.ReadFile(progtest.Function(t, "cmd/rubato/testdata/server"))
	if err != nil {
		t.Fatal(err)
	}
	writeImage(t, file, program)
	deployUnchecked(t, "other-image", "--image="+file, "--command=nginx", "--port=81")
	defer asTenant(t, "named", "delete", "other-image")
	_, errs, code := asTenant(t, "named", "deploy", "other-image", "--image="+file)
	if code != 0 || !strings.Contains(errs, `the new code: --command="nginx" --port="81"`) {
		t.Errorf("exit code %d:\n%s", code, errs)
	}
}

func TestRedeployChangesTheKindOfAnImage(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "image.tar")
	writeImage(t, file, []byte("#!/bin/sh\n"))
	deployUnchecked(t, "kinds", "--example=noop", "--isolation=users") // which no image can inherit
	for _, step := range []struct {
		flags, handler string
		port           int // 0: no web server
	}{
		{"", "", 80}, {"--web=false", "", 0}, {"", "", 0}, {"--handler=a.b", "a.b", 0}, {"", "a.b", 0},
		{"--port=81", "", 81}, {"--handler=a.c", "a.c", 0}, {"--handler=", "", 80},
	} {
		f := deployUnchecked(t, append([]string{"kinds", "--image=" + file}, strings.Fields(step.flags)...)...)
		if f.Handler != step.handler || (f.Web == nil) != (step.port == 0) || f.Web != nil && f.Web.Port != step.port {
			t.Fatalf("%+v: handler %q, web %+v", step, f.Handler, f.Web)
		}
	}
	_, errs, code := asTenant(t, "named", "deploy", "kinds", "--image="+file, "--handler=a.b", "--port=81")
	if code == 0 || !strings.Contains(errs, "for Lambda images") {
		t.Errorf("flags of both kinds: exit code %d: %s", code, errs)
	}
}
