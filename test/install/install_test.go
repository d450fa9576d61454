//go:build integration

// Package install tests installation as users meet it. The commands of the tutorial and of install.md, cluster.md and
// edge.md in docs/guides run as written. dpkg installs, upgrades and removes the .deb package, and the service runs as
// its unit says. All of that happens in a copy-on-write view of this machine, with a network of its own, so it changes
// nothing here. Nothing imports this package.
package install

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestMain(m *testing.M) { os.Exit(progtest.Main(m)) }

func TestIntegrationDebianPackage(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "dpkg-deb", "unshare", "ip", "start-stop-daemon", "curl", "python3")
	dir := t.TempDir()
	if out, err := view(dir, "true").CombinedOutput(); err != nil {
		needtest.Lacks(t, "needs root and overlay mounts: ", err, "\n", string(out))
	}

	// "go test" repeats a result until a file changes that the test has looked at. The package has all of them.
	if err := filepath.WalkDir("../..", func(string, fs.DirEntry, error) error { return nil }); err != nil {
		t.Fatal(err)
	}
	// A release is built without cgo. With Go's default, this build shares its cache with other tests.
	cgo, err := exec.Command("go", "env", "CGO_ENABLED").Output()
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("sh", "../../deploy/package/build.sh", dir)
	build.Env = append(os.Environ(), "CGO_ENABLED="+strings.TrimSpace(string(cgo)),
		"VERSION=1.0.0-rc1", "ARCHES="+runtime.GOARCH, "KINDS=deb")
	run(t, build)

	steps, err := os.ReadFile("testdata/steps.sh")
	if err != nil {
		t.Fatal(err)
	}
	for page, path := range map[string]string{
		"tutorial": "tutorial/README.md", "install": "guides/install.md", "edge": "guides/edge.md",
	} {
		for name, script := range doctest.Blocks(t, "../../docs/"+path) {
			file := page + "-" + name + ".sh"
			if page != "edge" && !strings.Contains(string(steps), file) { // another test runs the rest of edge.md
				t.Fatalf("testdata/steps.sh does not run %s, a block of docs/%s", file, path)
			}
			if err := os.WriteFile(filepath.Join(dir, file), []byte(script), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	run(t, view(dir, "sh", "-euxc", string(steps)))
}

// view returns a command that runs in a view of this machine, in which dir is /mnt.
func view(dir string, command ...string) *exec.Cmd {
	script, err := filepath.Abs("testdata/view.sh")
	if err != nil {
		panic(err) // the working directory is gone
	}
	return exec.Command("unshare", append([]string{
		"--mount", "--net", "--pid", "--fork", "--kill-child", "sh", script, dir,
	}, command...)...)
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		lines := strings.SplitAfter(string(out), "\n")
		t.Fatalf("%.100s: %v\n%s", cmd, err, strings.Join(lines[max(0, len(lines)-50):], ""))
	}
}
