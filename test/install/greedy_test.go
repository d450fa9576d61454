//go:build integration

package install

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// test/vm runs the same with cgroup v2.
func TestIntegrationGreedyTenant(t *testing.T) {
	own := namespaces(t)
	steps, err := filepath.Abs("testdata/greedy.sh")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(own, "bash", "-ec", `
		ip link set lo up
		rubato init --untrusted-tenants --no-gvisor
		rubato site -c rubato-cluster/m1/site.yaml --slots 8 --memory_mb 2048 >site.log 2>&1 &
		trap 'kill $!; wait' EXIT
		. rubato-cluster/client.env
		timeout 120 sh -c 'until rubato nodes | grep -w live; do sleep .2; done'
		bash "$0"`, steps)...)
	cmd.Dir = t.TempDir()
	if err := os.Symlink(progtest.Rubato(t), filepath.Join(cmd.Dir, "rubato")); err != nil {
		t.Fatal(err)
	}
	cmd.Env = append(os.Environ(), "PATH="+cmd.Dir+":"+os.Getenv("PATH"), "TMPDIR="+cmd.Dir)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}
