package process_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

// document is what a function returned as its error.
func document(t *testing.T, s sandbox.Sandbox, payload string) (doc struct {
	Message string   `json:"errorMessage"`
	Type    string   `json:"errorType"`
	Trace   []string `json:"stackTrace"`
	Stack   []string `json:"trace"`
}, logs string) {
	t.Helper()
	res, logs, err := doLogged(t, s, payload)
	if err != nil {
		t.Fatalf("%s: %v", payload, err)
	}
	if err := json.Unmarshal(res.FunctionError, &doc); err != nil {
		t.Fatalf("%s: %q, %q: %v", payload, res.Payload, res.FunctionError, err)
	}
	return doc, logs
}

const pythonApp = `
import logging, multiprocessing, os
from decimal import Decimal
from lib import helper
logging.getLogger().setLevel(logging.INFO)

def handler(event, context):
    kind = event.get("do")
    if kind == "fail":
        raise ValueError("no luck") from KeyError("the cause")
    if kind == "spawn":
        with multiprocessing.get_context("spawn").Pool(1) as pool:
            return pool.map(helper.twice, ["ü", "\udcfc"])
    if kind == "bytes":
        return b"\xff\x00"
    if kind == "tenant":
        return context.tenant_id
    if kind == "odd":
        return {1, 2}
    if kind == "context":
        left = context.get_remaining_time_in_millis()
        return [context.aws_request_id, context.function_name, context.function_version, context.memory_limit_in_mb,
                0 < left <= 60000, context.invoked_function_arn.split(":")[-1],
                context.client_context.custom["rubato_inputs"] == os.environ["RUBATO_INPUTS"],
                os.getcwd() == os.environ["LAMBDA_TASK_ROOT"],
                os.environ["AWS_EXECUTION_ENV"].startswith("AWS_Lambda_python3.")]
    logging.info("got %s", event)
    print("printed")
    return {"event": event, "twice": helper.twice(Decimal("1.5"))}
`

func TestPython(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "python3", "src/app.handler", map[string]string{
		"src/app.py": pythonApp, "lib/helper.py": "def twice(x):\n    return 2 * x\n",
	})
	s := started(t, newRuntime(t, nil), fn, file)
	res, logs, err := doLogged(t, s, "")
	if err != nil || string(res.Payload) != `{"event": {}, "twice": 3}` {
		t.Fatalf("%q, %v", res.Payload, err)
	}
	if !strings.Contains(logs, "[INFO]\t") || !strings.Contains(logs, "\tgot {}\n") ||
		!strings.Contains(logs, "printed\n") {
		t.Errorf("logs %q", logs)
	}
	const want = `["1", "guest", "1", "128", true, "guest", true, true, true]`
	if res, err := do(t, s, `{"do": "context"}`); err != nil || string(res.Payload) != want {
		t.Errorf("context: %q, %v", res.Payload, err)
	}
	large := `{"event": "` + strings.Repeat("x", api.MaxPayloadBytes/2) + `"}`
	if res, err := do(t, s, large); err != nil || !strings.Contains(string(res.Payload), large) {
		t.Errorf("a large payload: %d bytes, %v", len(res.Payload), err)
	}
	doc, logs := document(t, s, `{"do": "fail"}`)
	if doc.Message != "no luck" || doc.Type != "ValueError" || len(doc.Trace) != 1 ||
		!strings.Contains(doc.Trace[0], "app.py") || !strings.Contains(logs, "no luck") ||
		!strings.Contains(logs, "the cause") {
		t.Errorf("%+v, logs %q", doc, logs)
	}
	if res, err := do(t, s, `{"do": "spawn"}`); err != nil || string(res.Payload) != `["üü", "\udcfc\udcfc"]` {
		t.Errorf("another process: %q, %v", res.Payload, err)
	}
	for payload, want := range map[string]string{`{"do": "bytes"}`: "\xff\x00", `{"do": "tenant"}`: "null"} {
		if res, err := do(t, s, payload); err != nil || string(res.Payload) != want {
			t.Errorf("%s: %q, %q, %v", payload, res.Payload, res.FunctionError, err)
		}
	}
	if doc, _ := document(t, s, `{"do": "odd"}`); doc.Type != "Runtime.MarshalError" {
		t.Errorf("%+v", doc)
	}
	if doc, _ := document(t, s, `no json`); doc.Type != "Runtime.UnmarshalError" {
		t.Errorf("%+v", doc)
	}
}

const nodeApp = `
const helper = require("helper");
exports.handler = async (event, context) => {
  if (event.do === "fail") throw new TypeError("no luck", { cause: "the cause" });
  // The limit includes a young generation of 48 to 192 MB, depending on the version. The default is gigabytes.
  if (event.do === "heap") return require("v8").getHeapStatistics().heap_size_limit <= (128 + 192) << 20;
  if (event.do === "context") {
    const left = context.getRemainingTimeInMillis();
    return [context.awsRequestId, context.functionName, context.functionVersion, context.memoryLimitInMB,
      left > 0 && left <= 60000, context.clientContext.custom.rubato_inputs === process.env.RUBATO_INPUTS,
      process.cwd() === process.env.LAMBDA_TASK_ROOT,
      /^AWS_Lambda_nodejs\d+\.x$/.test(process.env.AWS_EXECUTION_ENV)];
  }
  if (event.do === "hang") await new Promise(() => {});
  console.log("got", event);
  return { event, twice: helper.twice(1.5) };
};
exports.callback = (event, context, callback) => {
  let late = false;
  setTimeout(() => { late = true; }, 5);
  if (event.do === "nothing") return;
  if (event.do === "fail") return callback(new Error("no luck"));
  if (event.do === "throw") setTimeout(() => { throw new Error("nobody caught this"); }, 1);
  else callback(null, { get late() { return late; } });
};
`

func TestNode(t *testing.T) {
	t.Parallel()
	of := map[string]string{
		"index.js": nodeApp, "node_modules/helper/index.js": "exports.twice = (x) => 2 * x;",
		"modern.mjs": "import helper from 'helper';\nexport const handler = (event) => Promise.resolve(helper.twice(2));",
	}
	r := newRuntime(t, nil)
	fn, file := source(t, "nodejs", "index.handler", of)
	s := started(t, r, fn, file)
	res, logs, err := doLogged(t, s, "")
	if err != nil || string(res.Payload) != `{"event":{},"twice":3}` ||
		!strings.Contains(logs, "\tINFO\tgot {}\n") {
		t.Fatalf("%q, logs %q, %v", res.Payload, logs, err)
	}
	if res, err := do(t, s, `{"do":"context"}`); err != nil ||
		string(res.Payload) != `["1","guest","1","128",true,true,true,true]` {
		t.Errorf("context: %q, %v", res.Payload, err)
	}
	if res, err := do(t, s, `{"do":"heap"}`); err != nil || string(res.Payload) != "true" {
		t.Errorf("the heap does not fit the function's memory: %q, %v", res.Payload, err)
	}
	doc, logs := document(t, s, `{"do":"fail"}`)
	if doc.Message != "no luck" || doc.Type != "TypeError" || len(doc.Stack) < 2 || !strings.Contains(logs, "no luck") ||
		!strings.Contains(logs, "the cause") || strings.Contains(strings.Join(doc.Stack, ""), "nodejs.mjs") {
		t.Errorf("%+v, logs %q", doc, logs)
	}
	large := `{"event":"` + strings.Repeat("x", api.MaxPayloadBytes/2) + `"}`
	if res, err := do(t, s, large); err != nil || !strings.Contains(string(res.Payload), large) {
		t.Errorf("a large payload: %d bytes, %v", len(res.Payload), err)
	}
	if doc, _ := document(t, s, `{"do":"hang"}`); !strings.Contains(doc.Message, "stays open") {
		t.Errorf("%+v", doc)
	}

	fn, file = source(t, "nodejs", "index.callback", of)
	s = started(t, r, fn, file)
	for payload, want := range map[string]string{`{}`: `{"late":true}`, `{"do":"nothing"}`: "null"} {
		if res, err := do(t, s, payload); err != nil || string(res.Payload) != want {
			t.Errorf("%s: %q, %v", payload, res.Payload, err)
		}
	}
	if doc, _ := document(t, s, `{"do":"fail"}`); doc.Message != "no luck" {
		t.Errorf("%+v", doc)
	}
	if doc, _ := document(t, s, `{"do":"throw"}`); doc.Message != "nobody caught this" {
		t.Errorf("%+v", doc)
	}

	fn, file = source(t, "nodejs", "modern.handler", of)
	if res, err := do(t, started(t, r, fn, file), `1`); err != nil || string(res.Payload) != "4" {
		t.Errorf("module: %q, %v", res.Payload, err)
	}
}

func TestSynchronousNodeHandler(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "nodejs", "index.handler", map[string]string{
		"index.js": "exports.handler = (code, context, ...rest) => eval(code);",
	})
	s := started(t, newRuntime(t, nil), fn, file)
	for code, want := range map[string]string{
		"({ a: 1 })": `{"a":1}`, "0": "0", "undefined": "null", "1n": "null", "context.self = context": "null",
		"setTimeout(() => {})": "null", "rest[0](); 1": "null", "console.fatal('x'); 1": "1",
		"setTimeout(rest[0], 1, null, 2); 1": "2", "setTimeout(context.succeed, 1, 2); 1": "2",
	} {
		if got := <-evaluate(t.Context(), s, "1", code); got != want {
			t.Errorf("%s: %s, want %s", code, got, want)
		}
	}
}

func TestHandlerWithoutACallbackRespondsBesideAnOpenTimer(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "nodejs", "index.handler", map[string]string{
		"index.js": "exports.handler = (code, context) => code.arguments ?? eval(code);",
	})
	s := started(t, newRuntime(t, nil), fn, file)
	for _, c := range [][2]string{
		{"setTimeout(context.succeed, 1, 2)", "2"}, {"setInterval(() => {}, 1000); [1]", "[1]"},
	} {
		if got := <-evaluate(t.Context(), s, "1", c[0]); got != c[1] {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
}

func TestHandlerFindsItsCallbackInArguments(t *testing.T) {
	t.Parallel()
	for _, callback := range []string{"arguments[2]", "[...arguments][2]"} {
		fn, file := source(t, "nodejs", "index.handler", map[string]string{
			"index.js": "exports.handler = function () { setTimeout(" + callback + ", 1, null, 2); return 1; };",
		})
		res, err := do(t, started(t, newRuntime(t, nil), fn, file), "{}")
		if err != nil || string(res.Payload) != "2" {
			t.Errorf("%s: %q, %v, want the callback's 2", callback, res.Payload, err)
		}
	}
}

func TestContextHasTheTrace(t *testing.T) {
	t.Parallel()
	for interpreter, of := range map[string]map[string]string{
		"python3": {"app.py": "def handler(event, context):\n    return ' '.join(context.w3c().values())\n"},
		"nodejs":  {"app.js": "exports.handler = async (event, context) => Object.values(context.w3c()).join(' ');"},
	} {
		t.Run(interpreter, func(t *testing.T) {
			fn, file := source(t, interpreter, "app.handler", of)
			call := &sandbox.Call{ID: "1", Trace: "parent", Context: `{"w3c":{"baggage":"a=b","tracestate":1,"x":"y"}}`}
			res, err := started(t, newRuntime(t, nil), fn, file).Invoke(t.Context(), call)
			if err != nil || string(res.Payload) != `"parent a=b"` {
				t.Errorf("the handler gets %s, %v", res.Payload, err)
			}
		})
	}
}

// Handlers of Node.js are where require would find them, as on AWS.
func TestNodeFindsHandlersInFolders(t *testing.T) {
	t.Parallel()
	of := map[string]string{
		"app/index.js":                   "exports.handler = async () => 'folder';",
		"new/index.mjs":                  "export const handler = async () => 'module';",
		"node_modules/wrap/package.json": `{"main": "lib.js"}`,
		"node_modules/wrap/lib.js":       "exports.handler = async () => 'package';",
	}
	r := newRuntime(t, nil)
	for handler, want := range map[string]string{
		"app.handler": "folder", "new.handler": "module", "wrap.handler": "package", "app/index.handler": "folder",
	} {
		fn, file := source(t, "nodejs", handler, of)
		if res, err := do(t, started(t, r, fn, file), ""); err != nil || string(res.Payload) != `"`+want+`"` {
			t.Errorf("%s: %s, %v", handler, res.Payload, err)
		}
	}
}

// A handler that cannot be loaded says why.
func TestHandlersThatAreMissing(t *testing.T) {
	t.Parallel()
	python := map[string]string{
		"app.py": "import nosuch", "bad.py": "def f(:", "ok.py": "x = 1", "raises.py": "1 / 0",
		// A native library for another Python, as three packages load theirs.
		"old.py": "import core", "core/__init__.py": "from ._core import x", "core/_core.cpython-27-x.so": "x",
		"older.py": "import near", "near/__init__.py": "from . import _near", "near/_near.cp27-win_amd64.pyd": "x",
		"oldest.py":        "import wrap",
		"wrap/__init__.py": "try:\n  import core\nexcept ImportError as e:\n  raise ImportError('read our manual') from e",
		"name.py":          "from json import nosuch",
		"later.py":         "async def f(event, context): pass",
	}
	node := map[string]string{"app.js": "require('nosuch')", "bad.js": "function (", "ok.js": "exports.x = 1;",
		"new.mjs": "import 'nosuch';", "raises.js": "x();"}
	r := newRuntime(t, nil)
	for _, c := range []struct{ interpreter, handler, want string }{
		{"python3", "gone.handler", "no file gone.py"}, {"python3", "app.handler", "module nosuch"},
		{"python3", "old.f", "_core.cpython-27-x.so does not fit this node"},
		{"python3", "older.f", "_near.cp27-win_amd64.pyd does not fit this node"},
		{"python3", "oldest.f", "_core.cpython-27-x.so does not fit this node"},
		{"python3", "later.f", "HandlerNotFound: f is an async def"},
		{"python3", "name.f", "ImportModuleError: name.py cannot import what it needs: cannot import name 'nosuch'"},
		{"python3", "bad.f", "Runtime.UserCodeSyntaxError: "}, {"python3", "ok.handler", "no function handler"},
		{"python3", "ok.x", "no function x"}, {"python3", "raises.f", "ZeroDivisionError"},
		{"nodejs", "gone.handler", "no file gone.js"}, {"nodejs", "path.join", "no file path.js"},
		{"nodejs", "app.handler", "Runtime.ImportModuleError: Cannot find module 'nosuch'"},
		{"nodejs", "new.handler", "Runtime.ImportModuleError: Cannot find package 'nosuch'"},
		{"nodejs", "raises.f", "ReferenceError: "},
		{"nodejs", "bad.f", "Runtime.UserCodeSyntaxError: "}, {"nodejs", "ok.x", "no function x"},
	} {
		t.Run(c.interpreter+" "+c.handler, func(t *testing.T) {
			of := python
			if c.interpreter == "nodejs" {
				of = node
			}
			fn, file := source(t, c.interpreter, c.handler, of)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := r.Start(ctx, fn, file, nil)
			if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("start: %v", err)
			}
		})
	}
}

func TestSyntaxErrorsNameTheirPlace(t *testing.T) {
	t.Parallel()
	of := map[string]string{
		"app.py": "import shop.cart", "shop/cart/__init__.py": "\ndef f(:",
		"common.js": "require('./lib/common.js')", "lib/common.js": "\n\nfunction (",
		"modern.mjs": "import './lib/my cart.mjs'", "lib/my cart.mjs": "export const a = 1;\nlet b = ;",
		"mixed.mjs": "import './lib/common.js'", "parses.js": "\nJSON.parse('{')",
		"data.js": "require('./lib/data.json')", "lib/data.json": "{,}",
	}
	r := newRuntime(t, nil)
	for _, c := range []struct {
		interpreter, handler, want string
		web                        *api.Web
	}{
		{"python3", "app.f", "(shop/cart/__init__.py, line 2)", nil},
		{"python3", "app.app", "(shop/cart/__init__.py, line 2)", &api.Web{}},
		{"nodejs", "common.f", "(lib/common.js, line 3)", nil},
		{"nodejs", "modern.f", "(lib/my cart.mjs, line 2)", nil},
		{"nodejs", "mixed.f", "(lib/common.js, line 3)", nil},
		{"nodejs", "parses.f", "(parses.js, line 2)", nil},
		{"nodejs", "data.f", "lib/data.json: ", nil},
		{"nodejs", "modern.mjs", "(lib/my cart.mjs, line 2)", &api.Web{}},
	} {
		t.Run(c.handler, func(t *testing.T) {
			fn, file := source(t, c.interpreter, c.handler, of)
			fn.Web = c.web
			_, err := r.Start(t.Context(), fn, file, nil)
			if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v; want %s", err, c.want)
			}
		})
	}
}

func TestLayers(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": `
import os, subprocess
import common, late
def handler(event, context):
    return [common.name, late.name, subprocess.check_output(["tool"], text=True), os.environ["PATH"].split(":")[0]]
`})
	dir := filepath.Join(filepath.Dir(file), "layers")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, l := range [][]entry{
		{{"python/common.py", "name = 'first'", 0o644}, {"bin/tool", "#!/bin/sh\nprintf tool", 0o755}},
		{{"python/common.py", "name = 'second'", 0o644},
			{"python/lib/python3.9/site-packages/late.py", "name = 'late'", 0o644}},
	} {
		fn.Layers = append(fn.Layers, api.Layer{Artifact: zipped(t, dir, l...), Bytes: 1})
	}
	fn.Env = map[string]string{"PATH": "/own:/usr/bin:/bin"}
	s := started(t, newRuntime(t, nil), fn, file)
	if res, err := do(t, s, ""); err != nil || string(res.Payload) != `["second", "late", "tool", "/own"]` {
		t.Errorf("%q, %q, %v", res.Payload, res.FunctionError, err)
	}
}

// AWS' clients read client contexts as UTF-8.
func TestClientContextsAreUTF8(t *testing.T) {
	t.Parallel()
	for interpreter, of := range map[string]map[string]string{
		"python3": {"app.py": "def handler(event, context):\n    return context.client_context.custom['city']\n"},
		"nodejs":  {"app.js": "exports.handler = async (event, context) => context.clientContext.custom.city;"},
	} {
		t.Run(interpreter, func(t *testing.T) {
			fn, file := source(t, interpreter, "app.handler", of)
			s := started(t, newRuntime(t, nil), fn, file)
			res, err := s.Invoke(t.Context(), &sandbox.Call{ID: "1", Context: `{"custom":{"city":"Zürich 東京"}}`})
			if err != nil || string(res.Payload) != `"Zürich 東京"` {
				t.Errorf("the handler gets %s, %v", res.Payload, err)
			}
		})
	}
}

// These runtimes ask for their next call with their answer. If the node refuses that answer and ends the connection,
// the next call must not go there.
func TestCallAfterAnAnswerThatIsTooLarge(t *testing.T) {
	t.Parallel()
	for interpreter, of := range map[string]map[string]string{
		"python3": {"app.py": "def handler(n, context):\n    if n: raise ValueError('x' * n)\n    return 'ok'\n"},
		"nodejs":  {"app.js": "exports.handler = async (n) => { if (n) throw new Error('x'.repeat(n)); return 'ok'; };"},
	} {
		t.Run(interpreter, func(t *testing.T) {
			fn, file := source(t, interpreter, "app.handler", of)
			s := started(t, newRuntime(t, nil), fn, file)
			for _, size := range []string{"10", "270000"} {
				if res, err := do(t, s, size); err != nil || res.FunctionError == nil {
					t.Fatalf("an error of %s bytes: %v", size, err)
				}
				res, err := do(t, s, "0")
				if lost := errors.Is(err, sandbox.ErrNotDelivered); err != nil && (!lost || size == "10") ||
					err == nil && string(res.Payload) != `"ok"` {
					t.Errorf("after an error of %s bytes: %+v, %v", size, res, err)
				}
			}
		})
	}
}

func BenchmarkWarmCall(b *testing.B) {
	b.Run("binary", func(b *testing.B) {
		s := started(b, newRuntime(b, nil), sandboxtest.Function(b, api.RuntimeProcess, built.guest), built.guest)
		for b.Loop() {
			if _, err := s.Invoke(b.Context(), &sandbox.Call{ID: "1", Payload: []byte(`"echo:1"`)}); err != nil {
				b.Fatal(err)
			}
		}
	})
	for interpreter, of := range map[string]map[string]string{
		"python3": {"app.py": "def handler(event, context):\n    return event\n"},
		"nodejs":  {"app.js": "exports.handler = async (event) => event;"},
	} {
		b.Run(interpreter, func(b *testing.B) {
			fn, file := source(b, interpreter, "app.handler", of)
			s := started(b, newRuntime(b, nil), fn, file)
			for b.Loop() {
				res, err := s.Invoke(b.Context(), &sandbox.Call{ID: "1", Payload: []byte("1")})
				if err != nil || string(res.Payload) != "1" {
					b.Fatalf("%+v, %v", res, err)
				}
			}
		})
	}
}
