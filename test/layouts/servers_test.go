//go:build integration

package layouts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// runRecipe runs a script in which <NAME> stands for a block of the guide. Its addresses become loopback addresses.
func runRecipe(t *testing.T, script string) {
	t.Parallel()
	standIns, err := os.ReadFile("testdata/machines.sh")
	must(t, err)
	for name, block := range doctest.Blocks(t, "../../docs/guides/servers.md") {
		script = strings.ReplaceAll(script, "<"+name+">", block)
	}
	network := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	script = strings.NewReplacer("10.0.0.", network, `10\.0\.0\.`, network).Replace(script)
	dir := t.TempDir()
	must(t, os.Symlink(progtest.Rubato(t), filepath.Join(dir, "rubato")))

	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	const stopAll = "\nfor host in hosts/*/; do signal=KILL ssh root@$(basename $host) 'systemctl stop rubato'; done"
	cmd := exec.CommandContext(ctx, "bash", "-ec", string(standIns)+"set -v\n"+script+stopAll)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "no_proxy=*")
	cmd.Env = append(cmd.Env, clustertest.SiteEnv()...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err == nil {
		return
	}
	t.Errorf("%v:\n%s", err, out[max(len(out)-4000, 0):])
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	logs, _ := filepath.Glob(filepath.Join(dir, "hosts/*.log"))
	for _, file := range logs {
		log, _ := os.ReadFile(file)
		t.Logf("end of %s:\n%s", filepath.Base(file), log[max(len(log)-2000, 0):])
	}
}

const threeServers = `
rubato init a=10.0.0.1 b=10.0.0.2 c=10.0.0.3
<top-1>
update a 10.0.0.1; update b 10.0.0.2; update c 10.0.0.3
ready 10.0.0.1; ready 10.0.0.2; ready 10.0.0.3
fill
intact
`

func TestIntegrationDocsReplaceAServer(t *testing.T) {
	runRecipe(t, threeServers+`
destroy 10.0.0.3
cp -a rubato-cluster/c replaced
<replace-a-server-1>
intact
rubato site -c replaced/site.yaml --dir hosts/10.0.0.3/var/lib/lost 2>&1 | grep 'another address.*keep this one off'
retry '! rubato doctor | grep -i replica'
destroy 10.0.0.1
intact`)
}

func TestIntegrationDocsRecoverFromTwoLostDisks(t *testing.T) {
	runRecipe(t, threeServers+`
destroy 10.0.0.2; destroy 10.0.0.3
update b 10.0.0.2; update c 10.0.0.3
retry 'grep "etcd has no majority.*servers/etcd.*etcd.generation" hosts/10.0.0.2.log'
test ! -e hosts/10.0.0.2/var/lib/rubato/servers/nats/jetstream # NATS has not started
<recover-from-two-lost-disks-1>
intact`)
}

func TestIntegrationDocsGrowToThreeServers(t *testing.T) {
	runRecipe(t, `
rubato init a=10.0.0.1
<top-1>
update a 10.0.0.1; ready 10.0.0.1
fill
intact
backlog() {
<grow-from-one-server-to-three-1>
}
retry 'backlog | grep "backlog.* 0$"'
<grow-from-one-server-to-three-2>
rubato site -c rubato-cluster/b/site.yaml --dir early 2>&1 | grep 'cannot change'
<grow-from-one-server-to-three-3>
intact
ssh root@10.0.0.1 'systemctl stop rubato'
intact
rubato site -c rubato-cluster/a/site.yaml --dir hosts/10.0.0.1/var/lib/rubato.old 2>&1 | grep 'cannot change'
<grow-from-one-server-to-three-4>
intact`)
}

func TestIntegrationJoinedSiteReportsUnusableFiles(t *testing.T) {
	runRecipe(t, `
rubato init a=10.0.0.1
<top-1>
update a 10.0.0.1; ready 10.0.0.1
retry 'rubato init add --site shop till=10.0.0.2 --tenants main'
update a 10.0.0.1; update till 10.0.0.2
ready 10.0.0.1; ready 10.0.0.2
fill
retry 'rubato nodes --zone shop -o json | grep till'
test -z "$(grep 'cannot reload' hosts/*.log)"
for file in cert.pem hub.creds node.creds; do echo damaged >hosts/10.0.0.2/etc/rubato/$file; done
for name in certificates hub.creds node.creds; do
  retry "grep 'cannot reload.*$name' hosts/10.0.0.2.log"
  retry "rubato doctor -o json | grep 'cannot reload.*$name'"
done
test -z "$(grep 'cannot reload' hosts/10.0.0.1.log)"`)
}
