//go:build unix

package compile

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

type files = map[string]string

func write(t *testing.T, dir string, all files) string {
	t.Helper()
	for name, content := range all {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func project(t *testing.T, all files) Request {
	return Request{
		Dir: write(t, t.TempDir(), all), Cache: t.TempDir(), Progress: io.Discard,
		Arch: func() (string, error) { return runtime.GOARCH, nil },
	}
}

// run returns the result, and whether anything was built for it.
func run(t *testing.T, r Request) (out *Result, built bool) {
	t.Helper()
	var progress strings.Builder
	r.Progress = &progress
	out, err := Run(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	out.Close()
	return out, strings.Contains(progress.String(), "building")
}

// packed returns the base names in the package of a result, and its warnings.
func packed(t *testing.T, out *Result) (names, warnings string) {
	t.Helper()
	art, err := pack.Layer(out.Path, out.Omit...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(slices.Sorted(maps.Keys(pack.NamesIn(art.Content))), " "), strings.Join(art.Warnings, "\n")
}

func TestChoose(t *testing.T) {
	const handler, script = "export const handler = 1", `{"scripts": {"build": "tsc"}}`
	for _, c := range []struct {
		files         files
		handler, want string
	}{
		{files{"app.ts": handler}, "", "esbuild app.ts.handler"},
		{files{"src/index.mts": "export { run as lambdaHandler }"}, "", "esbuild src/index.mts.lambdaHandler"},
		{files{"index.ts": "export default app", "src/app.ts": handler}, "", "esbuild src/app.ts.handler"},
		{files{"a/b.ts": "", "package.json": script}, "a/b.run", "esbuild a/b.ts.run"},
		{files{"a/b.ts": ""}, "a/b.mjs", "esbuild a/b.ts"}, // as a version stores it
		{files{"wrangler.toml": "\ufeffmain = 'w.ts'\r\n", "w.ts": "", "package.json": script}, "", "esbuild w.ts"},
		{files{"wrangler.json": `{` + "\n" + `"main": "w.js"}`, "w.js": "", "package.json": script}, "", "npm run build"},
		{files{"app.ts": handler, "package.json": "\ufeff" + script}, "", "npm run build"},
		{files{"go.mod": "", "main.go": "package main", "package.json": script}, "", "go build"},
		{files{"go.mod": "", "cmd/a/a.go": "package main"}, "", "go build"},
		{files{"go.mod": "", "a.go": "package a", "gen.go": "//go:build ignore\n\npackage main"}, "", ""},
		{files{"a.ts": "", "package.json": `{"scripts": {"start": "tsx --env-file=.env ./a.ts"}}`}, "", "esbuild a.ts"},
		{files{"app.ts": "export default plugin", "package.json": `{"scripts": {"start": "fastify start"}}`}, "", ""},
		{files{"types.ts": "export type A = 1"}, "", ""},
		{files{"a/b.ts": ""}, "../a/b.run", ""},
	} {
		got, r := "", project(t, c.files)
		r.Handler = c.handler
		if m := choose(&r); m != nil {
			got = m.String()
			if b, ok := m.(*bundle); ok {
				got += " " + b.entry + b.export
			}
		}
		if got != c.want {
			t.Errorf("%v, %q: %q, want %q", c.files, c.handler, got, c.want)
		}
	}
}

func TestOnlyChangesBuildAgain(t *testing.T) {
	r := project(t, files{"src.txt": "1", ".gitignore": "dist\r\n", "old.txt": ""})
	r.Command, r.Output = `mkdir dist; cp *.txt dist; echo "$BUILD_FLAVOR" >dist/flavor`, "dist"
	for _, step := range []struct {
		name   string
		change func()
		builds bool
	}{
		{"the first time", func() {}, true},
		{"the same content", func() { write(t, r.Dir, files{"src.txt": "1"}) }, false},
		{"a local build", func() { write(t, r.Dir, files{"dist/a": "", "node_modules/a": "", ".next/a": ""}) }, false},
		{"another variable", func() { t.Setenv("UNRELATED", "1") }, false},
		{"a variable that it names", func() { t.Setenv("BUILD_FLAVOR", "1") }, true},
		{"a source", func() { write(t, r.Dir, files{"src.txt": "2"}) }, true},
		{"a removed source", func() { _ = os.Remove(filepath.Join(r.Dir, "old.txt")) }, true},
	} {
		step.change()
		if _, built := run(t, r); built != step.builds {
			t.Errorf("%s: built: %v", step.name, built)
		}
	}
	out, _ := run(t, r)
	if names, _ := packed(t, out); names != "flavor src.txt" || exists(r.Dir, "dist", "flavor") {
		t.Errorf("the package has %s; want no stale files, and no output in the project", names)
	}
}

func TestACopyKeepsInstalledPackagesAndSourcesWithAnOutputsName(t *testing.T) {
	r := project(t, files{"members/lib/package.json": "{}", "src/lib/a": "1", ".gitignore": "lib"})
	r.Command = "cat src/lib/a && mkdir dist dist/node_modules && touch dist/package.json && " +
		"mkdir -p members/lib/node_modules && echo built >>members/lib/node_modules/log"
	run(t, r)
	write(t, r.Dir, files{"src/lib/a": "2"})
	out, _ := run(t, r)
	if log, err := os.ReadFile(filepath.Join(out.Path, "members/lib/node_modules/log")); string(log) != "built\nbuilt\n" {
		t.Errorf("the member's node_modules has %q: %v", log, err)
	}
}

func TestExclusionsCoverTheOutput(t *testing.T) {
	t.Setenv("RUBATO_TOKEN", "hunter2")
	r := project(t, files{"secret.txt": "hunter2", "app.txt": "", pack.IgnoreFile: "secret.txt\n*.map\n/dist/stats\n"})
	r.Command = "mkdir -p dist node_modules/a; cat *.txt >dist/all; env >>dist/all; echo A=b >dist/.env; " +
		"touch dist/a.map dist/stats node_modules/a/b"
	for output, want := range map[string]string{"dist": ".env all", "": ".env all app.txt dist"} {
		r.Output = output
		out, _ := run(t, r)
		if names, warnings := packed(t, out); names != want || !strings.Contains(warnings, "may hold secrets") {
			t.Errorf("output %q: the package has %s, want %s; warnings: %s", output, names, want, warnings)
		}
		all, err := os.ReadFile(filepath.Join(out.Project, "dist/all"))
		if err != nil || strings.Contains(string(all), "hunter2") {
			t.Errorf("the build has seen an excluded file or the token: %v", err)
		}
	}
}

func TestErrors(t *testing.T) {
	for _, c := range []struct{ command, output, link, want string }{
		{"", "", "", "nothing to build"},
		{"echo $PWD/a.c: broken; exit 3", "", "", "exit status 3:\n  DIR/a.c: broken"},
		{"true", "dist", "", "the build has made no dist"},
		{"true", "../dist", "", "want a relative path in the project"},
		{"true", "", "../outside", "outside the project"},
	} {
		r := project(t, files{"a.c": ""})
		if r.Command, r.Output = c.command, c.output; c.link != "" {
			_ = os.Symlink(c.link, filepath.Join(r.Dir, "link"))
		}
		for range 2 { // a failure is not cached
			_, err := Run(t.Context(), r)
			want := strings.ReplaceAll(c.want, "DIR", realPath(r.Dir))
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v", c, err)
			}
		}
	}
}

func TestAnInterruptedBuildLeavesNothing(t *testing.T) {
	signals := t.TempDir()
	r := project(t, files{"a": ""})
	r.Command = "mkdir dist || exit; cd " + signals + "; [ -e started ] || { touch started; sleep 600; }"
	ctx, interrupt := context.WithCancel(t.Context())
	var first sync.WaitGroup
	first.Go(func() {
		if _, err := Run(ctx, r); err == nil || !strings.Contains(err.Error(), "canceled") {
			t.Errorf("the interrupted build: %v", err)
		}
	})
	polltest.Until(t, "the first build", func() bool { return exists(signals, "started") })
	interrupt()
	if _, built := run(t, r); !built {
		t.Error("the second build has used the first one's output")
	}
	first.Wait()
}

func TestConcurrentBuildsRunOnce(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	r := project(t, files{"a": ""})
	r.Command = "echo built >>" + log
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			if out, err := Run(t.Context(), r); err != nil {
				t.Error(err)
			} else {
				out.Close()
			}
		})
	}
	all.Wait()
	if text, _ := os.ReadFile(log); string(text) != "built\n" {
		t.Errorf("the log has %q", text)
	}
	if evict(r.Cache, time.Now().Add(maxIdle/2)); len(must(os.ReadDir(r.Cache))) == 0 {
		t.Error("a workspace was evicted early")
	}
	if evict(r.Cache, time.Now().Add(maxIdle+time.Hour)); len(must(os.ReadDir(r.Cache))) != 0 {
		t.Error("an idle workspace remains")
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestHowAnOutputStarts(t *testing.T) {
	const listens = "require('http').createServer().listen(1)"
	for _, c := range []struct {
		node           nodePackage
		built          files
		handler, named string
		want           Start
	}{
		{built: files{"dist/index.js": listens}, want: Start{Command: "node dist/index.js"}},
		{built: files{"dist/index.js": "", "dist/index.html": ""}},
		{built: files{"dist/app.js": "exports.handler = 1"}, want: Start{Handler: "dist/app.handler"}},
		{built: files{"dist/app.mjs": "export default app"}, want: Start{Handler: "dist/app.mjs", Web: true}},
		{built: files{"dist/a.js": ""}, handler: "src/a.run", named: "dist/a.run"},
		{built: files{"dist/index.js": listens, "Procfile": ""}},
		{built: files{".output/server/index.mjs": ""}, want: Start{Command: "node server/index.mjs"}},
		{node: nodePackage{Scripts: files{"start": "node dist"}}, built: files{"dist/index.js": listens}},
		{node: nodePackage{Scripts: files{"start": "nest", "start:prod": "node a"}}, want: Start{Command: "node a"}},
		{
			node:  nodePackage{DevDependencies: files{"@sveltejs/kit": "2"}},
			built: files{"build/index.js": "export { handler }"}, want: Start{Command: "node build/index.js"},
		},
	} {
		var out Result
		w := &workspace{Request: &Request{Handler: c.handler}, project: write(t, t.TempDir(), c.built)}
		if (&script{node: c.node}).describeProject(w, &out); out.Start != c.want || out.Handler != c.named {
			t.Errorf("%v: %+v and %q, want %+v and %q", c.built, out.Start, out.Handler, c.want, c.named)
		}
	}
}

func TestABundledModuleRuns(t *testing.T) {
	needtest.Programs(t, "node")
	out, _ := run(t, project(t, files{
		"app.mts": `import legacy from "./legacy.cjs"; export const handler = (): string => legacy;
			console.log(await handler());`,
		"legacy.cjs": `module.exports = require("path").basename(__filename);`,
	}))
	got, err := exec.CommandContext(t.Context(), "node", filepath.Join(out.Path, "app.mjs")).CombinedOutput()
	if string(got) != "app.mjs\n" || out.Start.Handler != "app.handler" {
		t.Errorf("%+v prints %s: %v", out.Start, got, err)
	}
}

func TestGoWithALocalModule(t *testing.T) {
	r := project(t, files{
		"lib/go.mod": "module lib\n", "lib/lib.go": "package lib\nconst Text = `hello`\n",
		"app/go.mod":           "module app\nrequire lib v0.0.0\nreplace lib => ../lib // a comment\n",
		"app/cmd/web/main.go":  "package main\nimport \"lib\"\nfunc main() { print(lib.Text) }\n",
		"app/templates/a.html": "",
	})
	r.Dir = filepath.Join(r.Dir, "app")
	out, _ := run(t, r)
	if names, _ := packed(t, out); names != "a.html bootstrap templates" || out.Start.Command != "./bootstrap" {
		t.Errorf("the package has %s, and starts with %+v", names, out.Start)
	}
	if runtime.GOOS != "linux" {
		return
	}
	got, err := exec.CommandContext(t.Context(), filepath.Join(out.Path, "bootstrap")).CombinedOutput()
	if string(got) != "hello" {
		t.Errorf("it prints %s: %v", got, err)
	}
}

func TestAPathOutsideTheProjectIsNamed(t *testing.T) {
	dir, settings := t.TempDir(), `{"compilerOptions": {"paths": {"@libs/*": ["../libs/*"]}}}`
	if err := os.WriteFile(filepath.Join(dir, "tsconfig.json"), []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	for message, named := range map[string]bool{`Could not resolve "@libs/tax"`: true, `Expected ";"`: false} {
		if err := explainOutside(dir, errors.New(message)); strings.Contains(err.Error(), "../libs/*") != named {
			t.Error(err)
		}
	}
}
