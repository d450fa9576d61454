package install

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// npmOutput is what npm installs on every system, apart from the programs in .bin.
const npmOutput = `test "$1" = --version && exec echo 10.3.0
	mkdir -p node_modules/.bin node_modules/@s/a/node_modules/.bin node_modules/@s/a/node_modules/b node_modules/a-b
	cd node_modules
	echo '#!/usr/bin/env node' | tee @s/a/cli.js @s/a/node_modules/b/b.js >a-b/index.js
	chmod +x @s/a/cli.js @s/a/node_modules/b/b.js a-b/index.js
	echo '{"packages": {"node_modules/@s/a": {"bin": {"a": "./cli.js", "missing": "no.js"}},
		"node_modules/@s/a/node_modules/b": {"bin": {"b": "b.js"}}, "node_modules/a-b": {}}}' >.package-lock.json
`

func TestLayerIsTheSameOnEverySystem(t *testing.T) {
	const want = "30206f96de4c8e0327e39b1387b20b58d71b151ba8e69338f04f3f535d032e7e"
	const links = `ln -s ../@s/a/cli.js .bin/a; ln -s ../b/b.js @s/a/node_modules/.bin/b`
	for host, programs := range map[string]string{
		linux: links, darwin: links, windows: `touch .bin/a .bin/a.cmd .bin/a.ps1 @s/a/node_modules/.bin/b.cmd`,
	} {
		p, _ := fakeNPM(t, npmOutput+programs)
		p.host = host
		l, err := p.Install(t.Context(), localNode, Cache(t.TempDir()), io.Discard)
		must(t, err)
		if got := fmt.Sprintf("%x", sha256.Sum256(l.Content)); got != want {
			t.Errorf("%s: the digest is %s, want %s; packed %v", host, got, want, pack.NamesIn(l.Content))
		}
	}
}

func TestNPMOfOtherSystemsMustKnowLibc(t *testing.T) {
	for version, want := range map[string]string{
		"10.2.5": "needs npm 10.3", "11.0.0": "--os=linux --libc=glibc --cpu=" + archNames[runtime.GOARCH].npm,
	} {
		p, _ := fakeNPM(t, `test "$1" = --version && exec echo `+version+`; echo "$@"; exit 1`)
		p.host = darwin
		if _, err := p.Install(t.Context(), localNode, Cache(t.TempDir()), io.Discard); !strings.Contains(fmt.Sprint(err),
			want) {
			t.Errorf("npm %s: got %v, want %s", version, err, want)
		}
	}
}

func TestScriptsNeedLinux(t *testing.T) {
	for _, host := range []string{linux, darwin, windows} {
		for _, scripts := range []bool{false, true} {
			target := Target{Interpreter: pack.Python, Arch: "amd64", Version: "3.12", Scripts: scripts}
			if _, err := target.resolve(host, nil); (err != nil) != (scripts && host != linux) {
				t.Errorf("%s, scripts %v: %v", host, scripts, err)
			}
		}
	}
}

func TestPipEvaluatesMarkersForTheTarget(t *testing.T) {
	needtest.Programs(t, "pip")
	// This makes Python claim to run on another system.
	t.Setenv("PYTHONPATH", write(t, t.TempDir(), files{"sitecustomize.py": "import platform\n" +
		"platform.system = lambda: 'FreeBSD'\nplatform.machine = lambda: 'arm64'"}))
	dir := write(t, t.TempDir(), files{requirements: "--no-index\n-f .\ntop\nmissing; platform_system != 'Linux'"})
	for name, needs := range map[string]string{
		"top": "Requires-Dist: needed; platform_system == 'Linux' and platform_machine == 'aarch64'", "needed": "",
	} {
		progtest.Wheel(t, filepath.Join(dir, name+"-1-py3-none-any.whl"), files{
			name + ".py": "", "INFO/METADATA": "Metadata-Version: 2.1\nName: " + name + "\nVersion: 1\n" + needs,
		})
	}
	target := Target{Interpreter: pack.Python, Arch: "arm64", Version: "3.11"}
	l, err := Find(dir).Install(t.Context(), target, Cache(t.TempDir()), io.Discard)
	must(t, err)
	if names := pack.NamesIn(l.Content); !names["needed.py"] {
		t.Errorf("installed %v", names)
	}
}

func TestPythonOfWindows(t *testing.T) {
	needtest.Programs(t, "python3")
	installed := write(t, t.TempDir(), files{
		"bin/serve.exe": "MZ", "bin/old": "#!\"C:\\Program Files\\python.exe\"\r\nprint('old')",
		"a.py": "class App:\n  def run(): print('served')", "a-1.dist-info/RECORD": "",
		"a-1.dist-info/entry_points.txt": "[console_scripts]\r\nserve = a:App.run [extra]\r\n[plugins]\r\nother = a:App",
	})
	bin := write(t, t.TempDir(), files{"pip": "", "pip3": "", "pip3.12": "", "py": `#!/bin/sh
		case $* in
		"-3.12 -m pip --version") printf 'pip 25 (python 3.12)\r\n' ;;
		"-3.12 -m pip debug")
			printf 'pip version: pip 25 from C:\\lib\\pip (python 3.12)\r\nsys.executable: %s\r\nx' "$0" ;;
		*'guard.py C:\lib x86_64 install '*)
			until test "$1" = --target; do shift; done
			mkdir -p "$2" && cp -r '` + installed + `/.' "$2" ;;
		*) exit 1 ;;
		esac`})
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	p := Find(write(t, t.TempDir(), files{requirements: "a"}))
	p.host = windows
	target := Target{Interpreter: pack.Python, Arch: "amd64", Version: "3.12"}
	l, err := p.Install(t.Context(), target, Cache(t.TempDir()), io.Discard)
	must(t, err)
	if names := pack.NamesIn(l.Content); names["serve.exe"] || names["other"] {
		t.Errorf("installed %v", names)
	}
	z, err := zip.NewReader(bytes.NewReader(l.Content), int64(len(l.Content)))
	must(t, err)
	for program, want := range map[string]string{"serve": "served\n", "old": "old\n"} {
		text, err := fs.ReadFile(z, "python/bin/"+program)
		must(t, err)
		cmd := exec.CommandContext(t.Context(), filepath.Join(write(t, t.TempDir(), files{program: string(text)}), program))
		cmd.Env = append(cmd.Environ(), "PYTHONPATH="+installed)
		if out, err := cmd.CombinedOutput(); string(out) != want {
			t.Errorf("%s: %s%v", program, out, err)
		}
	}
}

func TestRequirementsWithPathsOfWindows(t *testing.T) {
	for location, want := range map[string]string{
		`C:\w\a.whl`: "C:/w/a.whl", "file:///C:/w/a.whl": "C:/w/a.whl", `lib\shared`: "lib/shared",
	} {
		if got, ok := localPath(windows, location); got != want || !ok {
			t.Errorf("%s: got %s, %v; want %s", location, got, ok, want)
		}
	}
}
