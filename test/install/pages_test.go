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

// namespaces returns the flags of unshare that give a script all ports, and terminate its daemons if a command fails.
func namespaces(t *testing.T) []string {
	flags := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if err := exec.Command("unshare", append(flags, "true")...).Run(); err != nil {
		needtest.Lacks(t, "only root may create a network namespace: ", err)
	}
	return flags
}

// docs/guides/cluster.md builds the servers, starts a cluster of eleven daemons, uses it, restarts each daemon and
// stops all.
// Its ports are free in a network namespace of its own.
func TestIntegrationSeparateDaemonsAsDocumented(t *testing.T) {
	separateDaemons(t, doctest.Blocks(t, "../../docs/guides/cluster.md")["top-1"])
}

// separateDaemons follows docs/guides/cluster.md. The script install puts nats-server and etcd into PATH.
func separateDaemons(t *testing.T, install string) {
	own := namespaces(t)
	t.Parallel()
	dir := t.TempDir()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	page, script := doctest.Blocks(t, "../../docs/guides/cluster.md"), install
	for _, name := range []string{
		"configure-1", "start-1", "use-1", "rolling-restart-1",
		"add-a-node,-a-scheduler-or-a-zone-1", "stop-1",
	} {
		if page[name] == "" {
			t.Fatalf("docs/guides/cluster.md has no block %s", name)
		}
		script += page[name]
	}
	script = strings.Replace(script, "RB=/tmp/rb", "RB="+dir, 1) + "stop edge-n3\n"
	// The page is for a checkout after `make build`. Here, a folder with links stands for it.
	script = `set -e
trap '[ $? = 0 ] || tail -n 20 "$RB"/log/*.log' EXIT
ip link set lo up
mkdir $RUN/bin; ln -s $ROOT/* $RUN 2>/dev/null || true; cd $RUN
ln -s $RUBATO bin/rubato
` + script
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // it may have to compile, too
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(own, "bash", "-xc", script)...)
	cmd.Env = append(os.Environ(), "ROOT="+root, "RUN="+t.TempDir(), "RUBATO="+progtest.Rubato(t))
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), `{"total":`) {
		t.Errorf("%v\n%s", err, out)
	}
}

// docs/guides/edge.md cuts a site off and calls a function there.
func TestIntegrationEdgeSiteAsDocumented(t *testing.T) {
	t.Parallel()
	trySites(t, "edge.md", "--joined-sites 1")
}

// The tests with regions run alone. Under the race detector, three such clusters starve each other on two cores, and a
// region's gateway then gets no reply from the hub in time.
func TestIntegrationRegionsAsDocumented(t *testing.T) {
	trySites(t, "regions.md", "--regions 3")
}

func TestIntegrationRolloutsAsDocumented(t *testing.T) {
	trySites(t, "rollouts.md", "--regions 2")
}

func TestIntegrationChaosAsDocumented(t *testing.T) {
	trySites(t, "chaos.md", "--regions 2", "try-it-2")
}

func TestIntegrationServingAsDocumented(t *testing.T) {
	t.Parallel()
	blocks := doctest.Blocks(t, "../../docs/guides/serving.md")
	runBesideUp(t, "", blocks["try-it-1"]+`rubato init gpu=127.0.0.2
rubato site -c rubato-cluster/gpu/site.yaml --node.node.node.accelerator gpu-a100 --memory_mb 16384 > gpu.log 2>&1 &
. rubato-cluster/client.env
timeout 60 sh -c 'until rubato nodes | grep -q live; do sleep .2; done' || cat gpu.log
`+blocks["use-a-gpu-1"]+`rubato invoke predict '{"customer": "acme", "text": "one"}'
kill %2; wait %2
`)
}

func TestIntegrationScaleAsDocumented(t *testing.T) {
	t.Parallel()
	trySites(t, "scale.md", "--zones 4 --zone-region eu", "lay-out-30,000-nodes-1")
}

// trySites runs a guide's section "Try it" against "rubato up", and then further blocks.
func trySites(t *testing.T, guide, flags string, more ...string) {
	t.Helper()
	blocks, script := doctest.Blocks(t, "../../docs/guides/"+guide), ""
	for _, name := range append([]string{"try-it-1"}, more...) {
		if blocks[name] == "" {
			t.Fatalf("%s has no block %s", guide, name)
		}
		script += blocks[name]
	}
	runBesideUp(t, flags, script)
}

// runBesideUp runs a script while "rubato up" runs. It must print the result of an example function.
func runBesideUp(t *testing.T, flags, script string) {
	t.Helper()
	own := namespaces(t)
	script = `set -e
ip link set lo up
ln -s $RUBATO $RUN/rubato
ln -s $PWD/../../examples $RUN/examples
PATH=$RUN:$PATH; cd $RUN
rubato up --zones 1 --nodes 1 --schedulers 1 ` + flags + ` > up.log 2>&1 &
timeout 180 sh -c 'until grep -q "leave it running" up.log; do sleep .1; done' || cat up.log
` + script + `kill %1; wait %1`
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // it may have to compile, too
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(own, "bash", "-xc", script)...)
	cmd.Env = append(os.Environ(), "RUN="+t.TempDir(), "RUBATO="+progtest.Rubato(t))
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), `{"total":`) {
		t.Errorf("%v\n%s", err, out)
	}
}
