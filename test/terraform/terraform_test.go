//go:build compat

// Package terraform tests deploy/terraform: the format and the tests of its modules, the AWS modules against moto, and
// the example that starts a cluster on this machine. It needs terraform, and for AWS the provider and moto, as
// .ci/run installs them. It has no code to call.
package terraform

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestMain(m *testing.M) { os.Exit(progtest.Main(m)) }

const source = "../../deploy/terraform"

// workspace is a copy of deploy/terraform, in which Terraform may write.
type workspace struct {
	t   *testing.T
	dir string
	env []string
	// enter is the command that runs its arguments in the workspace's network namespace, if it has one.
	enter []string
}

// open copies deploy/terraform. aws is the directory of the AWS provider, or empty.
func open(t *testing.T, aws string) *workspace {
	t.Helper()
	needtest.Programs(t, "terraform")
	w := &workspace{t: t, dir: t.TempDir()}
	if err := copySource(w.dir); err != nil {
		t.Fatal(err)
	}
	config := ""
	if aws != "" {
		config = fmt.Sprintf("provider_installation {\n  dev_overrides {\n    \"hashicorp/aws\" = %q\n  }\n}\n", aws)
	}
	file := filepath.Join(w.dir, "cli.tfrc")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	w.env = append(os.Environ(), "TF_CLI_CONFIG_FILE="+file, "TF_IN_AUTOMATION=1", "TF_INPUT=0", "CHECKPOINT_DISABLE=1")
	return w
}

// copySource leaves out what Terraform has written. With the state of somebody's cluster, a test would destroy it.
func copySource(to string) error {
	return filepath.WalkDir(source, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(source, path)
		if err != nil {
			return err
		}
		switch {
		case d.Name() == ".terraform" || d.Name() == "rubato-cluster":
			return filepath.SkipDir
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		case strings.Contains(d.Name(), ".tfstate") || strings.HasSuffix(d.Name(), ".tfvars"):
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), text, 0o600)
	})
}

// in returns the same workspace for a subtest.
func (w *workspace) in(t *testing.T) *workspace {
	return &workspace{t: t, dir: w.dir, env: w.env, enter: w.enter}
}

// run runs terraform in a folder of the workspace, and returns what it prints.
func (w *workspace) run(dir string, args ...string) string {
	w.t.Helper()
	return w.exec(dir, append([]string{"terraform"}, args...)...)
}

func (w *workspace) exec(dir string, args ...string) string {
	w.t.Helper()
	args = slices.Concat(w.enter, args)
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute) // cleanups run commands too
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.WaitDelay = time.Second
	cmd.Dir, cmd.Env = filepath.Join(w.dir, dir), w.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		w.t.Fatalf("%v in %s: %v\n%s", args, dir, err, out)
	}
	return string(out)
}

func TestCompatFilesAreFormatted(t *testing.T) {
	open(t, "").run("", "fmt", "-check", "-diff", "-recursive", "-no-color")
}

// Runs the tests of each module, which mock the AWS provider's resources.
func TestCompatModules(t *testing.T) {
	w := openIsolated(t)
	for _, dir := range []string{"modules/settings", "modules/aws-site", "examples/aws-edge-and-core"} {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			w := w.in(t)
			w.run(dir, "get", "-no-color")
			w.run(dir, "validate", "-no-color")
			w.run(dir, "test", "-no-color")
		})
	}
}
