package catalogcache

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// copyRetryDelay is the delay after an attempt to copy has failed.
	copyRetryDelay = time.Second
	// lookupInterval is how often an artifact is looked up at first while somebody else copies it. The interval grows
	// up to maxLookupInterval.
	lookupInterval    = 100 * time.Millisecond
	maxLookupInterval = time.Second
	// prefetchLease is how long a copy for a start check continues after the check has last asked for it.
	prefetchLease = 30 * time.Second
	// The oldest maxLogged pending functions are logged after each logInterval.
	logInterval = 30 * time.Second
	maxLogged   = 10
	// The size classes are: below 512 KiB, below 4 MiB, and so on. An artifact only waits for others of its class.
	sizeClasses = 5
)

// laneWidths are the concurrent copies of each class. Small artifacts mostly wait for round trips. The link's
// pace.Window limits the bytes in flight.
var laneWidths = [sizeClasses]int{16, 4, 1, 1, 1}

func sizeClass(bytes int64) int { return min(bits.Len64(uint64(bytes)>>17)/3, sizeClasses-1) }

// copier copies the artifacts of pending changes and of start checks from the hub. Each artifact is copied once,
// however many of them need it, and only as long as one does.
type copier struct {
	deps *Deps
	zone string
	// active reports whether this scheduler copies. Otherwise it waits for the leader's copy, which saves bandwidth.
	active func() bool
	lanes  [sizeClasses]chan struct{} // semaphores
	// finished has the copies for complete.
	finished chan *artifactCopy

	// Only Cache.follow changes pending, its values and artifactCopy.done. So it reads them without mu.
	mu      sync.Mutex
	pending map[string]*pendingChange // by function ID
	running map[string]*artifactCopy  // by key
}

// artifactCopy is the copy of one artifact.
type artifactCopy struct {
	key    string
	bytes  int64
	users  map[string]bool // IDs of pending functions
	lease  *time.Timer     // runs while a start check needs the artifact; nil otherwise
	cancel context.CancelFunc
	done   bool

	copied int64
	err    error // of the last attempt
}

func newCopier(deps *Deps, zone string, active func() bool) *copier {
	c := &copier{
		deps: deps, zone: zone, active: active, finished: make(chan *artifactCopy),
		pending: map[string]*pendingChange{}, running: map[string]*artifactCopy{},
	}
	for i := range c.lanes {
		c.lanes[i] = make(chan struct{}, laneWidths[i])
	}
	return c
}

// add makes a function's change pending, in place of an earlier one. Copies that both need continue.
func (c *copier) add(f *api.Function, published api.Published, missing map[string]int64) *pendingChange {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &pendingChange{function: *f, published: published, copies: map[string]*artifactCopy{}, since: time.Now()}
	var total int64
	for key, bytes := range missing {
		p.copies[key] = c.startLocked(key, bytes)
		p.copies[key].users[f.ID()] = true
		total += bytes
	}
	if old := c.pending[f.ID()]; old != nil {
		p.since = old.since
		c.releaseLocked(old, p.copies)
	}
	c.pending[f.ID()] = p
	c.deps.Log.Info("function pending until its code is at this site", "function", f.ID(), "version", f.Version,
		"bytes", total)
	return p
}

// prefetch copies an artifact for a start check, or renews the lease of that copy.
func (c *copier) prefetch(key string, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.startLocked(key, bytes)
	if a.lease != nil {
		a.lease.Reset(prefetchLease)
		return
	}
	a.lease = time.AfterFunc(prefetchLease, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		a.lease = nil
		c.cancelIfUnusedLocked(a)
	})
}

// startLocked returns the running copy of an artifact, and starts it if there is none.
func (c *copier) startLocked(key string, bytes int64) *artifactCopy {
	if c.running[key] == nil {
		ctx, cancel := context.WithCancel(c.deps.Tasks.Ctx)
		a := &artifactCopy{key: key, bytes: bytes, users: map[string]bool{}, cancel: cancel}
		c.running[key] = a
		c.deps.Tasks.Go(func() { c.run(ctx, a) })
	}
	return c.running[key]
}

func (c *copier) cancelIfUnusedLocked(a *artifactCopy) {
	if c.running[a.key] == a && len(a.users) == 0 && a.lease == nil {
		a.cancel()
		delete(c.running, a.key)
	}
}

// remove drops a function's pending change, if it has one.
func (c *copier) remove(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.pending[id]; p != nil {
		delete(c.pending, id)
		c.releaseLocked(p, nil)
	}
}

// releaseLocked cancels the copies that only p needs, except for those in keep.
func (c *copier) releaseLocked(p *pendingChange, keep map[string]*artifactCopy) {
	for key, a := range p.copies {
		if a.done || keep[key] == a {
			continue
		}
		delete(a.users, p.function.ID())
		c.cancelIfUnusedLocked(a)
	}
}

// complete takes a copy from finished, and returns the changes that have waited for it.
func (c *copier) complete(a *artifactCopy) (changes []*pendingChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[a.key] != a { // it was canceled at the last moment
		return nil
	}
	a.cancel()
	a.done, a.copied, a.err = true, a.bytes, nil
	delete(c.running, a.key)
	for _, id := range slices.Sorted(maps.Keys(a.users)) {
		changes = append(changes, c.pending[id])
	}
	return changes
}

// run retries until the artifact is at the site or ctx is done. It holds its lane during a pause, which limits the rate
// of attempts however many artifacts are missing.
func (c *copier) run(ctx context.Context, a *artifactCopy) {
	lane := c.lanes[sizeClass(a.bytes)]
	turn := &claim{deps: c.deps, key: objectstore.CopyClaimKey(a.key), zone: c.zone}
	defer turn.release(ctx)
	wait := lookupInterval
	for ctx.Err() == nil && tasks.Send(ctx, lane, struct{}{}) {
		pause := c.attempt(ctx, a, turn, wait)
		wait = min(wait+wait/20, maxLookupInterval)
		tasks.Sleep(ctx, pause)
		<-lane
		if pause == 0 {
			tasks.Send(ctx, c.finished, a)
			return
		}
	}
}

// attempt returns the pause before the next attempt, or 0 if none is needed. It is wait if somebody else copies.
func (c *copier) attempt(ctx context.Context, a *artifactCopy, turn *claim, wait time.Duration) time.Duration {
	report := func(copied int64, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		a.copied, a.err = copied, err
	}
	if _, err := c.deps.Objects.Stat(ctx, a.key); err == nil {
		return 0
	}
	copies := c.active() && turn.acquire(ctx)
	if !copies {
		return wait
	}
	ctx, stop := context.WithCancel(ctx)
	var keeper sync.WaitGroup
	keeper.Go(func() {
		defer stop()
		turn.keep(ctx, func() (int64, bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			return a.copied, a.err != nil
		})
	})
	err := c.deps.Fetch(ctx, a.key, report)
	stop()
	keeper.Wait()
	if !turn.held {
		report(0, nil)
		return wait
	}
	if errors.Is(err, api.ErrNotFound) {
		c.mu.Lock()
		functions := slices.Sorted(maps.Keys(a.users))
		c.mu.Unlock()
		c.deps.Log.Error("the artifact of a function is not at the hub: deploy the function again",
			"functions", functions, "artifact", a.key)
	} else if err != nil {
		report(0, err)
		return copyRetryDelay
	}
	return 0
}

func (c *copier) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending)
}

// countSince counts the functions that have been pending since a time, or longer.
func (c *copier) countSince(at time.Time) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.pending {
		if !p.since.After(at) {
			n++
		}
	}
	return n
}

func (c *copier) isPending(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending[id] != nil
}

// artifacts returns the keys of all artifacts that pending changes need, including those that are at the site.
func (c *copier) artifacts() map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := map[string]bool{}
	for _, p := range c.pending {
		for key := range artifactsOf(&p.function, p.published) {
			keys[key] = true
		}
	}
	return keys
}

func (c *copier) list() (out []Pending) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for id, p := range c.pending {
		v := Pending{Function: id, Version: p.function.Version, WaitedMs: now.Sub(p.since).Milliseconds()}
		for _, key := range slices.Sorted(maps.Keys(p.copies)) {
			a := p.copies[key]
			if v.Bytes, v.CopiedBytes = v.Bytes+a.bytes, v.CopiedBytes+a.copied; a.err != nil {
				v.Error = a.err.Error()
			}
		}
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b Pending) int {
		return cmp.Or(cmp.Compare(b.WaitedMs, a.WaitedMs), cmp.Compare(a.Function, b.Function))
	})
	return out
}

// logProgress logs the pending functions at an interval, until ctx is done.
func (c *copier) logProgress(ctx context.Context) {
	tasks.Every(ctx, logInterval, func() {
		all := c.list()
		for _, p := range all[:min(len(all), maxLogged)] {
			log := c.deps.Log.With("function", p.Function, "version", p.Version, "copied_bytes", p.CopiedBytes,
				"bytes", p.Bytes, "pending_functions", len(all))
			if p.Error != "" {
				log.Warn("cannot copy the code of a function to this site; retrying", "err", p.Error)
			} else {
				log.Info("function still pending")
			}
		}
	})
}
