package pack_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// folder makes a folder with these files. A name that ends in * is of an executable.
func folder(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		name, runs := strings.CutSuffix(name, "*")
		mode := os.FileMode(0o600)
		if runs {
			mode = 0o700
		}
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), mode)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

const (
	python = "import os\n\ndef lambda_handler(event, context):\n    return 1\n"
	node   = "exports.handler = async (event) => 1;\n"
)

func TestGuesses(t *testing.T) {
	for name, c := range map[string]struct {
		files                      map[string]string
		interpreter, handler, want string // want has the interpreter and the handler, or a part of the error
	}{
		"python":          {map[string]string{"app.py": python, "util.py": "x = 1"}, "", "", "python3 app.lambda_handler"},
		"usual names win": {map[string]string{"old.py": python, "index.js": node}, "", "", "nodejs index.handler"},
		"function":        {map[string]string{"i.mjs": "export async function handler(e) {}"}, "", "", "nodejs i.handler"},
		"list":            {map[string]string{"i.js": "module.exports = { a, handler };"}, "", "", "nodejs i.handler"},
		"bundle":          {map[string]string{"i.mjs": "export {\n  handler\n};"}, "", "", "nodejs i.handler"},
		"webpack": {map[string]string{"index.js": "(()=>{var o={};t.d(o,{handler:()=>r});module.exports=o})()"}, "", "",
			"nodejs index.handler"},
		"old webpack": {map[string]string{"i.js": `r.d(t,"handler",(function(){return n}));module.exports=t`}, "", "",
			"nodejs i.handler"},
		"esbuild": {map[string]string{"i.js": "__export(src_exports, {\n  lambdaHandler: () => lambdaHandler\n});\n" +
			"module.exports = __toCommonJS(src_exports);"}, "", "",
			"nodejs i.lambdaHandler"},
		"TypeScript": {map[string]string{
			"i.js": `Object.defineProperty(exports, "handler", { enumerable: true, get: function () { return a.handler; } });`,
		}, "", "", "nodejs i.handler"},
		"web server": {map[string]string{"index.js": "server.route({ path: '/', handler: () => 'hi' });"}, "", "",
			"needs an executable named bootstrap"},
		"closure":  {map[string]string{"i.js": `exports["handler"] = a;`}, "", "", "nodejs i.handler"},
		"imported": {map[string]string{"a.py": "from src.a import handler  # ours"}, "", "", "python3 a.handler"},
		"plain words win": {map[string]string{"a.py": python, "app.py": "from a import lambda_handler"}, "", "",
			"python3 a.lambda_handler"},
		"main file": {map[string]string{
			"package.json": `{"main": "./dist/run"}`, "dist/run.js": node, "index.js": node, "lib/x.js": node,
		}, "", "", "nodejs dist/run.handler"},
		"main folder": {map[string]string{"package.json": `{"main": "dist/"}`, "dist/index.js": node, "a.js": node}, "", "",
			"nodejs dist/index.handler"},
		"bootstrap":         {map[string]string{"bootstrap*": "#!/bin/sh", "app.py": python}, "", "", " "},
		"python over all":   {map[string]string{"bootstrap*": "", "a.py": python}, "python3", "", "python3 a.lambda_handler"},
		"only the handler":  {map[string]string{"src/a.py": "def run(a, b): pass"}, "", "src/a.run", "python3 src/a.run"},
		"dots":              {map[string]string{"src/a.py": "def run(a, b): 1"}, "python3", "src.a.run", "python3 src.a.run"},
		"only dots":         {map[string]string{"src/a.py": "def run(a, b): 1"}, "", "src.a.run", "python3 src.a.run"},
		"in a folder":       {map[string]string{"src/index.js": node}, "", "src.handler", "nodejs src.handler"},
		"no such file":      {map[string]string{"a.py": python}, "python3", "b.run", "no python3 file b"},
		"other interpreter": {map[string]string{"a.py": python}, "nodejs", "a.run", "no nodejs file a"},
		"no function named": {map[string]string{"a.py": python}, "", "a", "want FILE.FUNCTION"},
		"two":               {map[string]string{"a.py": python, "b.js": node}, "", "", "a.py and b.js both have a handler"},
		"none":              {map[string]string{"a.py": "x = 1"}, "", "", "needs an executable named bootstrap"},
		"deep": {map[string]string{"hello/bootstrap*": "x", "README": ""}, "", "",
			"deploy the directory hello"},
		"one folder around it": {map[string]string{
			"hello/app.py": python, "hello/lib/x.py": "", "__MACOSX/hello/._app.py": "x",
		}, "", "", "python3 app.lambda_handler"},
		"and a handler":   {map[string]string{"hello/a.py": python}, "", "a.run", "python3 a.run"},
		"a package":       {map[string]string{"hello/a.py": python}, "python3", "hello.a.run", "python3 hello.a.run"},
		"own runtime":     {map[string]string{"bootstrap*": "#!/bin/sh"}, "", "function.run", " function.run"},
		"byte order mark": {map[string]string{"a.py": "\ufeffdef handler(e, c): 1"}, "", "", "python3 a.handler"},
		"old line ends":   {map[string]string{"a.py": "import os\rdef handler(e, c): 1\r"}, "", "", "python3 a.handler"},
		"web application": {map[string]string{"main.py": "app = X()\nhandler = Mangum(app)"}, "", "", "python3 main.handler"},
		"SAM": {map[string]string{"app.mjs": "import a from 'a';export const lambdaHandler = (event) => 1;"}, "", "",
			"nodejs app.lambdaHandler"},
	} {
		a, err := pack.Open(folder(t, c.files), c.interpreter, c.handler)
		switch {
		case err != nil:
			if !errors.Is(err, pack.ErrUnclear) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v", name, err)
			}
		case a.Interpreter+" "+a.Handler != c.want || !a.Zip:
			t.Errorf("%s: %q %q, guessed %q", name, a.Interpreter, a.Handler, a.Guessed)
		case (a.Guessed == "") != (c.interpreter != "" && c.handler != ""):
			t.Errorf("%s: it says that it guessed %q", name, a.Guessed)
		}
	}
}

// Who has a project for AWS SAM or the Serverless Framework learns which of its handlers to deploy.
func TestTemplatesNameTheHandler(t *testing.T) {
	const sam = `
Globals: {Function: {Runtime: python3.12, CodeUri: hello/}}
Resources:
  Table: {Type: AWS::DynamoDB::Table, Properties: !Ref Other}
  Hello:
    Type: AWS::Serverless::Function
    Properties:
      Handler: app.run
      Environment: {Variables: {TABLE: !GetAtt Table.Arn}}
`
	run := "def run(event, context): pass"
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"SAM": {map[string]string{"template.yaml": sam, "hello/app.py": run},
			"template.yaml names the handler app.run in the directory hello: deploy that directory with --handler app.run"},
		"SAM before its build": {map[string]string{"template.yml": sam, "hello/app.ts": ""},
			"the handler app.run in the directory hello, whose file is missing: build it first"},
		"Serverless": {map[string]string{"serverless.yml": "functions:\n  a:\n    handler: src/a.run\n", "src/a.py": run},
			"serverless.yml names the handler src/a.run: deploy it with --handler src/a.run"},
		"Serverless with two": {
			map[string]string{"serverless.yaml": "functions: {a: {handler: a.run}, b: {handler: b.run}}", "a.py": run},
			"deploy it with --handler a.run; the handler b.run, whose file is missing: build it first"},
		"no handler": {map[string]string{"serverless.yml": "functions: ${file(x.yml)}", "a.py": run},
			"needs an executable named"},
		"not YAML": {map[string]string{"template.yaml": "\t{", "a.py": run}, "needs an executable named"},
		"empty":    {map[string]string{"template.yaml": "", "a.py": run}, "needs an executable named"},
		"something else": {map[string]string{"template.yaml": "[Resources, functions]", "a.py": run},
			"needs an executable named"},
	} {
		_, err := pack.Open(folder(t, c.files), "", "")
		if !errors.Is(err, pack.ErrUnclear) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A function that has not changed keeps its digest.
func TestTheSameFilesGiveTheSameZip(t *testing.T) {
	files := map[string]string{"app.py": python, "bin/tool*": "#!/bin/sh", "lib/a.py": "", "lib.py": ""}
	first := folder(t, files)
	files[".git/HEAD"], files["lib/__pycache__/a.pyc"], files["env/pyvenv.cfg"] = "x", "x", "x"
	second := folder(t, files)
	if err := os.Chtimes(filepath.Join(second, "app.py"), time.Time{}, time.Unix(1e9, 0)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{first, second} {
		if err := os.Symlink("app.py", filepath.Join(dir, "link.py")); err != nil {
			t.Fatal(err)
		}
	}
	a, err := pack.Open(first, "", "")
	if err != nil {
		t.Fatal(err)
	}
	b, err := pack.Open(second, "", "")
	if err != nil || !bytes.Equal(a.Content, b.Content) {
		t.Fatalf("another zip, %v", err)
	}
	z, err := zip.NewReader(bytes.NewReader(a.Content), int64(len(a.Content)))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range z.File {
		names = append(names, f.Name+" "+f.Mode().String())
	}
	const want = "app.py -rw-r--r--, bin/tool -rwxr-xr-x, lib/a.py -rw-r--r--, lib.py -rw-r--r--, link.py Lrwxrwxrwx"
	if got := strings.Join(names, ", "); got != want {
		t.Errorf("%s", got)
	}
}

func TestFilesAndZips(t *testing.T) {
	dir := folder(t, map[string]string{
		"app.py": python, "script.py": "#!/usr/bin/python3\n" + python, "tool*": "\x7fELF", "app.js": node,
	})
	for name, want := range map[string]string{
		"app.py": "python3 app.lambda_handler", "script.py": " ", "tool": " ", "app.js": "nodejs app.handler",
	} {
		a, err := pack.Open(filepath.Join(dir, name), "", "")
		if err != nil || a.Interpreter+" "+a.Handler != want || a.Zip != (want != " ") {
			t.Errorf("%s: %+v, %v", name, a, err)
		}
	}
	a, err := pack.Open(filepath.Join(dir, "app.py"), "", "")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "app.zip")
	if err := os.WriteFile(file, a.Content, 0o600); err != nil {
		t.Fatal(err)
	}
	b, err := pack.Open(file, "", "")
	if err != nil || b.Handler != a.Handler || !bytes.Equal(a.Content, b.Content) {
		t.Errorf("the zip: %+v, %v", b, err)
	}
	for want, spoil := range map[string]func(h *zip.FileHeader){
		"encrypted: make the zip without a password": func(h *zip.FileHeader) { h.Flags |= 1 },
		"compressed by method 14":                    func(h *zip.FileHeader) { h.Method = 14 },
	} {
		var out bytes.Buffer
		z := zip.NewWriter(&out)
		h := &zip.FileHeader{Name: "app.py"}
		spoil(h)
		if _, err := z.CreateRaw(h); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(z.Close(), os.WriteFile(file, out.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := pack.Open(file, "", ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
	if err := os.WriteFile(file, a.Content[:len(a.Content)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := pack.Open(file, "", ""); !errors.Is(err, zip.ErrFormat) {
		t.Errorf("half a zip: %v", err)
	}
}

func TestNativeCodeTellsItsArchitecture(t *testing.T) {
	elf := func(machine byte) string { return "\x7fELF" + strings.Repeat("\x00", 14) + string([]byte{machine, 0}) }
	const x64, arm, arm64, riscv = 62, 40, 183, 243
	for name, c := range map[string]struct {
		want  string
		files map[string]string
	}{
		"program":     {"amd64", map[string]string{"bootstrap*": elf(x64), "lib/a.so": "\x7fELF", "a.so": elf(arm)}},
		"script":      {"", map[string]string{"bootstrap*": "#!/bin/sh"}},
		"library":     {"riscv64", map[string]string{"app.py": python, "lib/a.so": elf(riscv), "b.so": "text, not code"}},
		"big endian":  {"s390x", map[string]string{"app.py": python, "a.so": "\x7fELF\x02\x02" + elf(0)[6:18] + "\x00\x16"}},
		"two of them": {"arm64", map[string]string{"app.py": python, "a/x.so": elf(arm64), "b/x.so": elf(arm64)}},
		"for each machine": {"", map[string]string{
			"index.js": node, "node_modules/bcrypt/prebuilds/linux-arm/b.node": elf(arm),
			"node_modules/bcrypt/prebuilds/linux-arm64/b.node": elf(arm64),
			"node_modules/bcrypt/prebuilds/linux-x64/b.node":   elf(x64),
		}},
		"a package for each machine": {"", map[string]string{
			"index.js": node, "node_modules/@img/sharp-linux-arm64/lib/s.node": elf(arm64),
			"node_modules/@img/sharp-linux-x64/lib/s.node": elf(x64),
		}},
		"all but one": {"amd64", map[string]string{
			"index.js": node, "node_modules/a/arm64.node": elf(arm64), "node_modules/a/x64.node": elf(x64),
			"node_modules/c/node_modules/b/build/Release/b.node": elf(x64),
		}},
		"for each machine in Python": {"", map[string]string{
			"app.py": python, "_c.cpython-312-aarch64-linux-gnu.so": elf(arm64), "_c.cpython-312-x86_64-linux-gnu.so": elf(x64),
		}},
	} {
		a, err := pack.Open(folder(t, c.files), "", "")
		if err != nil || a.Arch != c.want {
			t.Errorf("%s: want %q: %+v, %v", name, c.want, a, err)
		}
	}
}

func TestSpareLinksAreLeftOut(t *testing.T) {
	const store = "node_modules/.pnpm/node_modules/"
	dir := folder(t, map[string]string{"index.js": node, store + "x.js": ""})
	if err := errors.Join(os.Symlink("../../../..", filepath.Join(dir, store, "my-function")),
		os.Symlink("x.js", filepath.Join(dir, store, "y.js"))); err != nil {
		t.Fatal(err)
	}
	a, err := pack.Open(dir, "", "")
	if err != nil {
		t.Fatal(err)
	}
	z, err := zip.NewReader(bytes.NewReader(a.Content), int64(len(a.Content)))
	if err != nil || len(z.File) != 3 {
		t.Errorf("want 3 files: %+v, %v", z, err)
	}
}

func TestBadFolders(t *testing.T) {
	out := folder(t, map[string]string{"app.py": python})
	if err := os.Symlink("../../etc", filepath.Join(out, "link")); err != nil {
		t.Fatal(err)
	}
	wide := folder(t, map[string]string{"app.py": "\xff\xfed\x00e\x00f\x00"})
	for dir, want := range map[string]string{
		wide: "UTF-16", out: "outside the directory", t.TempDir(): "no files", filepath.Join(out, "none"): "read artifact",
	} {
		if _, err := pack.Open(dir, "", ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}

func TestNamesOfRuntimes(t *testing.T) {
	for name, want := range map[string]string{
		"python3": "python3", "python3.12": "python3", "nodejs22.x": "nodejs", "provided.al2023": "",
	} {
		if got, ok := pack.ParseRuntime(name); !ok || got != want {
			t.Errorf("%s: %q, %v", name, got, ok)
		}
	}
	for _, name := range []string{"process", "wasm", "python2.7", "java21"} {
		if _, ok := pack.ParseRuntime(name); ok {
			t.Errorf("%s is known", name)
		}
	}
}
