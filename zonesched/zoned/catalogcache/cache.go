// Package catalogcache is a scheduler's copy of the coordinator's catalog: functions, their published versions, and
// operators' settings. Cache follows the coordinator and keeps a file, so that a zone can restart without it. Deployer
// sends changes to the coordinator. Gateways and the other components of zoned call both, concurrently.
package catalogcache

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
)

// Config of a Cache. Site is empty at the hub.
type Config struct {
	Zone, Site string
	Dir        string        // of the file
	Interval   time.Duration // of pulls without an announcement
}

// Listener receives the catalog's changes, one at a time, after they have become visible in the Index.
type Listener interface {
	// FunctionsChanged gets new versions, their functions' published versions, and the IDs or keys of deleted ones.
	FunctionsChanged(functions, published []api.Function, deleted []string)
	// SettingsChanged gets the settings of all zones. The revision is 0 if they come from a file or another scheduler.
	SettingsChanged(all map[string]string, revision uint64)
	// ResourcesChanged gets the resources that were set or deleted. After a start it gets them all.
	ResourcesChanged(changed []api.Resource)
	// SharesChanged gets the rows of the table of shares that name this zone.
	SharesChanged(own []api.Share)
}

// Deps are what a Cache uses of its scheduler. Objects, Fetch and Linked are as in zoned.Deps; Linked is not nil.
type Deps struct {
	Tasks    *tasks.Group
	Conn     *messaging.Conn
	Log      *slog.Logger
	Listener Listener
	Leads    func() bool
	Objects  objectstore.Store
	Fetch    func(ctx context.Context, key string, report func(copied int64, err error)) error
	Linked   func(ctx context.Context) error
	// Sign returns the hub key's signature, or says why the scheduler has no key. If it is nil, nothing is signed.
	Sign func(message []byte) ([]byte, error)
	// HubTime gets the coordinator's clock after each pull. It may be nil.
	HubTime func(time.Time)
}

const (
	requestTimeout = 5 * time.Second
	// confirmTimeout limits the wait for the coordinator at startup, if there is a copy to fall back on.
	confirmTimeout = time.Second
	// startupInterval is how often a scheduler without a catalog asks for one.
	startupInterval = 100 * time.Millisecond
	// warnAfter is when a scheduler logs that it still has no catalog.
	warnAfter = 10 * time.Second
	// firstCopiesTimeout is how long a site that starts without a catalog waits for pending functions. It then accepts
	// calls of the others.
	firstCopiesTimeout = 8 * time.Second
	clockSkew          = time.Second
)

// Cache keeps an Index up to date.
type Cache struct {
	Index
	cfg       Config
	deps      Deps
	file      *file
	artifacts *artifacts
	copier    *copier
	refresh   chan struct{}
	loaded    chan struct{}
	// asOf: the copy has everything that the coordinator had at this time.
	asOf     atomic.Pointer[time.Time]
	revision atomic.Uint64 // of the copy, for those who wait for a change
	// restored is set if the coordinator's catalog is older than the copy.
	restored atomic.Bool
	// trouble is why the copy does not follow the coordinator.
	trouble trouble
	// diverged is set when the copy may have missed changes, whatever its revision is. Only startOver clears it.
	diverged     atomic.Bool
	behind       atomic.Int64 // consecutive pulls that found the catalog below since
	relayed      atomic.Int64 // consecutive pulls that only succeeded through a peer
	held         held
	heldLog      rate.Sometimes
	savedChanged chan struct{}
	// bootstrapped is when the first pull was complete, if the scheduler has started without any copy.
	bootstrapped atomic.Pointer[time.Time]

	// Owned by follow.

	firstPull time.Time // when the first one was complete
	// since is 0 at startup, so that the first pull fetches everything: the catalog may have been restored from a
	// backup.
	since uint64
	view  uint64 // see wire.CatalogPull; 0 except at a joined site
	// listed has artifacts that the site had at the beginning of an incomplete first pull.
	listed map[string]bool
	// unsaved are the changes of access in the pages of an incomplete pull.
	unsaved   []api.Resource
	accessSum catalog.AccessSum // of the Index
	// fallback: there is a copy from a file or another scheduler. It may lack the latest functions, so it is used only
	// if the coordinator does not reply.
	fallback bool
	// unconfirmed are the functions of that copy which the coordinator has not sent yet.
	unconfirmed map[string]bool
	// unconfirmedResources is the same for resources, by key.
	unconfirmedResources map[string]api.Resource
	received             bool // the coordinator has sent a function that is not a model
}

// New returns an empty cache.
func New(cfg Config, deps Deps) *Cache {
	c := &Cache{
		cfg: cfg, deps: deps, refresh: make(chan struct{}, 1), loaded: make(chan struct{}), unconfirmed: map[string]bool{},
		unconfirmedResources: map[string]api.Resource{}, held: held{keys: map[string]bool{}},
		heldLog: rate.Sometimes{Interval: time.Minute}, savedChanged: make(chan struct{}, 1),
	}
	c.settings.Store(&map[string]string{})
	c.file = newFile(cfg.Dir, deps.Log, c.encode, func() { tasks.Notify(c.savedChanged) })
	if cfg.Site != "" {
		c.file.promptBytes = promptAtSite
	}
	c.artifacts = newArtifacts(&c.deps, c.artifactsInUse, c.artifactsAdded)
	c.copier = newCopier(&c.deps, cfg.Zone, func() bool { return !c.isLoaded() || deps.Leads() })
	return c
}

// Load reads the file. Call it once, before Start.
func (c *Cache) Load() error {
	if err := os.MkdirAll(c.cfg.Dir, 0o700); err != nil {
		return fmt.Errorf("zoned dir: %w", err)
	}
	s, err := c.file.read()
	if err == nil && s.Version != 0 {
		c.useFallback(s)
	}
	return err
}

// Start starts the cache's goroutines.
func (c *Cache) Start() {
	ctx := c.deps.Tasks.Ctx
	c.deps.Tasks.Go(func() { c.follow(ctx) })
	c.deps.Tasks.Go(func() { c.file.keepSaved(ctx) })
	c.deps.Tasks.Go(func() { c.servePeers(ctx) })
	c.deps.Tasks.Go(func() { c.copier.logProgress(ctx) })
	c.deps.Tasks.Go(func() { c.artifacts.collect(ctx, func() bool { return c.deps.Leads() && c.fresh() }) })
}

// Loaded is closed once there is a catalog, even an empty one: from the coordinator, or else from the file or another
// scheduler. Until then the Index finds nothing, so the scheduler must neither accept calls nor lead.
func (c *Cache) Loaded() <-chan struct{} { return c.loaded }

func (c *Cache) isLoaded() bool {
	select {
	case <-c.loaded:
		return true
	default:
		return false
	}
}

// Ready returns an error until Loaded is closed.
func (c *Cache) Ready() error {
	if c.isLoaded() {
		return nil
	}
	advice := ""
	if c.cfg.Site != "" {
		advice = fmt.Sprintf("; site %s needs its link to the hub when it starts for the first time", c.cfg.Site)
	}
	return fmt.Errorf("%w: this scheduler has no catalog of functions yet: neither the coordinator nor another "+
		"scheduler of zone %s has replied%s", api.ErrUnavailable, c.cfg.Zone, advice)
}

// Announced takes the revision that the coordinator has announced.
func (c *Cache) Announced(revision uint64) {
	c.trouble.announced(revision, c.revision.Load())
	if revision != c.revision.Load() {
		tasks.Notify(c.refresh)
	}
}

// Covers reports whether the copy has everything that the coordinator had at a time, and nothing is pending. If the
// copy is older, it starts a pull.
func (c *Cache) Covers(at time.Time) bool {
	if t := c.asOf.Load(); t != nil && t.After(at.Add(clockSkew)) {
		return c.copier.count() == 0
	}
	tasks.Notify(c.refresh)
	return false
}

// fresh reports whether the copy is complete and up to date.
func (c *Cache) fresh() bool {
	t := c.asOf.Load()
	return t != nil && time.Since(*t) < 3*c.cfg.Interval
}

// Revision returns that of the copy. It is 0 until the coordinator has replied.
func (c *Cache) Revision() uint64 { return c.revision.Load() }

// AwaitRevision returns when the copy has a revision, and the Listener has got its changes.
func (c *Cache) AwaitRevision(ctx context.Context, revision uint64) error {
	return c.await(ctx, "", func() bool { return c.revision.Load() >= revision })
}

// await pulls until done reports true. id is the function that it waits for, or "".
func (c *Cache) await(ctx context.Context, id string, done func() bool) error {
	t := time.NewTicker(5 * time.Millisecond)
	defer t.Stop()
	for first := true; !done(); first = false {
		if c.restored.Load() {
			return fmt.Errorf("%w: the coordinator's catalog is older than that of zone %s: "+
				"if it was restored from a backup, restart the zone's schedulers", api.ErrUnavailable, c.cfg.Zone)
		}
		if first || !c.copier.isPending(id) { // pulls would only slow down the copy
			tasks.Notify(c.refresh)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: the catalog has not reached zone %s", api.ErrDeadline, c.cfg.Zone)
		case <-c.deps.Tasks.Ctx.Done():
			return fmt.Errorf("%w: the scheduler has stopped", api.ErrUnavailable)
		}
	}
	return nil
}

// follow pulls changes after each announcement of one, and at an interval. Without a catalog, it asks other schedulers
// first, since the coordinator may be down.
func (c *Cache) follow(ctx context.Context) {
	t := time.NewTicker(c.cfg.Interval)
	defer t.Stop()
	warn := time.After(warnAfter)
	for {
		fromPeer := !c.isLoaded() && !c.fallback && c.loadFromPeer(ctx)
		if err := c.pullAll(ctx); err != nil && ctx.Err() == nil {
			c.deps.Log.Debug("cannot fetch the catalog", "err", err)
		}
		if !c.isLoaded() && c.fallback {
			if !fromPeer {
				c.loadFromPeer(ctx) // the file can be a minute older than the catalog that the zone uses
			}
			close(c.loaded)
		}
		if !c.idle(ctx, t.C, warn) {
			return
		}
	}
}

// idle applies completed copies until the next pull is due. It returns false if ctx is done first.
func (c *Cache) idle(ctx context.Context, interval, warn <-chan time.Time) bool {
	var retry <-chan time.Time
	if !c.isLoaded() {
		retry = time.After(startupInterval)
	}
	for {
		select {
		case a := <-c.copier.finished:
			c.copied(a)
			continue
		case <-c.refresh:
		case <-retry:
		case <-interval:
		case <-warn:
			if err := c.Ready(); err != nil {
				c.deps.Log.Warn("the zone accepts no calls yet", "err", err)
			}
		case <-ctx.Done():
			return false
		}
		return true
	}
}

// pullAll fetches all changes. In a new cluster there are none, and the empty catalog counts as loaded.
func (c *Cache) pullAll(ctx context.Context) (err error) {
	started := time.Now()
	defer func() { c.listed = nil }()
	for more := true; more; {
		if more, err = c.pull(ctx); err != nil {
			return err
		}
	}
	if c.firstPull.IsZero() {
		c.firstPull = time.Now()
		if !c.fallback {
			c.bootstrapped.Store(new(c.firstPull))
		}
	}
	if !c.isLoaded() && (c.fallback || c.copier.count() == 0 || time.Since(c.firstPull) > firstCopiesTimeout) {
		c.file.markDirty()
		close(c.loaded)
	}
	c.asOf.Store(&started)
	return nil
}

// pull fetches one page of changes.
func (c *Cache) pull(ctx context.Context) (more bool, err error) {
	timeout := requestTimeout
	if !c.isLoaded() && c.fallback {
		timeout = confirmTimeout
	}
	requestCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var ch wire.CatalogChanges
	request := &wire.CatalogPull{Since: c.since, Zone: c.cfg.Zone, Reads: catalog.LogVersion, View: c.view}
	err = c.deps.Conn.Request(requestCtx, wire.SubjectCatalog, request, &ch)
	throughPeer := err != nil && c.cfg.Site != "" && c.isLoaded()
	if throughPeer {
		ch, err = c.pullThroughPeer(ctx, request)
	}
	if throughPeer && err == nil {
		c.relayed.Add(1)
	} else {
		c.relayed.Store(0)
	}
	if err != nil {
		return false, err
	}
	c.trouble.replied(&ch)
	if ch.Code != api.CodeOK {
		return false, ch.Code.Err("catalog")
	}
	if c.deps.HubTime != nil && ch.UnixMs != 0 {
		c.deps.HubTime(time.UnixMilli(ch.UnixMs))
	}
	c.detectRestore(ch.Latest)
	if ch.Reset && c.behind.Load() > 0 { // see detectRestore
		return false, nil
	}
	if ch.Reset {
		c.startOver(ch.View)
	}
	if ch.Rev <= c.since {
		c.checkAccessSum(&ch)
		return false, nil
	}
	c.artifacts.copies.Referencing.RLock() // so that no copy is deleted just before it is needed
	defer c.artifacts.copies.Referencing.RUnlock()
	missing, err := c.missingArtifacts(ctx, &ch)
	if err != nil {
		return false, err
	}
	ch.Resources = c.withoutInvalid(ch.Resources)
	c.keepDenials(ch.Resources)
	c.confirm(&ch)
	c.since, c.unsaved = ch.Rev, append(c.unsaved, c.changedAccess(ch.Resources)...)
	c.changeResources(ch.Resources) // first, so that a function never lacks its secret
	c.changeFunctions(&ch, missing)
	c.revision.Store(c.since)
	if ch.PolicyRev > 0 {
		c.changeSettings(ch.Policy, ch.PolicyRev)
	}
	if ch.SharesRev > 0 {
		c.deps.Listener.SharesChanged(ch.Shares)
	}
	if !ch.More {
		c.checkAccessSum(&ch)
		c.file.journal.add(c.unsaved, c.since)
		c.unsaved = nil
		c.file.markDirty()
	}
	return ch.More, nil
}

// startOver prepares for a full pull of a joined site's new view. confirm then deletes all that it lacks.
func (c *Cache) startOver(view uint64) {
	c.since, c.view, c.received = 0, view, true
	c.diverged.Store(false)
	for id := range c.EachFunction {
		c.unconfirmed[id] = true
	}
	for _, p := range c.Pending() {
		c.unconfirmed[p.Function] = true
	}
	for _, r := range c.Resources("", "") {
		c.unconfirmedResources[r.Key()] = r
	}
}

// useFallback starts from the copy of a file or another scheduler.
func (c *Cache) useFallback(s snapshot) {
	c.since, c.received = 0, false // the next pull fetches everything, even if one was interrupted
	for i := range s.Functions {
		c.unconfirmed[s.Functions[i].ID()] = true
	}
	for _, r := range s.Resources {
		c.unconfirmedResources[r.Key()] = r
	}
	c.changeResources(s.Resources)
	c.change(s.Functions, s.Published, nil)
	c.changeSettings(s.Policy, 0)
	c.fallback = true
}

// confirm adds to the last page of a pull, as deleted, what the fallback has and the coordinator does not know.
// Revocations and suspensions stay.
func (c *Cache) confirm(ch *wire.CatalogChanges) {
	for i := range ch.Functions {
		delete(c.unconfirmed, ch.Functions[i].ID())
		c.received = c.received || !ch.Functions[i].IsModel() // discovery adds models to a catalog that was lost, too
	}
	for i := range ch.Resources {
		delete(c.unconfirmedResources, ch.Resources[i].Key())
	}
	if ch.More || len(c.unconfirmed)+len(c.unconfirmedResources) == 0 {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(c.unconfirmedResources)) {
		// A joined site loses accounts and issuers with its tenants.
		if r := c.unconfirmedResources[key]; r.Kind.IsAccess() && (c.view == 0 || r.Token != nil) {
			ch.Resources = append(ch.Resources, c.unknownAccess(r, !c.received))
		} else if c.received {
			ch.Resources = append(ch.Resources, api.Resource{Kind: r.Kind, Tenant: r.Tenant, Name: r.Name})
		}
	}
	if c.received {
		ch.Deleted = append(ch.Deleted, slices.Sorted(maps.Keys(c.unconfirmed))...)
	} else { // most likely the coordinator has lost its data: keep what runs
		c.deps.Log.Error("the coordinator has no functions, so the local copy stays in use: "+
			"restore the coordinator from a backup, or deploy the functions again", "functions", len(c.unconfirmed))
	}
	clear(c.unconfirmed)
	clear(c.unconfirmedResources)
}

// detectRestore logs an error if the coordinator's catalog is older than this copy several times in a row. Once is
// normal: a replaced leader can be behind for a moment. If the catalog was restored from a backup, its version numbers
// no longer mean what the zone, its predictor and its nodes assume. A restart repairs that, and at a joined site also
// catalog.FinishRestore.
func (c *Cache) detectRestore(latest uint64) {
	const threshold = 3
	if latest == 0 || latest >= c.since {
		c.restored.Store(false)
		if c.behind.Swap(0) > 0 {
			tasks.Notify(c.savedChanged)
		}
		return
	}
	defer tasks.Notify(c.savedChanged)
	if c.behind.Add(1) >= threshold && !c.restored.Swap(true) {
		c.diverged.Store(true)
		c.deps.Log.Error("the coordinator's catalog is older than this scheduler's: "+
			"if it was restored from a backup, rubato doctor names the next step", "revision", latest, "seen", c.since)
	}
}

func (c *Cache) change(functions []api.Function, published map[string]api.Published, deleted []string) {
	if versions, deleted := c.apply(functions, published, deleted); len(functions)+len(deleted) > 0 {
		c.file.noteChange()
		c.artifacts.noteUsed(functions, published)
		c.deps.Listener.FunctionsChanged(functions, versions, deleted)
	}
}

func (c *Cache) changeSettings(all map[string]string, revision uint64) {
	old := c.settings.Swap(&all)
	if !maps.Equal(*old, all) {
		c.file.noteChange()
	}
	c.deps.Listener.SettingsChanged(all, revision)
}
