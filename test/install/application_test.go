//go:build integration

package install

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// applicationSteps follows docs/tutorial/application.md. A word in braces stands for the block of that name.
const applicationSteps = `set -e
ip link set lo up
await() { timeout 120 bash -c "until $1; do sleep .1; done" || { cat ../*.log; false; }; }
cd notes
{create-the-project-2}
{create-the-project-3}
{create-the-project-4}
(exec {develop-1}) >../dev.log 2>&1 &
await 'grep -q ^watching ../dev.log'
{develop-2}
await 'grep -q "^worker *| rendering 7" ../dev.log && grep -q "^web *| .*POST /render" ../dev.log'
{develop-3}
await 'grep -q "deployed worker, version 2" ../dev.log'
{develop-2}
kill $!; wait $!
if grep "deployed web, version 2" ../dev.log; then exit 1; fi
(exec {deploy-1}) >../up.log 2>&1 &
await 'curl -fso /dev/null http://127.0.0.1:7070/readyz'
{deploy-2}
{deploy-3}
await 'rubato logs worker | grep "rendering 8"'
{roll-back-1}
{roll-back-2}
kill $!; wait $!
test ! -e web/node_modules
`

func TestIntegrationApplicationTutorial(t *testing.T) {
	own := namespaces(t)
	needtest.Programs(t, "npx", "pip", "curl")
	t.Parallel()
	dir, page := t.TempDir(), doctest.Blocks(t, "../../docs/tutorial/application.md")
	env := append(os.Environ(), "XDG_CACHE_HOME="+dir, "PIP_NO_INDEX=1", "PIP_FIND_LINKS="+markdownWheel(t),
		"PATH="+filepath.Join(dir, "bin")+":"+os.Getenv("PATH"), "RUBATO="+progtest.Rubato(t))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	run := func(setting string, args ...string) string {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env = dir, append(env, setting)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	// The namespace has no registry, so an installation in a copy of the project fills npm's cache.
	run("npm_config_prefer_offline=true", "bash", "-exc", "mkdir bin; ln -s $RUBATO bin/rubato\n"+
		page["create-the-project-1"]+"cp -r web ../copy; npm ci --no-audit --prefix ../copy")

	script := applicationSteps
	for name, block := range page {
		if !strings.Contains(script, "{"+name+"}") && name != "create-the-project-1" {
			t.Errorf("block %s does not run", name)
		}
		script = strings.ReplaceAll(script, "{"+name+"}", strings.TrimSpace(block))
	}
	rest := run("npm_config_offline=true", append(append([]string{"unshare"}, own...), "bash", "-xc", script)...)
	for _, want := range []string{
		`{"html":"<p><em>hello</em></p>"}`, `{"words":1,"html":`, "<p>in production</p>", "KeyError", "<p>works again</p>",
	} {
		_, after, found := strings.Cut(rest, want)
		if !found {
			t.Fatalf("no %s in\n%s", want, rest)
		}
		rest = after
	}
}

// markdownWheel packs Debian's python3-markdown as a wheel, and returns its directory.
func markdownWheel(t *testing.T) string {
	packages, files := os.DirFS("/usr/lib/python3/dist-packages"), map[string]string{}
	err := fs.WalkDir(packages, "markdown", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".py") {
			return err
		}
		text, err := fs.ReadFile(packages, name)
		files[name] = string(text)
		return err
	})
	if err != nil {
		needtest.Lacks(t, "python3-markdown is not installed: ", err)
	}
	dir := t.TempDir()
	progtest.Wheel(t, filepath.Join(dir, "markdown-3.4-py3-none-any.whl"), files)
	return dir
}
