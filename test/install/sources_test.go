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

// sourceSteps has the blocks of the guide in braces.
const sourceSteps = `set -eu
ip link set lo up
trap '[ $? = 0 ] || tail -n 20 out ./*.log' EXIT
prints() {
	for ((end = SECONDS + 60; SECONDS < end; )); do
		if eval "$2" >out 2>&1 && grep -qE -- "$1" out; then return; fi
		sleep .1
	done
	echo "missing: $1" && return 1
}
mosquitto >mosquitto.log 2>&1 &
({try-it-1}) >up.log 2>&1 &
prints 'cluster is up' 'cat up.log'
{try-it-2}
prints 'sensors/7 is too hot: 93' '{try-it-3}'
({watch-and-control-a-source-1}
) >out
grep -E '^readings +plant .* running' out
prints '^rubato_source_delivered_messages_total.*source="readings".* 1$' 'curl -s localhost:7070/v1/metrics'
{failing-messages-1}
prints 'Expecting value' 'rubato source list'
{failing-messages-2}
prints 'detect .*function_error' '{failing-messages-3}'
`

// The commands of docs/guides/sources.md, with Mosquitto's default settings.
func TestIntegrationSourcesGuide(t *testing.T) {
	const page = "../../docs/guides/sources.md"
	own := namespaces(t)
	if _, err := exec.LookPath("mosquitto"); err != nil {
		needtest.Lacks(t, "Mosquitto is not installed: ", err)
	}
	t.Parallel()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, handler, _ := strings.Cut(string(text), "```python\n")
	handler, _, _ = strings.Cut(handler, "```")
	dir, script := t.TempDir(), sourceSteps
	if err := os.WriteFile(filepath.Join(dir, "detect.py"), []byte(handler), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(progtest.Rubato(t), filepath.Join(dir, "rubato")); err != nil {
		t.Fatal(err)
	}
	for name, block := range doctest.Blocks(t, page) {
		if !strings.Contains(script, "{"+name+"}") {
			t.Errorf("block %s does not run", name)
		}
		script = strings.ReplaceAll(script, "{"+name+"}", strings.TrimSpace(block))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(own, "bash", "-c", script)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "HOME="+dir, "XDG_STATE_HOME="+dir)
	run(t, cmd)
}
