package process_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// evaluator is a handler that returns the value of the Python expression in its event.
const evaluator = `
import ctypes, os
def load(library):
    try: ctypes.CDLL(library)
    except OSError as e: return str(e)
def handler(event, context): return eval(event)
`

// A function gets what a fresh interpreter would give it, although a pre-started one waits.
func TestPrestartedOnlyWithoutADifference(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	for _, c := range []struct {
		name, expression, want string
		env, files             map[string]string
		prestarted             bool
	}{
		{name: "plain", expression: "context.function_name", want: `"guest"`, prestarted: true},
		{
			name: "ordinary variable", env: map[string]string{"TABLE": "orders"},
			expression: "os.popen('echo $TABLE').read()", want: `"orders\n"`, prestarted: true,
		},
		{
			name: "variable of the interpreter", env: map[string]string{"LC_ALL": "POSIX"},
			expression: "__import__('sys').flags.utf8_mode", want: "1",
		},
		{ // the loader's error has the path only if it has found the file
			name: "library", files: map[string]string{"lib/plugin": "\x7fELF"},
			expression: "load('plugin').startswith('/var/task/lib/plugin')", want: "true",
		},
		{
			name: "modules of the standard library", files: map[string]string{"uuid.py": "x = 1", "logging.py": "x = 2"},
			expression: "__import__('uuid').x + __import__('logging').x", want: "3", prestarted: true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			of := map[string]string{"app.py": evaluator}
			maps.Copy(of, c.files)
			fn, file := source(t, "python3", "app.handler", of)
			fn.Env = c.env
			r.Prestart("python3")
			r.AwaitPrestart()
			s := started(t, r, fn, file)
			res, err := do(t, s, `"`+c.expression+`"`)
			if err != nil || string(res.Payload) != c.want || process.Prestarted(s) != c.prestarted {
				t.Errorf("%s%s, %v, pre-started: %v", res.Payload, res.FunctionError, err, process.Prestarted(s))
			}
		})
	}
}

func TestSecretsInPrestartedInterpreters(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	r := isolated(t)
	plain, file := source(t, "python3", "app.handler", map[string]string{"app.py": evaluator})
	fn := *plain
	fn.Secrets, fn.Env = map[string]string{"PASSWORD": "db"}, map[string]string{"PASSWORD": "hunter2"}
	r.Prestart("python3")
	r.AwaitPrestart()
	s := started(t, r, &fn, file)
	_, logs, err := doLogged(t, s, `"print(os.environ['PASSWORD']) or os._exit(1)"`)
	if err == nil || strings.Contains(err.Error(), "hunter2") || !process.Prestarted(s) ||
		!strings.Contains(logs, "hunter2") { // the node masks logs, but cannot mask an excerpt
		t.Errorf("%v, logs %q, pre-started: %v", err, logs, process.Prestarted(s))
	}

	r.AwaitPrestart() // of the interpreter that this start has caused
	s = started(t, r, plain, file)
	res, err := do(t, s, `"'hunter2' in str(os.environ) + open('/proc/self/environ').read()"`)
	if err != nil || string(res.Payload) != "false" || !process.Prestarted(s) {
		t.Errorf("the next function: %s, %v, pre-started: %v", res.Payload, err, process.Prestarted(s))
	}
}

// Without private networks, the Runtime API of a waiting interpreter is on the node's loopback.
func TestVariablesAreNotAssignedOverTheNodesLoopback(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	r.WithoutOutbound()
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": evaluator})
	with := *fn
	with.Env = map[string]string{"PASSWORD": "hunter2"}
	r.Prestart("python3")
	r.AwaitPrestart()
	if process.Prestarted(started(t, r, &with, file)) || !process.Prestarted(started(t, r, fn, file)) {
		t.Error("want the pre-started interpreter only for the function without variables")
	}
}

func TestPrestartedWithOutdatedFilesIsNotUsed(t *testing.T) {
	t.Parallel()
	needs(t, api.IsolationNamespaces)
	conf := filepath.Join(privateDir(t), "conf")
	r := newRuntime(t, func(c *process.Config) { c.SharedPaths = []string{conf} })
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": evaluator})
	replace := func(text string) {
		if err := errors.Join(os.WriteFile(conf+".new", []byte(text), 0o644), os.Rename(conf+".new", conf)); err != nil {
			t.Fatal(err)
		}
	}
	replace("old")
	r.Prestart("python3")
	r.AwaitPrestart()
	replace("new")
	res, err := do(t, started(t, r, fn, file), `"open('`+conf+`').read()"`)
	if err != nil || string(res.Payload) != `"new"` {
		t.Errorf("%+v, %v", res, err)
	}
}

// A function keeps its package while it runs, also if its cache could not be linked.
func TestCacheConflictKeepsThePackage(t *testing.T) {
	t.Parallel()
	needs(t, api.IsolationNamespaces)
	dir := t.TempDir()
	r := newRuntime(t, func(c *process.Config) { c.Dir = dir })
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": evaluator})
	r.Prestart("python3")
	r.AwaitPrestart()
	for _, cache := range []string{filepath.Join(dir, "cache", fn.Artifact, fn.Tenant), dir + "/run/1/cache"} {
		if err := errors.Join(os.MkdirAll(cache, 0o755), os.WriteFile(cache+"/twice", nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	s := started(t, r, fn, file)
	r.Forget(fn.Artifact)
	if err := r.Close(); err != nil { // waits until unused packages are removed
		t.Fatal(err)
	}
	if res, err := do(t, s, `"os.listdir()"`); err != nil || string(res.Payload) != `["app.py"]` {
		t.Errorf("%s%s, %v", res.Payload, res.FunctionError, err)
	}
}

func TestOpenLambdaFunctionSeesTheSameWhenPrestarted(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	r := isolated(t)
	fn, file := source(t, "python3", "f.f", map[string]string{"f.py": `import os, sys
del os.environ["AWS_LAMBDA_LOG_STREAM_NAME"]
def f(event): return [event, sorted(os.environ.items()), sys.path, os.getcwd()]`})
	fn.Web, fn.Env = &api.Web{}, map[string]string{"TABLE": "orders"}
	var results []string
	for _, prestarted := range []bool{false, true} {
		r.AwaitPrestart()
		s := started(t, r, fn, file)
		res, err := do(t, s, `{"a": 1}`)
		if err != nil || process.Prestarted(s) != prestarted {
			t.Fatalf("%v, pre-started: %v", err, process.Prestarted(s))
		}
		results = append(results, string(res.Payload))
	}
	if results[0] != results[1] || !strings.HasPrefix(results[0], `[{"a": 1}`) {
		t.Errorf("fresh:       %s\npre-started: %s", results[0], results[1])
	}
}
