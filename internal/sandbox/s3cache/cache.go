// Package s3cache is a node's caching proxy for S3 stores, as an http.Handler. It holds no keys: it forwards each
// function's own signed request, so the store authorizes and validates every hit. It knows nothing of sandboxes or of
// terminating TLS, and it does not evict: the node does, through Deps.Changed and Cache.Drop. Everything is safe for
// concurrent use. DESIGN.md has the rules.
package s3cache

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Config is the configuration of a Cache.
type Config struct {
	// Dir holds the entries. New empties it.
	Dir string
	// MaxBytes is the size of the node's cache. One entry gets at most half of it; with 0, nothing is cached.
	MaxBytes int64
}

// Deps is what a Cache needs from its node. All are optional.
type Deps struct {
	// Changed reports the size of an entry, whose key is an api.S3Key: before a transfer with the space that it will
	// need, on each hit, and with 0 when it is gone (also after Drop). upload is set during and at the end of an
	// upload. Calls do not overlap, and are in the order of the changes. Changed may block briefly, and call Drop.
	Changed func(key string, bytes int64, upload bool)
	// Link limits the bytes per second from stores.
	Link *rate.Limiter
	Log  *slog.Logger
}

// warnInterval limits warnings, since a failed disk or store would cause one for each request.
const warnInterval = 10 * time.Second

// Cache holds the entries of all tenants and stores of a node.
type Cache struct {
	cfg      Config
	deps     Deps
	warnings rate.Sometimes
	wake     chan struct{} // the janitor has work
	stop     func()        // stops the janitor, and waits for it

	reportMu sync.Mutex // held during Changed; taken before mu

	mu         sync.Mutex // never held during I/O; taken before segment.mu
	closed     bool
	entries    map[string]*entry
	bytes      int64     // charged for all entries
	transfers  int       // requests that use a file
	files      int64     // created so far; used for their names
	multiparts []*upload // oldest first
	dropped    map[string]bool
	trash      []string // files to remove
	transports map[[2]string]*http.Transport
}

// New returns an empty cache. Close it.
func New(cfg Config, deps Deps) (*Cache, error) {
	if cfg.Dir == "" {
		return nil, errors.New("s3cache: want a directory")
	}
	if err := errors.Join(os.RemoveAll(cfg.Dir), os.MkdirAll(cfg.Dir, 0o700)); err != nil {
		return nil, fmt.Errorf("s3cache clear directory: %w", err)
	}
	deps.Log = cmp.Or(deps.Log, slog.New(slog.DiscardHandler))
	c := &Cache{
		cfg: cfg, deps: deps, warnings: rate.Sometimes{Interval: warnInterval}, wake: make(chan struct{}, 1),
		entries: map[string]*entry{}, dropped: map[string]bool{}, transports: map[[2]string]*http.Transport{},
	}
	stop, done := make(chan struct{}), make(chan struct{})
	c.stop = sync.OnceFunc(func() { close(stop); <-done })
	go func() {
		defer close(done)
		c.janitor(stop)
	}()
	return c, nil
}

// Drop removes an entry, also during a transfer, which still succeeds. It does not block.
func (c *Cache) Drop(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil {
		c.setContentLocked(e, nil)
		for _, u := range slices.Clone(e.uploads) {
			c.endLocked(u)
		}
		c.reportLaterLocked(key)
	}
}

// DropTenant is Drop for all entries of a tenant.
func (c *Cache) DropTenant(tenant string) {
	c.mu.Lock()
	entries := slices.Collect(maps.Values(c.entries))
	c.mu.Unlock()
	for _, e := range entries {
		if e.tenant == tenant {
			c.Drop(e.key)
		}
	}
}

// Close removes all entries, and closes idle connections. After it, Changed is not called, and handlers cache nothing.
func (c *Cache) Close() error {
	c.reportMu.Lock()
	c.mu.Lock()
	c.closed = true
	keys, transports := slices.Collect(maps.Keys(c.entries)), slices.Collect(maps.Values(c.transports))
	c.mu.Unlock()
	c.reportMu.Unlock()
	c.stop()
	for _, key := range keys {
		c.Drop(key)
	}
	for _, t := range transports {
		t.CloseIdleConnections()
	}
	if err := os.RemoveAll(c.cfg.Dir); err != nil {
		return fmt.Errorf("s3cache clear directory: %w", err)
	}
	return nil
}

// report tells the node an entry's current size, so reports cannot be reordered, whoever made the change.
func (c *Cache) report(key string, upload bool) {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	c.mu.Lock()
	closed, bytes := c.closed, int64(0)
	if e := c.entries[key]; e != nil {
		bytes, upload = e.bytes, upload || len(e.uploads) > 0
	}
	c.mu.Unlock()
	if !closed && c.deps.Changed != nil {
		c.deps.Changed(key, bytes, upload && bytes > 0)
	}
}

func (c *Cache) reportLaterLocked(key string) {
	c.dropped[key] = true
	c.wakeJanitor()
}

func (c *Cache) wakeJanitor() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// janitor does what Drop must not wait for, and removes abandoned multipart uploads.
func (c *Cache) janitor(stop <-chan struct{}) {
	tick := time.NewTicker(multipartIdleTimeout / 4)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-c.wake:
		case now := <-tick.C:
			c.expire(now)
		}
		c.mu.Lock()
		keys, trash := slices.Sorted(maps.Keys(c.dropped)), c.trash
		clear(c.dropped)
		c.trash = nil
		c.mu.Unlock()
		for _, key := range keys {
			c.report(key, false)
		}
		for _, path := range trash {
			if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
				c.warn("S3 cache cannot remove a file", err)
			}
		}
	}
}

// warn logs err, unless it is nil.
func (c *Cache) warn(message string, err error) {
	if err != nil {
		c.warnings.Do(func() { c.deps.Log.Warn(message, "err", err) })
	}
}
