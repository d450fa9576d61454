//go:build integration

package allinone_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/disktest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// Gateways reject uploads only when a majority lacks space, whatever the state of their own disk.
func TestIntegrationFullDisksOfASite(t *testing.T) {
	t.Parallel()
	dir, named, values := t.TempDir(), three(), ports(t)
	create(t, dir, named)
	var disks []*disktest.Disk
	for range named {
		disks = append(disks, disktest.New(t))
	}
	var machines []*running
	for i, m := range named {
		file := filepath.Join(dir, m.Name, "site.yaml")
		cfg, err := load(file, values)
		must(t, err)
		must(t, os.MkdirAll(cfg.Dir, 0o700))
		must(t, os.Symlink(disks[i].Dir, filepath.Join(cfg.Dir, "servers")))
		disks[i].Exempt("etcd") // after a failed write of etcd, only the service manager restarts the machine
		machines = append(machines, start(t, file, values))
	}
	defer func() { // together: the last one alone would wait for the others
		for _, m := range machines {
			m.stop()
		}
	}()
	c := connect(t, dir, "https://"+net.JoinHostPort(named[0].Address, fmt.Sprint(values["ports.gateway"])))
	clustertest.AwaitReady(t, len(machines), c)
	n := 0
	put := func() error {
		n++
		_, err := c.Put(t.Context(), fmt.Sprint("k", n), 1, func() (io.Reader, error) { return strings.NewReader("x"), nil })
		return err
	}
	polltest.NoError(t, "store an object", put)

	const low = disktest.Size / 40
	disks[0].Fill(low)
	disks[1].Fill(low)
	polltest.NoError(t, "reject an upload", func() error {
		if err := put(); !strings.Contains(fmt.Sprint(err), "not enough disk space on a and b") {
			return fmt.Errorf("upload: %w", err)
		}
		return nil
	})
	disks[1].Free()
	polltest.NoError(t, "store an object through the full machine", put)
}
