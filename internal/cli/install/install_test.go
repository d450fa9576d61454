package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

type files = map[string]string

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, dir string, content files) string {
	t.Helper()
	for name, text := range content {
		file := filepath.Join(dir, name)
		must(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o755)))
	}
	return dir
}

// plan returns the job for a project with one language.
func plan(t testing.TB, content files) (*job, error) {
	t.Helper()
	p := Find(write(t, t.TempDir(), content))
	interpreter, err := p.Interpreter("")
	must(t, err)
	return p.job(interpreter)
}

func TestResolve(t *testing.T) {
	on := func(arch, python string) api.Platform {
		return api.Platform{Arch: arch, Interpreters: map[string]string{pack.Python: python, pack.Node: ""}}
	}
	same := []api.Platform{on("amd64", "3.12"), on("amd64", "3.12"), {Arch: "arm64"}}
	mixed := []api.Platform{on("amd64", "3.11"), on("amd64", "3.12"), on("arm64", "3.13")}
	old := []api.Platform{on("amd64", "3.12"), on("amd64", "")}
	for _, c := range []struct {
		given Target
		nodes []api.Platform
		want  string
	}{
		{Target{}, same, "python3 3.12 on amd64, mixed false"},
		{Target{}, mixed, "architecture (amd64, arm64): select one with --arch"},
		{Target{Arch: "arm64"}, mixed, "python3 3.13 on arm64, mixed false"},
		{Target{Arch: "amd64"}, mixed, "python3 (3.11, 3.12): select one with --interpreter-version"},
		{Target{Arch: "amd64", Version: "3.11"}, mixed, "python3 3.11 on amd64, mixed true"},
		{Target{Version: "3.9"}, same, "the nodes have python3 3.12"},
		{Target{Version: "3.12.1"}, same, "want a version such as 3.12"},
		{Target{}, old, "no suitable node reports its version of python3"},
		{Target{Version: "3.9"}, old, "python3 3.9 on amd64, mixed true"},
		{Target{}, nil, "set it with --arch\nno suitable node reports its version"},
		{Target{Arch: "arm64", Version: "3.9"}, nil, "python3 3.9 on arm64, mixed false"},
		{Target{Arch: "mips", Version: "3.9"}, nil, "want amd64 or arm64"},
		{Target{Interpreter: pack.Node}, old, "nodejs on amd64, mixed false"},
		{Target{Interpreter: pack.Node, Scripts: true}, old, "set it with --interpreter-version"},
	} {
		target := c.given
		if target.Interpreter == "" {
			target.Interpreter = pack.Python
		}
		isMixed, err := target.Resolve(c.nodes)
		got := fmt.Sprintf("%v, mixed %v", target, isMixed)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%#v: got %q, want %q", c.given, got, c.want)
		}
	}
}

func TestDependenciesAreClassified(t *testing.T) {
	pip := func(text string) files { return files{requirements: text, "a.whl": "", "a.tar.gz": ""} }
	npm := func(from string) files {
		return files{packageJSON: `{"dependencies": {"a": "` + from + `"}}`, "v/a.tgz": ""}
	}
	const plain, empty, scripts, directory = "plain", "empty", "scripts", "is a local directory"
	for _, c := range []struct {
		files files
		want  string
	}{
		{pip("flask[async]>=3 ; python_version < '4' \\\n  --hash=sha256:00 # via ./x\n"), plain},
		{pip("# nothing\n--index-url https://example.org/simple\n"), empty},
		{pip("a.whl\na @ https://example.org/a.whl#sha256=00\na[b] @ file:a.whl ; os_name == 'posix'"), plain},
		{pip("a.tar.gz"), scripts},
		{pip("a @ git+https://example.org/a.git@v1#egg=a"), scripts},
		{pip("a@https://example.org/a.zip"), scripts},
		{pip("--pre --no-binary=:all:\na"), scripts},
		{pip("--only-binary :none:\na"), scripts},
		{pip("-e ."), directory},
		{pip(".[test]"), directory},
		{pip("lib/shared"), directory},
		{pip("-r requirements.txt"), "includes itself"},
		{pip("-r https://example.org/r.txt"), "copy that file"},
		{pip("missing.whl"), "no such file"},
		{pip("a\x00b\x00"), "save it as UTF-8"},
		{files{requirements: "-rsub/a.txt", "sub/a.txt": "--requirement=b.txt", "sub/b.txt": "./x"}, directory},
		{files{pyproject: "[project]\ndependencies = ['a>1']"}, plain},
		{files{pyproject: "[project]\ndependencies = ['a @ git+https://example.org/a']"}, scripts},
		{files{pyproject: "[tool.ruff]"}, empty},
		{files{pyproject: "[project"}, "pyproject.toml: toml: line 1"},
		{files{pyproject: "[project]\ndynamic = ['dependencies']"}, "list them in requirements.txt"},
		{files{pyproject: "[tool.poetry.dependencies]\na = '1'"}, "Poetry"},
		{files{pyproject: "[tool.uv.sources]\na = {index = 'b'}"}, "uv lock"},
		{files{pyproject: "", uvLock: "[[package]]\nname = 'a'\nsource = {editable = '.'}"}, plain},
		{files{pyproject: "", uvLock: "[[package]]\nname = 'a'\nsource = {editable = 'a'}"}, directory},
		{npm("~1.2.0"), plain},
		{npm("npm:@b/c@1"), plain},
		{npm("https://example.org/a.tgz"), plain},
		{npm("file:v/a.tgz"), plain},
		{npm("v/a.tgz"), plain},
		{npm("user/repo#v1"), scripts},
		{npm("../a"), directory},
		{files{packageJSON: "\ufeff" + `{"devDependencies": {"a": "1"}}`}, empty},
		{npm("workspace:*"), "no workspace lists"},
		{files{packageJSON: `{`}, "package.json: unexpected end"},
		{files{
			packageJSON:         `{"dependencies": {"a": "1"}}`,
			"package-lock.json": `{"packages": {"node_modules/b": {"resolved": "git+ssh://example.org/b"}}}`,
		}, scripts},
	} {
		got := plain
		switch j, err := plan(t, c.files); {
		case err != nil:
			got = err.Error()
		case j.empty:
			got = empty
		case j.needsScripts != "":
			got = scripts
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.files, got, c.want)
		}
	}
}

func TestKeyHasWhatDeterminesTheResult(t *testing.T) {
	key := func(content files) string {
		j, err := plan(t, content)
		must(t, err)
		return string(j.inputs.Sum(nil))
	}
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("a\r\nb\r\n")
	must(t, err)
	for _, c := range []struct {
		a, b files
		same bool
	}{
		{files{requirements: "a\nb\n"}, files{requirements: utf16, "app.py": "x"}, true},
		{files{requirements: "-c c.txt", "c.txt": "a==1"}, files{requirements: "-c c.txt", "c.txt": "a==2"}, false},
		{files{requirements: "a.whl", "a.whl": "1"}, files{requirements: "a.whl", "a.whl": "2"}, false},
		{files{requirements: "-f w", "w/a-1.whl": ""}, files{requirements: "-f w", "w/a-2.whl": ""}, false},
		{files{packageJSON: `{}`}, files{packageJSON: `{"scripts": {"start": "node ."}}`}, true},
		{files{packageJSON: `{}`, "package-lock.json": `{}`}, files{packageJSON: `{}`, "package-lock.json": `{"a": 1}`}, false},
	} {
		if same := key(c.a) == key(c.b); same != c.same {
			t.Errorf("%q and %q: same key is %v", c.a, c.b, same)
		}
	}
}

func TestKeyHasTheEnvironment(t *testing.T) {
	p := Find(write(t, t.TempDir(), files{
		requirements: "a==${PINNED}", packageJSON: "{}", ".npmrc": "registry=${MIRROR}", "c.txt": "b==${CONSTRAINED}",
	}))
	t.Setenv("PIP_CONSTRAINT", "c.txt")
	key := func(interpreter string) string {
		j, err := p.job(interpreter)
		must(t, err)
		p.addSettings(j, interpreter)
		return string(j.inputs.Sum(nil))
	}
	for variable, affected := range map[string]string{
		"PINNED": pack.Python, "CONSTRAINED": pack.Python, "PIP_INDEX_URL": pack.Python, "UV_INDEX": pack.Python,
		"MIRROR": pack.Node, "npm_config_registry": pack.Node, "BUILD_NUMBER": "",
	} {
		before := map[string]string{pack.Python: key(pack.Python), pack.Node: key(pack.Node)}
		t.Setenv(variable, "changed")
		for interpreter, old := range before {
			if changed := key(interpreter) != old; changed != (interpreter == affected) {
				t.Errorf("%s changes the key for %s: %v", variable, interpreter, changed)
			}
		}
	}
}

func FuzzRequirements(f *testing.F) {
	f.Add("a[b]==1 ; c \\\n --hash=x # y\n-f w --no-binary 'a'\na @ file:a.whl#x\n-r a")
	p := &Project{dir: f.TempDir()}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.ContainsAny(text, "/$%") || strings.Contains(text, "..") {
			return // it would read files outside the directory
		}
		j := newJob(requirements)
		err := scanner{j, p}.text(p.path(requirements), text+"\n\ngit+https://example.org/a", 0)
		if err == nil && j.needsScripts == "" {
			t.Error("the text hides a later line")
		}
	})
}

// fakeNPM puts a script into PATH as npm, and returns a project for it. The script's directory is $bin.
func fakeNPM(t *testing.T, script string) (p *Project, bin string) {
	t.Helper()
	bin = write(t, t.TempDir(), files{"npm": "#!/bin/sh\nbin=${0%/*}\n" + script, "node": "#!/bin/sh\necho v22.1.0"})
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return Find(write(t, t.TempDir(), files{packageJSON: `{"dependencies": {"a": "1"}}`})), bin
}

var localNode = Target{Interpreter: pack.Node, Arch: runtime.GOARCH}

func entries(t *testing.T, c Cache) (names []string) {
	t.Helper()
	all, err := os.ReadDir(string(c))
	must(t, err)
	for _, e := range all {
		names = append(names, e.Name())
	}
	return names
}

func TestConcurrentInstallsShareOneEntry(t *testing.T) {
	t.Setenv("RUBATO_TOKEN", "secret")
	p, _ := fakeNPM(t, `test -z "$RUBATO_TOKEN" && mkdir node_modules && echo 1 >node_modules/a.js`)
	cache := Cache(t.TempDir())
	install := func(progress io.Writer) {
		if l, err := p.Install(t.Context(), localNode, cache, progress); err != nil || !pack.NamesIn(l.Content)["a.js"] {
			t.Errorf("no layer: %v", err)
		}
	}
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() { install(io.Discard) })
	}
	all.Wait()
	var progress strings.Builder
	names := entries(t, cache)
	if install(&progress); len(names) != 1 || progress.Len() > 0 {
		t.Fatalf("the cache has %v; then: %s", names, &progress)
	}
	file := filepath.Join(string(cache), names[0])
	info, err := os.Stat(file)
	must(t, errors.Join(err, os.Truncate(file, info.Size()-1)))
	if install(&progress); progress.Len() == 0 {
		t.Error("a damaged entry was used")
	}
}

func TestFailedInstallLeavesNothing(t *testing.T) {
	p, bin := fakeNPM(t, `mkdir node_modules; test -p "$bin/runs" || { echo no such package; exit 1; }
		echo >"$bin/runs"; exec sleep 600`)
	cache := Cache(t.TempDir())
	if _, err := p.Install(t.Context(), localNode, cache, io.Discard); !strings.Contains(fmt.Sprint(err), "no such") {
		t.Errorf("a failure: %v", err)
	}
	must(t, syscall.Mkfifo(filepath.Join(bin, "runs"), 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = os.ReadFile(filepath.Join(bin, "runs"))
		cancel()
	}()
	if _, err := p.Install(ctx, localNode, cache, io.Discard); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupt: %v", err)
	}
	if names := entries(t, cache); len(names) > 0 {
		t.Errorf("the cache has %v", names)
	}
}

func TestScriptsRunOnlyOnRequestAndForThisMachine(t *testing.T) {
	p, bin := fakeNPM(t, `echo >"$bin/ran"`)
	other := Target{Interpreter: pack.Node, Arch: runtime.GOARCH, Version: "20", Scripts: true}
	if _, err := p.Install(t.Context(), other, Cache(t.TempDir()), io.Discard); !strings.Contains(fmt.Sprint(err),
		"would build for this machine (nodejs 22 on ") {
		t.Errorf("another version: %v", err)
	}
	write(t, p.dir, files{packageJSON: `{"dependencies": {"a": "github:b/a"}}`})
	if _, err := p.Install(t.Context(), localNode, Cache(t.TempDir()), io.Discard); !strings.Contains(fmt.Sprint(err),
		"allow that with --install-scripts") {
		t.Errorf("a Git repository: %v", err)
	}
	if _, err := os.Stat(filepath.Join(bin, "ran")); err == nil {
		t.Error("npm has run")
	}
}

func TestEviction(t *testing.T) {
	cache := Cache(write(t, t.TempDir(), files{"new": "12", "older": "12", "too-much": "12", "tmp1/a": "", "tmp2/a": ""}))
	now := time.Now()
	for name, age := range map[string]time.Duration{"older": time.Hour, "too-much": 2 * time.Hour, "tmp2": 2 * maxWorkAge} {
		must(t, os.Chtimes(filepath.Join(string(cache), name), now, now.Add(-age)))
	}
	if cache.evict(now, 5); !slices.Equal(entries(t, cache), []string{"new", "older", "tmp1"}) {
		t.Errorf("by size: %v", entries(t, cache))
	}
	if cache.evict(now.Add(maxCacheAge-time.Minute), 5); !slices.Equal(entries(t, cache), []string{"new"}) {
		t.Errorf("by age: %v", entries(t, cache))
	}
}

func TestCredentialsAreNotPacked(t *testing.T) {
	dir := write(t, t.TempDir(), files{
		requirements: "a", "app.py": "def handler(e, c): pass", "conf/pip.conf": "index-url = https://me:pw@example.org",
		".npmrc": "//example.org/:_authToken=abc", "web/.npmrc": "//example.org/:_authToken=${TOKEN}",
	})
	a, err := pack.Open(dir, "", "")
	must(t, err)
	if len(a.Warnings) != 1 || !strings.Contains(a.Warnings[0], ": .npmrc, conf/pip.conf. ") {
		t.Errorf("without --install: %q", a.Warnings)
	}
	must(t, os.Symlink(t.TempDir(), filepath.Join(dir, ".venv")))
	a, err = pack.Open(dir, "", "", Find(dir).Omit()...)
	must(t, err)
	if names := pack.NamesIn(a.Content); len(names) != 2 {
		t.Errorf("packed %v", names)
	}
}
