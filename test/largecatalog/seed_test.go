//go:build largecatalog

package largecatalog

import (
	"bytes"
	"io"
	"os"
	"runtime"
	"time"

	"github.com/hashicorp/raft"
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

// seed gives each coordinator a snapshot to start from. A running coordinator writes one only after thousands of
// changes, at a random time. So seed returns the cost of its own write, which runs the same code.
func (c *cluster) seed(from *catalog.Catalog) (cost writeCost) {
	var members raft.Configuration
	for _, id := range coordinatorNames {
		members.Servers = append(members.Servers,
			raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(c.raftAddresses[id])})
	}
	index, _ := from.Chain()
	_, transport := raft.NewInmemTransport("") // it only encodes addresses
	for _, id := range coordinatorNames {
		store, err := raft.NewFileSnapshotStore(c.data(id), 1, io.Discard)
		must(c.t, err)
		runtime.GC()
		started, cpu := time.Now(), cpuTime(os.Getpid())
		sink, err := store.Create(raft.SnapshotVersionMax, index, 1, members, 1, transport)
		must(c.t, err)
		cost.bytes, err = from.Snapshot().WriteTo(sink)
		must(c.t, err)
		must(c.t, sink.Close())
		cost.took, cost.cpu = time.Since(started), cpuTime(os.Getpid())-cpu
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
