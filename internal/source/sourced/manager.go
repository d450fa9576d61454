// Package sourced consumes the sources of a zone while this scheduler leads. It is the shell of package source: it
// connects to brokers, calls functions and stores dead letters, and decides nothing about messages. zoned calls it.
// Manager is safe for concurrent use.
package sourced

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/source"
)

const (
	// MaxSources limits the sources that a zone consumes. Further ones are rejected, or report it as their problem.
	MaxSources = 1000
	// zoneBufferBytes is divided among the sources, and none gets more than sourceBufferBytes. See source.Config.
	zoneBufferBytes   = 512 << 20
	sourceBufferBytes = 32 << 20
	// sweepInterval is how often a leader deletes the spools of sources whose deletion it has missed.
	sweepInterval = time.Hour
	sweepTimeout  = time.Minute
)

// Catalog is the scheduler's copy of the catalog.
type Catalog interface {
	Resources(kind api.ResourceKind, tenant string) []api.Resource
	Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool)
	Account(tenant string) *api.Account
	Target(inv *api.Invocation) (api.Function, bool)
	// Sync returns when the copy has all changes that were committed before.
	Sync(ctx context.Context) error
}

// Zone is the zone's scheduler.
type Zone interface {
	// Leads reports whether it still leads. After a pause of the process, it finds that out first.
	Leads() bool
	// Running lists the unfinished calls whose IDs have a suffix, each with "" or the other zone that has it. Unless
	// complete, some nodes or zones have not reported yet.
	Running(ctx context.Context, suffix string) (calls map[string]string, complete bool, err error)
	// HasCall asks another zone whether it still has a call.
	HasCall(ctx context.Context, zone, id string) (bool, error)
	// Slots returns the zero value if they are not known.
	Slots(ctx context.Context) source.Slots
	// Secret decrypts one.
	Secret(tenant, name string) ([]byte, error)
	// Call runs a call with a payload that has this many messages. The response has the whole result.
	Call(ctx context.Context, inv *api.Invocation, payload []byte, messages int) *wire.Response
}

// Letters stores dead letters, see deadletter.Store.
type Letters interface {
	Add(ctx context.Context, inv *api.Invocation, payload []byte, l deadletter.Letter, force bool) (bool, error)
}

// Deps are what a Manager uses of its scheduler. Brokers and Letters may be nil.
type Deps struct {
	// Tasks runs the calls. They outlive their consumer: its successor waits for them.
	Tasks   *tasks.Group
	Log     *slog.Logger
	Brokers broker.Directory
	Catalog Catalog
	Zone    Zone
	Letters Letters
	// Dir keeps the removed sources that their brokers still have. It may be empty.
	Dir string
	// Changed has a value after sources, secrets, accounts or functions may have changed.
	Changed <-chan struct{}
}

// Manager has one runner for each source of a zone.
type Manager struct {
	zone    string
	deps    Deps
	running chan struct{} // semaphore of Run
	drain   func()
	drained chan struct{} // closed by drain
	busy    atomic.Int64  // sources with running calls, at their last sample

	mu      sync.Mutex
	runners map[string]*runner // by api.Resource.Key; nil unless Run has read the catalog
	active  int                // runners that consume
}

// New returns a Manager that does not run yet.
func New(zone string, deps Deps) *Manager {
	m := &Manager{zone: zone, deps: deps, running: make(chan struct{}, 1), drained: make(chan struct{})}
	m.drain = sync.OnceFunc(func() { close(m.drained) })
	return m
}

// Run consumes until ctx is done, which is the end of the term, or until Drain. It first waits for an earlier Run.
func (m *Manager) Run(ctx context.Context) {
	if !tasks.Send(ctx, m.running, struct{}{}) {
		return
	}
	var runners sync.WaitGroup
	stopSweeping := tasks.Background(ctx, m.sweepPeriodically)
	defer func() {
		stopSweeping()
		runners.Wait()
		m.mu.Lock()
		m.runners, m.active = nil, 0
		m.mu.Unlock()
		<-m.running
	}()
	for {
		for _, r := range m.reconcile() {
			runners.Go(func() { r.run(ctx) })
		}
		select {
		case <-m.deps.Changed:
		case <-m.drained:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Drain stops all sources for good. They briefly wait for their calls, and commit, so that the next leader repeats
// little or nothing. It returns early if ctx is done.
func (m *Manager) Drain(ctx context.Context) {
	if m.drain(); tasks.Send(ctx, m.running, struct{}{}) {
		<-m.running
	}
}

// reconcile gives each runner its source's current definition. It returns the runners that are new.
func (m *Manager) reconcile() (added []*runner) {
	var all []definition
	for _, r := range m.deps.Catalog.Resources(api.KindSource, "") {
		if r.Source.Zone == m.zone || r.Source.Zone == api.AllZones && m.hasBroker(&r) {
			all = append(all, m.define(r))
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.runners
	m.runners, m.active = map[string]*runner{}, 0
	for _, d := range all {
		if d.excluded == nil && m.active == MaxSources {
			d.excluded = m.errFull()
		} else if d.excluded == nil {
			m.active++
		}
		r := old[d.Key()]
		if r != nil && r.id == d.Source.ID {
			delete(old, d.Key())
		} else {
			r = newRunner(m, &d.Resource)
			added = append(added, r)
		}
		r.define(d)
		m.runners[d.Key()] = r
	}
	for _, r := range old {
		r.remove()
	}
	return added
}

func (m *Manager) errFull() error {
	return fmt.Errorf("%w: zone %s consumes %d sources, the limit", api.ErrOverloaded, m.zone, MaxSources)
}

// definition is a source, with what else decides how it runs.
type definition struct {
	api.Resource
	secretRev uint64
	suspended bool
	// excluded says why this zone must not consume the source.
	excluded error
	// deleted: the source no longer exists.
	deleted bool
}

func (m *Manager) define(r api.Resource) definition {
	c := m.deps.Catalog
	account := c.Account(r.Tenant)
	d := definition{Resource: r, suspended: account.Blocked()}
	if secret, ok := c.Resource(api.KindSecret, r.Tenant, r.Source.Secret); ok {
		d.secretRev = secret.Rev
	}
	f, _ := c.Target(newCall(&r))
	if account != nil && !account.Limits.AllowsZone(m.zone) {
		d.excluded = fmt.Errorf("%w: %s", api.ErrDenied, account.Limits.DescribeZones(r.Tenant))
	} else if !api.ZoneAllowed(f.Sites, m.zone) {
		d.excluded = fmt.Errorf("%w: function %s does not run in zone %s (--only-zone)", api.ErrDenied, f.Name, m.zone)
	}
	return d
}

// Brokers returns those that a tenant may use.
func (m *Manager) Brokers(tenant string) []api.Broker {
	if m.deps.Brokers == nil {
		return nil
	}
	all := slices.Clone(m.deps.Brokers.List(tenant))
	for i := range all {
		all[i].Zone = m.zone
	}
	return all
}

func (m *Manager) hasBroker(r *api.Resource) bool {
	return slices.ContainsFunc(m.Brokers(r.Tenant), func(b api.Broker) bool { return b.Name == r.Source.Broker })
}

func (m *Manager) bufferBytes() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return min(sourceBufferBytes, zoneBufferBytes/max(m.active, 1))
}

func (m *Manager) sweepPeriodically(ctx context.Context) {
	for range tasks.Poll(ctx, sweepInterval) {
		if err := m.Sweep(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, api.ErrCutOff) {
			m.deps.Log.Warn("cannot delete the spooled messages of deleted sources", "err", err)
		}
	}
}

// Sweep deletes the spooled messages of sources that no longer exist.
func (m *Manager) Sweep(ctx context.Context) (err error) {
	if m.deps.Brokers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	var syncErr error
	exists := func(tenant, id string) bool {
		if syncErr == nil && !m.exists(tenant, id) { // an outdated copy would not have a new source
			syncErr = m.deps.Catalog.Sync(ctx)
		}
		return syncErr != nil || m.exists(tenant, id)
	}
	for _, s := range m.deps.Brokers.Spoolers() {
		err = errors.Join(err, s.Sweep(ctx, exists))
	}
	return errors.Join(err, syncErr)
}

func (m *Manager) exists(tenant, id string) bool {
	return slices.ContainsFunc(m.deps.Catalog.Resources(api.KindSource, tenant), func(r api.Resource) bool {
		return r.Source.ID == id
	})
}
