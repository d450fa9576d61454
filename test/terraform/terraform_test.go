//go:build compat

// Package terraform tests deploy/terraform: the format and the tests of its modules, and the example that starts a
// cluster on this machine. It needs the program terraform, and has no code to call.
package terraform

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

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
}

// open copies deploy/terraform. aws is the folder of a stand-in for the AWS provider, or empty.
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
func (w *workspace) in(t *testing.T) *workspace { return &workspace{t: t, dir: w.dir, env: w.env} }

// run runs terraform in a folder of the workspace, and returns what it prints.
func (w *workspace) run(dir string, args ...string) string {
	w.t.Helper()
	cmd := exec.Command("terraform", args...)
	cmd.Dir, cmd.Env = filepath.Join(w.dir, dir), w.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		w.t.Fatalf("terraform %v in %s: %v\n%s", args, dir, err, out)
	}
	return string(out)
}

func TestCompatFilesAreFormatted(t *testing.T) {
	open(t, "").run("", "fmt", "-check", "-diff", "-recursive", "-no-color")
}

// Runs the tests of each module, with a stand-in for the AWS provider.
func TestCompatModules(t *testing.T) {
	t.Parallel()
	aws := t.TempDir()
	w := open(t, aws)
	build := exec.Command("go", "build", "-o", aws, "./cmd/...")
	build.Dir = filepath.Join(source, "aws-schema")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the stand-in for the AWS provider: %v\n%s", err, out)
	}
	for _, dir := range []string{"modules/settings", "modules/aws-site", "examples/aws-edge-and-core"} {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			w := w.in(t)
			w.run(dir, "get", "-no-color")
			w.run(dir, "validate", "-no-color")
			w.run(dir, "test", "-no-color")
		})
	}
}
