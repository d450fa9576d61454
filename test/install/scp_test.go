//go:build integration

package install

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

// Each scp command of init and the manual copies all files of a machine. The keys stay private, and /etc/rubato keeps
// its mode, without which the service cannot read them.
func TestIntegrationRealSCP(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "scp", "/usr/lib/openssh/sftp-server")
	transport, err := filepath.Abs("testdata/scp-transport")
	if err != nil {
		t.Fatal(err)
	}
	create := exec.Command(progtest.Rubato(t), "init", "a=192.0.2.1")
	create.Dir = t.TempDir()
	manual := exec.Command("grep", "-rhw", "--include=*.md", "scp", "../../docs", "../../deploy", "../../README.md")
	const script = `scp() { command scp "$protocol" -S "$transport" "$@"; }
		m=a=192.0.2.1
		set -- a 192.0.2.1
		chmod 750 "$etc"
		eval "$copy"
		test "$(stat -c %a "$etc")" = 750
		test "$(stat -c %a "$etc/tokens.yaml")" = 600
		diff -r rubato-cluster/a "$etc"`
	for _, line := range append(scpLines(t, create), scpLines(t, manual)...) {
		for protocol, flag := range map[string]string{"sftp": "-s", "legacy": "-O"} {
			t.Run(protocol, func(t *testing.T) {
				etc := t.TempDir()
				cmd := exec.Command("bash", "-euxc", script)
				cmd.Dir = create.Dir
				cmd.Env = append(os.Environ(), "protocol="+flag, "transport="+transport, "etc="+etc,
					"copy="+strings.ReplaceAll(line, "/etc/rubato", etc))
				run(t, cmd)
			})
		}
	}
}

// scpLines returns the copies to /etc/rubato that a command prints.
func scpLines(t *testing.T, cmd *exec.Cmd) []string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	lines := regexp.MustCompile(`(?m)^ *scp .*:/etc/rubato\S*`).FindAllString(string(out), -1)
	if err != nil || len(lines) == 0 {
		t.Fatalf("%s prints no scp command: %v\n%s", cmd, err, out)
	}
	return lines
}
