//go:build largecatalog

package largecatalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
)

// writeCost is what writing a file has cost.
type writeCost struct {
	bytes     int64
	took, cpu time.Duration
}

// seed gives each coordinator a snapshot to start from, in the layout of hashicorp/raft. A running coordinator writes
// one only after thousands of changes, at a random time. So seed returns the cost of its own write, which does the same
// work.
func (c *cluster) seed(from *catalog.Catalog) (cost writeCost) {
	var members []map[string]string
	for _, name := range coordinatorNames {
		members = append(members, map[string]string{"ID": name, "Address": c.raftAddresses[name]})
	}
	index, _ := from.Chain()
	id := fmt.Sprintf("1-%d-1", index) // term, index and time
	for _, name := range coordinatorNames {
		dir := filepath.Join(c.data(name), "snapshots", id)
		must(c.t, os.MkdirAll(dir, 0o700))
		state, err := os.Create(filepath.Join(dir, "state.bin"))
		must(c.t, err)
		checksum := crc64.New(crc64.MakeTable(crc64.ECMA))
		runtime.GC()
		started, cpu := time.Now(), cpuTime(os.Getpid())
		cost.bytes, err = from.Snapshot().WriteTo(io.MultiWriter(state, checksum))
		must(c.t, errors.Join(err, state.Sync(), state.Close()))
		cost.took, cost.cpu = time.Since(started), cpuTime(os.Getpid())-cpu
		meta, err := json.Marshal(map[string]any{
			"Version": 1, "ID": id, "Term": 1, "Index": index, "Size": cost.bytes, "CRC": checksum.Sum(nil),
			"Configuration": map[string]any{"Servers": members}, "ConfigurationIndex": 1,
		})
		must(c.t, err)
		must(c.t, os.WriteFile(filepath.Join(dir, "meta.json"), meta, 0o600))
	}
	return cost
}

// storeCode puts the code of all functions into the object store.
func (c *cluster) storeCode() {
	conn, err := nats.Connect(c.servers.NATS)
	must(c.t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	must(c.t, err)
	store, err := jsstore.New(c.t.Context(), js, daemons.DefaultStores().Objects)
	must(c.t, err)
	uploads, ctx := errgroup.WithContext(c.t.Context())
	uploads.SetLimit(16)
	for i := range c.size {
		f := function{i / perTenant, i % perTenant}
		if f.index > 0 && !*distinctCode {
			continue
		}
		uploads.Go(func() error {
			key := objectstore.ArtifactKey(tenantName(f.tenant), f.spec(1).Artifact)
			_, err := store.Put(ctx, key, bytes.NewReader(f.code()))
			return err
		})
	}
	must(c.t, uploads.Wait())
}
