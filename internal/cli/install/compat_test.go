//go:build compat

package install

import (
	"archive/zip"
	"bytes"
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

// installed installs a project with an empty cache, and checks that it leaves the project as it is.
func installed(t *testing.T, dir string, target Target) ([]byte, error) {
	t.Helper()
	before, err := fs.Glob(os.DirFS(dir), "*")
	must(t, err)
	l, err := Find(dir).Install(t.Context(), target, Cache(t.TempDir()), io.Discard)
	if after, _ := fs.Glob(os.DirFS(dir), "*"); len(after) != len(before) {
		t.Errorf("the project had %v, and has %v", before, after)
	}
	if err != nil {
		return nil, err
	}
	return l.Content, nil
}

func fileIn(t *testing.T, layer []byte, name string) string {
	t.Helper()
	z, err := zip.NewReader(bytes.NewReader(layer), int64(len(layer)))
	must(t, err)
	text, _ := fs.ReadFile(z, name)
	return string(text)
}

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestCompatPythonTools(t *testing.T) {
	needtest.Programs(t, "micromamba", "python3", "pip")
	tools := progtest.Generated(t, "uv", `micromamba create -qy -p "$PWD/env" -c conda-forge uv=0.12.21`)
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(tools, "env/bin"))
	local := Target{Interpreter: pack.Python, Arch: runtime.GOARCH, Scripts: true}
	local.Version = shell(t, ".", `python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])'`)
	for _, source := range []string{"native.tar.gz", "native"} {
		checkIndirectSource(t, t.TempDir(), source)
		checkIndirectSource(t, write(t, t.TempDir(), files{"uv.toml": ""}), source)
	}
	const uv = "[project]\nname = 'app'\nversion = '1'\nrequires-python = '>=3.9'\ndependencies = ['greet']\n" +
		"[dependency-groups]\ndev = ['lint']\n[tool.uv]\nno-index = true\nfind-links = ['wheels']\n"
	for name, script := range map[string]string{
		"pip":     "rm pyproject.toml; printf -- '--no-index\\r\\n-f wheels\\r\\ngreet\\r\\n' | iconv -t utf-16 >requirements.txt",
		"uv":      "printf 'greet\\r\\n' | iconv -t utf-16 >requirements.txt",
		"project": "true",
		"uv.lock": "uv lock",
	} {
		t.Run(name, func(t *testing.T) {
			dir := write(t, t.TempDir(), files{pyproject: uv})
			progtest.Wheel(t, filepath.Join(dir, "wheels/lint-1.0-py3-none-any.whl"), nil)
			for _, tag := range []string{
				"py3-none-manylinux_2_17_x86_64", "py3-none-manylinux2014_aarch64", "cp39-cp39-manylinux_2_28_aarch64",
			} {
				progtest.Wheel(t, filepath.Join(dir, "wheels/greet-1.0-"+tag+".whl"),
					files{"greet.py": tag, "INFO/entry_points.txt": "[console_scripts]\ngreet = greet:main\n"})
			}
			shell(t, dir, script)
			other := Target{Interpreter: pack.Python, Arch: "arm64", Version: "3.9"}
			layer, err := installed(t, dir, other)
			must(t, err)
			if got := fileIn(t, layer, "python/greet.py"); got != "cp39-cp39-manylinux_2_28_aarch64" {
				t.Errorf("installed the wheel %q", got)
			}
			if program := fileIn(t, layer, "python/bin/greet"); !strings.HasPrefix(program, "#!/usr/bin/env python3\n") {
				t.Errorf("the program is %q", program)
			}
			if pack.NamesIn(layer)["lint-1.0.dist-info"] {
				t.Error("installed a development dependency")
			}
			moved := filepath.Join(t.TempDir(), "moved")
			must(t, os.Rename(dir, moved))
			if again, err := installed(t, moved, other); !bytes.Equal(again, layer) {
				t.Errorf("another directory gives another layer: %v", err)
			}
			_, err = installed(t, moved, local)
			must(t, err)
			if name == "uv.lock" {
				write(t, moved, files{pyproject: strings.Replace(uv, "['greet']", "['greet', 'lint']", 1)})
				if _, err := installed(t, moved, other); !strings.Contains(fmt.Sprint(err), "uv lock") {
					t.Errorf("an outdated lock file: %v", err)
				}
			}
		})
	}
}

func TestCompatNPM(t *testing.T) {
	needtest.Programs(t, "node", "npm")
	dir := write(t, t.TempDir(), files{packageJSON: `{"scripts": {"prepare": "exit 1"},
		"dependencies": {"esbuild": "0.21.5", "built": "file:built.tgz"}, "devDependencies": {"is-number": "7.0.0"}}`})
	progtest.Tarball(t, filepath.Join(dir, "built.tgz"),
		files{packageJSON: `{"name": "built", "version": "1.0.0", "scripts": {"install": "touch compiled"}}`})
	major := shell(t, dir, `npm install --silent --package-lock-only --ignore-scripts; node -p 'parseInt(process.versions.node)'`)
	layer, err := installed(t, dir, Target{Interpreter: pack.Node, Arch: "arm64"})
	must(t, err)
	if has := pack.NamesIn(layer); !has["linux-arm64"] || has["linux-x64"] || has["is-number"] || has["compiled"] {
		t.Errorf("installed %v", has)
	}
	layer, err = installed(t, dir, Target{Interpreter: pack.Node, Arch: runtime.GOARCH, Version: major, Scripts: true})
	if err != nil || !pack.NamesIn(layer)["compiled"] {
		t.Errorf("the install script has not run: %v", err)
	}
	shell(t, dir, "sed -i s/0.21.5/0.21.4/ package.json")
	if _, err := installed(t, dir, localNode); !strings.Contains(fmt.Sprint(err), "in sync") {
		t.Errorf("an outdated lock file: %v", err)
	}
}

func TestCompatScriptsInEachNPM(t *testing.T) {
	needtest.Programs(t, "micromamba", "npm", "git")
	tools := progtest.Generated(t, "npm-versions", `micromamba create -qy -p "$PWD/env" -c conda-forge nodejs=26
		for major in 9 10 11 12; do npm install --silent --prefix $major npm@$major; done`)
	scripts := Target{Interpreter: pack.Node, Arch: runtime.GOARCH, Version: "26", Scripts: true}
	for _, major := range []string{"9", "10", "11", "12"} {
		t.Run(major, func(t *testing.T) {
			t.Setenv("PATH", fmt.Sprintf("%s/%s/node_modules/.bin:%[1]s/env/bin:%[3]s", tools, major, os.Getenv("PATH")))
			t.Setenv("npm_config_cache", t.TempDir())
			t.Setenv("npm_config_update_notifier", "false")
			const dependencies = `"dependencies": {"top": "file:top.tgz"}`
			dir := write(t, t.TempDir(), files{packageJSON: "{" + dependencies + "}"})
			source := write(t, t.TempDir(), files{
				packageJSON: `{"name": "source", "version": "1.0.0", "scripts": {"prepare": "touch ` + dir + `/executed"}}`,
			})
			shell(t, source, "git init; git add -A; git -c user.name=a -c user.email=a@example.org commit -m a")
			for _, from := range []string{"file:", "git+file://"} {
				progtest.Tarball(t, dir+"/top.tgz", files{packageJSON: `{"name": "top", "version": "1.0.0",
					"scripts": {"install": "touch compiled"}, "dependencies": {"source": "` + from + source + `"}}`})
				if got := installWithoutCode(t, dir, localNode); from != "file:" && !strings.Contains(got, "--install-scripts") {
					t.Errorf("a Git repository: %s", got)
				}
			}
			l, err := Find(dir).Install(t.Context(), scripts, Cache(t.TempDir()), io.Discard)
			must(t, err)
			if !pack.NamesIn(l.Content)["compiled"] || os.Remove(dir+"/executed") != nil || len(l.Warnings) != 1 {
				t.Errorf("the scripts have not run: %q", l.Warnings)
			}
			if major != "12" {
				return
			}
			for _, list := range []files{
				{packageJSON: `{"allowScripts": {"other": true}, ` + dependencies + "}"},
				{packageJSON: "{" + dependencies + "}", ".npmrc": "allow-scripts=other"},
			} {
				l, err := Find(write(t, dir, list)).Install(t.Context(), scripts, Cache(t.TempDir()), io.Discard)
				must(t, err)
				if pack.NamesIn(l.Content)["compiled"] || !strings.Contains(fmt.Sprint(l.Warnings), "scripts of top") {
					t.Errorf("%q was ignored: %q", list, l.Warnings)
				}
			}
		})
	}
}
