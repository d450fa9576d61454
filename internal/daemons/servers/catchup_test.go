package servers

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestPingsOfASlowRouteOutlastACatchup(t *testing.T) {
	const slowBytesPerSecond = 5e6 / 8
	o, err := natsOptions(Config{Name: "a", Peers: threePeers})
	must(t, err)
	patience := o.Cluster.PingInterval * time.Duration(o.Cluster.MaxPingsOut)
	if limit := o.JetStreamMaxCatchup; limit == 0 || float64(limit)/slowBytesPerSecond > patience.Seconds()/2 {
		t.Errorf("a ping may wait behind %d bytes (0: 64 MiB), and a route closes after %v", limit, patience)
	}
}

func TestOperatorsLimitOfCatchupHolds(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nats.conf")
	must(t, os.WriteFile(file, []byte("jetstream { max_outstanding_catchup: 8MB }"), 0o600))
	o, err := natsOptions(Config{Name: "a", Peers: threePeers, Accounts: file})
	must(t, err)
	if o.JetStreamMaxCatchup != 8<<20 {
		t.Errorf("the limit is %d", o.JetStreamMaxCatchup)
	}
}

// BenchmarkCatchup measures how fast a replica copies what it has missed, on loopback: with maxCatchupBytes, and with
// the default of NATS. The time runs from its first copied chunk to its last.
func BenchmarkCatchup(b *testing.B) {
	for _, limit := range []int64{maxCatchupBytes, 64 << 20} {
		b.Run(fmt.Sprintf("limit=%dMiB", limit>>20), func(b *testing.B) {
			const chunks, chunkBytes = 1024, 256 << 10
			c := newReplicas(b, limit)
			chunk := make([]byte, chunkBytes)
			_, _ = rand.Read(chunk) // it never fails
			var copying time.Duration
			for b.Loop() {
				had := c.messagesOfLast()
				c.stop(2)
				for range chunks {
					c.retry(func(ctx context.Context) error {
						_, err := c.js.Publish(ctx, "objects", chunk)
						return err
					})
				}
				c.start(2)
				polltest.Until(b, "the copy begins", func() bool { return c.messagesOfLast() > had })
				began := time.Now()
				polltest.Until(b, "the copy is complete", func() bool { return c.messagesOfLast() >= had+chunks })
				copying += time.Since(began)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.N)*chunks*chunkBytes/1e6/copying.Seconds(), "MB/s")
		})
	}
}

// replicas are three NATS servers with the options of a cluster, and with the stream "objects".
type replicas struct {
	b       *testing.B
	configs []Config
	limit   int64
	running [3]*server.Server
	js      jetstream.JetStream
}

func newReplicas(b *testing.B, limit int64) *replicas {
	c := &replicas{b: b, limit: limit}
	var ports Ports
	for _, port := range []*int{&ports.NATS, &ports.NATSPeers} {
		var err error
		*port, err = freeport.Port()
		c.must(err)
	}
	peers := map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}
	for i, name := range []string{"a", "b", "c"} {
		c.configs = append(c.configs, Config{Dir: b.TempDir(), Listen: peers[name], Name: name, Peers: peers, Ports: ports})
		c.start(i)
		b.Cleanup(func() { c.stop(i) })
	}
	nc, err := nats.Connect("", nats.InProcessServer(c.running[0]))
	c.must(err)
	b.Cleanup(nc.Close)
	c.js, err = jetstream.New(nc)
	c.must(err)
	c.retry(func(ctx context.Context) error {
		_, err := c.js.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: "objects", Replicas: 3})
		return err
	})
	return c
}

func (c *replicas) must(err error) {
	c.b.Helper()
	if err != nil {
		c.b.Fatal(err)
	}
}

func (c *replicas) start(i int) {
	o, err := natsOptions(c.configs[i])
	c.must(err)
	o.JetStreamMaxCatchup = c.limit
	c.running[i], err = server.NewServer(o)
	c.must(err)
	c.running[i].Start()
}

func (c *replicas) stop(i int) {
	c.running[i].Shutdown()
	c.running[i].WaitForShutdown()
}

// retry outlasts an election.
func (c *replicas) retry(request func(context.Context) error) {
	polltest.NoError(c.b, "JetStream replies", func() error {
		ctx, cancel := context.WithTimeout(c.b.Context(), 5*time.Second)
		defer cancel()
		return request(ctx)
	})
}

// messagesOfLast returns how many messages the last server has stored.
func (c *replicas) messagesOfLast() uint64 {
	info, err := c.running[2].Jsz(nil)
	c.must(err)
	return info.Messages
}
