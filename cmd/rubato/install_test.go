package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// installShell returns a function that runs a script in dir, with a private cache, and checks its output. A wanted text
// that begins with ! must be missing.
func installShell(t *testing.T, dir string) func(script string, want ...string) {
	t.Helper()
	env := append(os.Environ(), "RUBATO_SERVER="+gateway, "RUBATO_TENANT="+strings.ToLower(t.Name()),
		"XDG_CACHE_HOME="+t.TempDir())
	return func(script string, want ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-euc", script)
		cmd.Dir, cmd.Env = dir, env
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		for _, w := range want {
			if text, not := strings.CutPrefix(w, "!"); strings.Contains(string(out), text) == not {
				t.Errorf("%s: want %q in:\n%s", script, w, out)
			}
		}
	}
}

func TestInstallWithPip(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3", "pip")
	dir := t.TempDir()
	progtest.Wheel(t, filepath.Join(dir, "greet-1.0-py3-none-any.whl"), map[string]string{"greet.py": "text = 'hello'"})
	writeSources(t, dir, map[string]string{
		"requirements.txt": "./greet-1.0-py3-none-any.whl\r\n",
		"app.py":           "import greet\ndef handler(event, context): return greet.text",
	})
	sh := installShell(t, dir)
	const hint = "the dependencies in requirements.txt are not in the package: deploy with --install"
	sh("rubato deploy hello .", "warning: "+hint)
	sh("! rubato deploy hello .", "did not start", hint)
	sh(firstSnippet(t, "guides/dev.md", "bash")+"ls", "installing", `"hello"`, "!greet.py", "!"+hint)
	sh(`echo >>app.py; rubato deploy hello .; rubato invoke hello {}`, "!installing", `"hello"`)
	sh(`version=$(python3 -V | grep -o '3\.[0-9]*' | head -1); rubato deploy hello . --interpreter-version $version
		rubato deploy hello . -o json | grep interpreter-version:$version; rubato nodes | grep -F "python3 ($version)"`)
	sh("! rubato deploy hello . --interpreter-version 3.1", "the nodes have python3 3.")
	sh("! rubato deploy hello . --tag none", "no suitable node reports its architecture: set it with --arch")
	sh("! rubato deploy hello . --install=false", hint)
	sh("rm requirements.txt; ! rubato deploy hello .", "dropped the inherited --install", "needs the module greet")
	sh("! rubato deploy hello . --install", "want a directory with requirements.txt")
}

func TestInstallWithNPM(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node", "npm")
	dir := t.TempDir()
	progtest.Tarball(t, filepath.Join(dir, "greet.tgz"), map[string]string{
		"package.json": `{"name": "greet", "version": "1.0.0", "scripts": {"postinstall": "exit 1"}}`,
		"index.js":     `module.exports = "hello"`,
	})
	writeSources(t, dir, map[string]string{
		"app.yaml":                        firstSnippet(t, "guides/dev.md", "yaml"),
		"web/package.json":                `{"dependencies": {"greet": "file:../greet.tgz"}}`,
		"web/.npmrc":                      "offline=true\n//registry.example/:_authToken=secret",
		"web/node_modules/greet/index.js": `module.exports = "stale"`,
		"web/index.mjs": `import text from "greet"; import fs from "fs";
			export const handler = async () => [text, ...fs.readdirSync(".")].join(" ");`,
	})
	sh := installShell(t, dir)
	const result = `"hello index.mjs node_modules package.json"`
	sh("rubato apply --dry-run", "installing web/package.json for nodejs")
	sh("rubato apply; rubato invoke web {}", "!installing", "skipped the install scripts of greet", result)
	sh("rubato apply", "!installing", "!done:")
	sh("rubato deploy web web --isolation process --network host; rubato invoke web {}", "!installing", result)
}
