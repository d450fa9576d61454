//go:build integration

package install

import (
	"context"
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

// TestCompatProviderGuide runs the same with gVisor.
func TestIntegrationProviderGuide(t *testing.T) { providerGuide(t, "--no-gvisor") }

// providerGuide runs the blocks of docs/guides/providers.md, and checks their effects. flag is for "rubato init".
// path has further directories for PATH.
func providerGuide(t *testing.T, flag string, path ...string) {
	own := namespaces(t)
	needtest.Programs(t, "aws")
	t.Parallel()
	steps, err := os.ReadFile("testdata/provider.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, script := range doctest.Blocks(t, "../../docs/guides/providers.md") {
		if !strings.Contains(string(steps), "block "+name) {
			t.Fatalf("testdata/provider.sh does not run the block %s", name)
		}
		script = strings.Replace(script, "--untrusted-tenants", "--untrusted-tenants "+flag, 1)
		if err := os.WriteFile(filepath.Join(dir, name+".sh"), []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(progtest.Rubato(t), filepath.Join(dir, "rubato")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(own, "bash", "-c", string(steps))...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+strings.Join(append(path, dir, os.Getenv("PATH")), ":"))
	run(t, cmd)
}
