package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// failingGo stands in for the go command. It prints its arguments, and fails the tests whose arguments end in $BROKEN.
const failingGo = `#!/bin/sh
[ "$1" = test ] || exit 0
echo "ran $*"
for broken in $BROKEN; do
	case "$*" in *"$broken") printf -- '--- FAIL: TestA (1s)\n    a_test.go:1: why\nFAIL\t%s\n' "$broken"; exit 1 ;; esac
done
`

func TestLongTargetsRunAllPartsAndListTheFailures(t *testing.T) {
	needtest.Programs(t, "make", "bash")
	goCommand := filepath.Join(t.TempDir(), "go")
	if err := os.WriteFile(goCommand, []byte(failingGo), 0o700); err != nil {
		t.Fatal(err)
	}
	failure := func(part, pkg string) string {
		return "  make " + part + "\n      --- FAIL: TestA (1s)\n      FAIL\t" + pkg + "\n"
	}
	for _, c := range []struct {
		target, broken string
		parts          int
		list           string
	}{
		{"compat", "", 4, ""},
		{"compat", "e2e", 4, failure("compat-alone", "e2e")},
		{"compat", "/ kubernetes", 4, failure("compat-packages", "/") + failure("compat-kubernetes", "kubernetes")},
		{"soak", "", 1, ""},
		{"soak", "/", 1, failure("soak-packages", "/")},
	} {
		cmd := exec.CommandContext(t.Context(), "make", "-s", "-C", "../..", c.target, "GO="+goCommand)
		cmd.Env = append(os.Environ(), "MAKEFLAGS=", "BROKEN="+c.broken)
		out, err := cmd.Output()
		ran, list, _ := strings.Cut(string(out), "These parts failed:\n")
		if strings.Count(ran, "ran test ") != c.parts || list != c.list || (err == nil) != (c.list == "") {
			t.Errorf("make %s with %q broken: %v, want %d parts and the list %q:\n%s",
				c.target, c.broken, err, c.parts, c.list, out)
		}
		if strings.Contains(ran, "test/vm") {
			t.Errorf("make %s runs the tests of make vm-test", c.target)
		}
	}
}
