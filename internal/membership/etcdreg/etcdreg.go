// Package etcdreg elects the leaders of zones with etcd. Each candidate has a lease and a key, and the candidate with
// the oldest key leads. The schedulers (zoned) use it. It is not a lock: a leader whose key has expired leads until it
// learns of another one. Epochs fence off the old one.
//
// A key is "<prefix>/<zone>/<lease in hex>", and its value is the candidate's name. This is the layout of etcd's own
// election recipe. The recipe itself is not used, because with it a leader stops when its lease is lost. Here it does
// not: a zone must not stop because etcd is unreachable. A leader whose key is gone creates a new one. If that is the
// oldest, it starts a new term under the epoch of that key.
//
// A Registry is one candidate. Call its Run once. Observe is safe for concurrent use.
package etcdreg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/membership"
)

const (
	// resignTimeout limits the time to close a session, so that a stopping candidate does not wait for an unreachable
	// etcd.
	resignTimeout = time.Second
	// minBackoff and maxBackoff bound the delay between two sessions. It doubles while sessions fail quickly.
	minBackoff = 20 * time.Millisecond
	maxBackoff = time.Second
)

// DialOptions are for the etcd client of a Registry. They limit the time between attempts to connect to half a second.
// With the defaults of gRPC it grows to two minutes. In this time, leases expire although etcd is back.
func DialOptions() []grpc.DialOption {
	b := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: .2, MaxDelay: maxReconnect}
	return []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: b, MinConnectTimeout: 2 * time.Second})}
}

const maxReconnect = 500 * time.Millisecond

// Config describes a candidate.
type Config struct {
	// Prefix is the prefix of all keys (default "/rubato/leaders"). Clusters that share an etcd need different ones.
	Prefix string
	// Zone is the zone to lead. Candidate is the name of this candidate, unique in the zone.
	Zone, Candidate string
	// TTL is the lifetime of a lease that is not renewed, in whole seconds (1s-60s, default 2s). A failed leader is
	// replaced after this time at the latest. If it is too short, a slow leader is replaced, too. etcd may grant more:
	// at least 1.5 times its own election timeout.
	TTL time.Duration
	// Generation is the first part of epochs. Raise it after etcd was restored from a backup, because its revisions may
	// then be lower than known ones.
	Generation uint64
	// NextGeneration, if set, returns the generation for an empty etcd. See generation.go.
	NextGeneration func(context.Context) (uint64, error)
	// Log receives lost sessions. nil means slog.Default.
	Log *slog.Logger
}

// DefaultConfig has defaults for everything except Zone, Candidate and Generation.
func DefaultConfig() Config { return Config{Prefix: "/rubato/leaders", TTL: 2 * time.Second} }

// Validate reports all errors at once.
func (c *Config) Validate() error {
	var v api.Validator
	v.Add(api.CheckName("zone", c.Zone), api.CheckName("candidate", c.Candidate))
	v.Require(c.Prefix != "" && !strings.HasSuffix(c.Prefix, "/"),
		"prefix %q: want one without a slash at the end", c.Prefix)
	v.Require(c.TTL >= time.Second && c.TTL <= time.Minute && c.TTL%time.Second == 0,
		"TTL %v: want whole seconds, 1s-60s", c.TTL)
	return v.Err()
}

// Registry is a candidate for the leadership of one zone. It does not close the client: do that after Run has
// returned.
type Registry struct {
	client        *clientv3.Client
	cfg           Config
	prefix        string // of the zone's keys, with a trailing slash
	log           *slog.Logger
	warnLongLease sync.Once // warns only once about a lease that is longer than asked for

	stored    atomic.Uint64 // the generation in etcd, or 0
	inbox     *membership.Inbox
	refreshes chan struct{} // signals that the election must be read again
}

var _ membership.Elector = (*Registry)(nil)

// New makes a candidate. It takes part in elections when Run is called.
func New(client *clientv3.Client, cfg Config) (*Registry, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("etcdreg new: %w", err)
	}
	return &Registry{
		client: client, cfg: cfg, prefix: cfg.Prefix + "/" + cfg.Zone + "/", inbox: membership.NewInbox(),
		refreshes: make(chan struct{}, 1),
		log:       cmp.Or(cfg.Log, slog.Default()).With("zone", cfg.Zone, "candidate", cfg.Candidate),
	}, nil
}

// Observe implements membership.Elector.
func (r *Registry) Observe(l membership.Leadership) { r.inbox.Put(l) }

// requestRefresh makes the session read the election, although its watch has reported no change.
func (r *Registry) requestRefresh() { tasks.Notify(r.refreshes) }

// Run implements membership.Elector. It returns nil after ctx is done. While etcd is unreachable it retries. This
// goroutine never waits for etcd, so that an epoch seen in a message takes effect at once.
func (r *Registry) Run(ctx context.Context, changed func(membership.Leadership)) error {
	v := membership.NewView(changed)
	c := &candidate{reg: r, updates: make(chan func(*membership.View))}
	inner, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	go func() { defer close(ended); c.run(inner) }()
	for {
		select {
		case f := <-c.updates:
			f(v)
		case <-r.inbox.Changed():
			v.Observe(r.inbox.Newest())
			r.requestRefresh() // this candidate's key may now be stale
		case <-ctx.Done():
			v.Resign() // before the key is deleted, so that a resignation never makes two leaders
			stop()
			<-ended
			return nil
		}
	}
}

// candidate runs one session after another. It has its own goroutine; the goroutine in Run owns the view.
type candidate struct {
	reg     *Registry
	updates chan func(*membership.View)
}

// withView runs f in the goroutine of Run, which owns the view. It returns false if ctx is done.
func (c *candidate) withView(ctx context.Context, f func(*membership.View)) bool {
	ran := make(chan struct{})
	select {
	case c.updates <- func(v *membership.View) { f(v); close(ran) }:
		<-ran
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *candidate) run(ctx context.Context) {
	delay, stale := minBackoff, false
	for {
		late := false
		if !c.withView(ctx, func(v *membership.View) { late = v.Follows() && !stale }) {
			return
		}
		start := time.Now()
		err := c.campaign(ctx, late)
		if ctx.Err() != nil {
			return
		}
		stale = errors.Is(err, errStaleKey) // then the next key is created at once
		c.reg.log.Warn("election session lost, campaigning again", "err", err)
		if time.Since(start) > maxBackoff {
			delay = minBackoff
		}
		if !tasks.Sleep(ctx, delay/2+rand.N(delay)) { // random, because all candidates lose etcd at the same time
			return
		}
		delay = min(2*delay, maxBackoff)
	}
}

// campaign runs one session and returns why it ended. A leader that lost its key creates the new one at once. A standby
// that lost its key is late: it waits, so that a live leader comes first.
func (c *candidate) campaign(ctx context.Context, late bool) error {
	s, err := c.open(ctx, late)
	if err != nil {
		return err
	}
	err = s.follow(ctx)
	s.close(ctx)
	return err
}
