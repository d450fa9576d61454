package install

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// installWithoutCode installs a project, and fails the test if a package has created the file "executed" in it.
func installWithoutCode(t *testing.T, dir string, target Target) (message string) {
	t.Helper()
	_, err := Find(dir).Install(t.Context(), target, Cache(filepath.Join(t.TempDir(), `a "cache"`)), io.Discard)
	if os.Remove(filepath.Join(dir, "executed")) == nil {
		t.Errorf("a package has run code; the result is %v", err)
	}
	return fmt.Sprint(err)
}

func TestIndirectSourceIsNotBuilt(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "pip")
	checkIndirectSource(t, t.TempDir(), "native.tar.gz")
}

// checkIndirectSource installs a wheel that depends on source, which is native.tar.gz or the directory native.
func checkIndirectSource(t *testing.T, dir, source string) {
	t.Helper()
	native := files{
		pyproject:  "build-system = {requires = [], build-backend = 'hooks', backend-path = ['.']}",
		"hooks.py": fmt.Sprintf("open(%q, 'x')", dir+"/executed"),
	}
	progtest.Tarball(t, dir+"/native.tar.gz", native)
	write(t, dir+"/native", native)
	const wheel = "top-1-py3-none-any.whl"
	progtest.Wheel(t, filepath.Join(dir, wheel), files{
		"INFO/METADATA": "Metadata-Version: 2.1\nName: top\nVersion: 1\nRequires-Dist: native @ file://" + dir + "/" + source,
	})
	write(t, dir, files{requirements: "--no-index\n./" + wheel})
	got := installWithoutCode(t, dir, Target{Interpreter: pack.Python, Arch: runtime.GOARCH, Version: "3.11"})
	if !strings.Contains(got, "native") || !strings.Contains(got, "--install-scripts") {
		t.Errorf("%s: %s", source, got)
	}
}

// make compat has the versions of npm that need the guard. This script does what they do.
func TestNPMStartsNoProcess(t *testing.T) {
	needtest.Programs(t, "node")
	dir := write(t, t.TempDir(), files{packageJSON: `{"dependencies": {"a": "1"}}`, "npm": `#!/usr/bin/env node
		process.title = "npm install";
		require("child_process").spawn("touch", [__dirname + "/executed", "https://me:hunter2@example.org"]);`})
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if got := installWithoutCode(t, dir, localNode); !strings.Contains(got, "allow that with --install-scripts") ||
		strings.Contains(got, "hunter2") {
		t.Error(got)
	}
}
