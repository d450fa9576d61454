package process_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
)

// Whichever loader gets a module, it runs once, and its handler is found.
func TestNodeModuleFormats(t *testing.T) {
	t.Parallel()
	const ran, ok = "console.log('evaluated');\n", "async () => 'ok'"
	of := map[string]string{
		"whole.js":  ran + "module.exports = " + ok,
		"nested.js": "#!/usr/bin/env node\n" + ran + "exports.api = { get: " + ok + " }",
		"parent.cjs": ran + "if (module.parent !== undefined || require.main) throw new Error('it has a parent');\n" +
			"exports.f = " + ok,
		"late.js":            ran + "(async () => { for (let i = 0; i < 4; i++) await i; exports.f = " + ok + "; })()",
		"typed/package.json": `{"type": "module"}`,
		"typed/awaits.js":    ran + "export const f = await Promise.resolve(" + ok + ")",
		"typed/common.js":    ran + "exports.f = " + ok,
		"throws.js":          ran + "JSON.parse('{')",
		"requires.js":        ran + "require('./typed/pending.js')",
		"typed/pending.js":   "await 1",
		"hooked.js":          "exports.f = async () => 'without the hook'",
		"hook.mjs": "export const load = (url, context, next) => url.endsWith('/hooked.js') ?\n" +
			"{ format: 'module', shortCircuit: true, source: `" + ran + "export const f = " + ok + "` } : next(url)",
	}
	r := newRuntime(t, nil)
	for _, c := range []struct{ handler, options, failure string }{
		{handler: "whole.default"}, {handler: "nested.api.get"}, {handler: "parent.f"}, {handler: "late.f"},
		{handler: "typed/awaits.f"},
		{handler: "typed/common.f", failure: "exports is not defined"},
		{handler: "throws.f", failure: "SyntaxError"},
		{handler: "requires.f", failure: "require()"},
		{handler: "hooked.f", options: "--no-warnings --loader ./hook.mjs"},
	} {
		t.Run(c.handler, func(t *testing.T) {
			fn, file := source(t, "nodejs", c.handler, of)
			if c.options != "" {
				fn.Env = map[string]string{"NODE_OPTIONS": c.options}
			}
			var runs atomic.Int64
			s, err := r.Start(t.Context(), fn, file, func(text []byte) {
				runs.Add(int64(strings.Count(string(text), "INFO\tevaluated")))
			})
			if err == nil {
				res, err := do(t, s, "")
				if err = errors.Join(err, s.Close()); err != nil || string(res.Payload) != `"ok"` || c.failure != "" {
					t.Errorf("%+v, %v", res, err)
				}
			} else if c.failure == "" || !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), c.failure) {
				t.Errorf("start: %v", err)
			}
			if runs.Load() != 1 {
				t.Errorf("it was evaluated %d times", runs.Load())
			}
		})
	}
}

func TestNodePathIsLambdas(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "nodejs", "index.handler", map[string]string{
		"index.js":   `exports.handler = async () => ["versioned", "lib/own", "both"].map(require).join()`,
		"lib/own.js": "module.exports = 2", "both.js": "module.exports = 'hides the layer'",
	})
	addLayer(t, fn, file, "", map[string]string{
		"nodejs/node" + runtimes.Versions()["nodejs"] + "/node_modules/versioned.js": "module.exports = 1",
		"nodejs/node_modules/both.js": "module.exports = 3",
	})
	if res, err := do(t, started(t, newRuntime(t, nil), fn, file), ""); err != nil || string(res.Payload) != `"1,2,3"` {
		t.Errorf("%q, %q, %v", res.Payload, res.FunctionError, err)
	}
}

func addLayer(t *testing.T, fn *api.Function, artifact, name string, of map[string]string) {
	t.Helper()
	dir := filepath.Join(filepath.Dir(artifact), "layers")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	fn.Layers = append(fn.Layers, api.Layer{Artifact: zipped(t, dir, files(of)...), Bytes: 1, Name: name})
}

func TestImportsFromTheNodeAreReportedOnce(t *testing.T) {
	t.Parallel()
	host := t.TempDir()
	for _, name := range []string{"site-packages/stray.py", "node_modules/stray/index.js"} {
		name = filepath.Join(host, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	r := newRuntime(t, func(c *process.Config) { c.SharedPaths = []string{host} })
	for _, interpreter := range api.Interpreters {
		t.Run(interpreter, func(t *testing.T) {
			fn, file := source(t, interpreter, "app.handler", map[string]string{
				"app.py": "def handler(event, context):\n  import csv, dep, stray",
				"app.js": `exports.handler = async () => { require("dep"); require("stray") }`,
			})
			fn.Env = map[string]string{
				"PYTHONPATH": host + "/site-packages", "NODE_PATH": host + "/node_modules",
				"TMPDIR": "/nowhere", // what is below it is the function's own
			}
			addLayer(t, fn, file, api.InstalledLayer, map[string]string{"python/dep.py": "", "nodejs/node_modules/dep.js": ""})
			s := started(t, r, fn, file)
			for _, want := range []bool{true, false} {
				if _, log, err := doLogged(t, s, "{}"); err != nil || strings.Contains(log, "imports stray from") != want {
					t.Errorf("%q, %v", log, err)
				}
			}
		})
	}
}
