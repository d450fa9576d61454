//go:build compat

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// The manual's files and commands deploy a Worker on the real workerd.
func TestCompatWorkerdGuide(t *testing.T) {
	needtest.Programs(t, "npm", "curl")
	guide, err := os.ReadFile("../../docs/guides/web.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)## workerd\n.*?```capnp\n(.*?)```.*?```sh\n(.*?)```").FindSubmatch(guide)
	if blocks == nil {
		t.Fatal("the guide has no configuration and commands for workerd")
	}
	const worker = `export default { fetch: (_, env) => new Response(env.GREETING + " " + navigator.userAgent) }`
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "edge"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{"edge/config.capnp": blocks[1], "edge/worker.js": []byte(worker)} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	addr, _ := up(t, "--nodes", "1")
	script := "rubato() { \"$0\" \"$@\"; }\n" + strings.ReplaceAll(string(blocks[2]), "localhost:7070", addr)
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script, progtest.Rubato(t))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "RUBATO_SERVER=http://"+addr)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "hello Cloudflare-Workers") {
		t.Fatalf("%v\n%s", err, out)
	}
}
