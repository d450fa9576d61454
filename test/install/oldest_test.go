//go:build compat

package install

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// docs/guides/cluster.md also works with the oldest NATS server that it allows, and with an etcd as old as those of
// distributions.
func TestCompatOldestServers(t *testing.T) {
	dir, err := filepath.Abs("../../.cache/compat/servers")
	if err != nil {
		t.Fatal(err)
	}
	run(t, exec.Command("sh", "-ec", `
		[ -x "$0/bin/etcd" ] || micromamba create -qy -p "$0" -c conda-forge etcd=3.4.16
		GOBIN=$0/bin go install github.com/nats-io/nats-server/v2@v2.10.0`, dir))
	separateDaemons(t, "PATH='"+dir+"/bin':$PATH\n")
}
