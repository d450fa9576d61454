package raftlog

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Limits.
const (
	// MaxPeers limits a coordinator's replicas, since each of them writes every entry.
	MaxPeers = 9
	// MaxInFlight limits the commands and reads in progress. More are rejected as overloaded.
	MaxInFlight = 256
	// maxConns limits the connections from peers, and so what an unauthenticated client can keep open.
	maxConns = 256
)

// Config sets who this replica is, and its timeouts.
type Config struct {
	// ID is the permanent name of this replica. A replica that lost its disk must get a new one,
	// since it has forgotten its votes and what it acknowledged.
	ID string
	// Bind is the TCP address to listen on. Deps.Listener replaces it, if set.
	Bind string
	// Peers has the id of every replica, also of this one, and the address at which the others reach it.
	// It is the first configuration of a new cluster, and must then be equal on all replicas.
	// Later the configuration in the log is used, and an address here only while the one in the log is unreachable.
	Peers map[string]string
	// Dir keeps the log, the vote and the snapshots. Only one process may use it at a time.
	Dir string
	// TLS, if set, is used for both sides of every connection. It should require and verify certificates.
	// Nil means plain TCP, which is only safe on loopback or in a network of the coordinator alone.
	TLS *tls.Config
	// Heartbeat is how long a follower waits for its leader before it starts an election.
	// Election is how long a candidate waits for votes (default 1s each; 50ms-10s). A shorter Election also shortens
	// the default Heartbeat. A failover takes about twice that. With shorter values, a slow disk, a busy machine or a
	// link between continents causes needless elections.
	Heartbeat, Election time.Duration
	// Lease is how long a leader continues without contact with a majority (0-Heartbeat; 0 means Heartbeat). With a
	// shorter one, a leader on a busy machine can step down while the others still follow it. That costs time, and
	// makes nothing safer.
	Lease time.Duration
	// SnapshotThreshold is the number of new entries after which a snapshot is made (default 8192). KeepEntries is how
	// many older entries stay in the log, so that a follower that was briefly down needs no snapshot (default 10240).
	SnapshotThreshold, KeepEntries uint64
}

// DefaultConfig sets everything except ID, Bind, Peers and Dir.
func DefaultConfig() Config {
	return Config{
		Heartbeat: defaultTimeout, Election: defaultTimeout,
		SnapshotThreshold: 8192, KeepEntries: 10240,
	}
}

const defaultTimeout = time.Second

// heartbeat returns the Heartbeat that applies. Raft allows none above Election, which a configuration may set alone.
func (c *Config) heartbeat() time.Duration {
	if c.Heartbeat == defaultTimeout {
		return min(c.Heartbeat, c.Election)
	}
	return c.Heartbeat
}

// Validate reports all errors.
func (c *Config) Validate() error {
	var v api.Validator
	v.Add(api.CheckName("replica id", c.ID))
	v.Require(len(c.Peers) >= 1 && len(c.Peers) <= MaxPeers, "%d peers: want 1-%d", len(c.Peers), MaxPeers)
	v.Require(c.Peers[c.ID] != "", "peers do not name %q itself", c.ID)
	for _, id := range c.peerIDs() {
		v.Add(api.CheckName("peer id", id))
		_, _, err := net.SplitHostPort(c.Peers[id])
		v.Require(err == nil, "peer %s: %w", id, err)
	}
	v.Require(c.Dir != "", "no directory")
	for _, d := range [...]time.Duration{c.Heartbeat, c.Election} {
		v.Require(d >= 50*time.Millisecond && d <= 10*time.Second, "timeout %v: want 50ms-10s", d)
	}
	heartbeat := c.heartbeat()
	v.Require(c.Election >= heartbeat && c.Lease <= heartbeat && (c.Lease == 0 || c.Lease >= 10*time.Millisecond),
		"want 10ms <= lease %v <= heartbeat %v <= election %v", c.Lease, heartbeat, c.Election)
	v.Require(c.SnapshotThreshold >= 1, "snapshot threshold of %d entries: want at least 1", c.SnapshotThreshold)
	return v.Err()
}

// Deps are what Open needs from its caller.
type Deps struct {
	// Log receives the messages of the log. Nil means slog.Default.
	Log *slog.Logger
	// Listener, if set, replaces Config.Bind. Close closes it.
	Listener net.Listener
	// LeaderChanged, if set, is told who leads, from one goroutine and in order. A change that is undone at once may
	// be left out. mine is true only after everything that earlier leaders committed is applied here.
	// It must not call Close.
	LeaderChanged func(leader string, mine bool)
	// CheckReaders returns an error that names the replicas which may not read a version of the log. The leader calls it
	// before it writes the first entry of a version. If it is nil, all replicas must be of this release.
	CheckReaders func(ctx context.Context, version int, replicas []string) error
}

func (d Deps) log() *slog.Logger { return cmp.Or(d.Log, slog.Default()) }

func (c *Config) peerIDs() []string { return slices.Sorted(maps.Keys(c.Peers)) }
