package catalogcache

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// A revocation, a removal and a suspension win over an older copy. Revisions cannot tell which copy is older, since a
// restored catalog counts them again. So the values do: a revocation is final, and the others have times that only
// grow.

// outranks reports whether r denies access that an older copy grants. other may have no value.
func outranks(r, other *api.Resource) bool {
	switch {
	case r.Revocation != nil:
		return other.Revocation == nil
	case r.Token != nil:
		return r.Token.RevokedMs != 0 && (other.Token == nil || other.Token.RevokedMs == 0)
	case r.Account != nil:
		return r.Account.Blocked() &&
			(other.Account == nil || !other.Account.Blocked() && other.Account.SinceMs < r.Account.SinceMs)
	case r.Issuer != nil:
		return r.Issuer.RemovedMs != 0 &&
			(other.Issuer == nil || other.Issuer.RemovedMs == 0 && other.Issuer.AddedMs < r.Issuer.RemovedMs)
	}
	return false
}

// stampAfter makes the times of r later than those of the value that it replaces, whatever the clocks say.
func stampAfter(r, old *api.Resource, now time.Time) {
	if a, was := r.Account, old.Account; a != nil && was != nil {
		if a.SinceMs = max(a.SinceMs, was.SinceMs); a.State != was.State {
			a.SinceMs = max(a.SinceMs, was.SinceMs+1)
		}
	}
	switch i, was := r.Issuer, old.Issuer; {
	case i == nil:
	case was == nil:
		i.AddedMs = now.UnixMilli()
	case i.RemovedMs != 0:
		i.AddedMs, i.RemovedMs = was.AddedMs, max(i.RemovedMs, was.RemovedMs, was.AddedMs+1)
	case was.RemovedMs != 0:
		i.AddedMs = max(now.UnixMilli(), was.RemovedMs+1)
	default:
		i.AddedMs = was.AddedMs
	}
}

// held has the keys of the resources that this scheduler keeps although the coordinator has an older state, or none.
// In the Index they have the coordinator's revision, or 0, so that an operator can write them again.
type held struct {
	mu   sync.Mutex
	keys map[string]bool
}

// set reports whether it has changed anything.
func (h *held) set(key string, is bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	was := h.keys[key]
	if delete(h.keys, key); is {
		h.keys[key] = true
	}
	return was != is
}

func (h *held) list() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.keys))
}

// Saved returns which accounts, tokens and issuers this scheduler has on its disk, without its name.
func (c *Cache) Saved() wire.Saved {
	keys := c.held.list()
	s := wire.Saved{Diverged: c.diverged.Load(), Held: keys[:min(len(keys), wire.MaxHeld)], HeldCount: len(keys)}
	if !s.Diverged && c.behind.Load() == 0 {
		s.Revision = c.file.journal.saved.Load()
	}
	return s
}

// checkAccessSum compares the copy with the coordinator's catalog, if it has all its changes. They differ if a restored
// catalog has passed the copy's revision while this scheduler was disconnected.
func (c *Cache) checkAccessSum(ch *wire.CatalogChanges) {
	if ch.AccessSum == 0 || c.since == 0 || ch.Latest != c.since || ch.AccessSum == c.accessSum.Wire() {
		return
	}
	if !c.diverged.Swap(true) {
		c.deps.Log.Error("the coordinator has other tenants and tokens than this scheduler: " +
			"if it was restored from a backup, restart all schedulers")
		tasks.Notify(c.savedChanged)
	}
}

// SavedChanged gets a signal when Saved has changed. It is for one reader.
func (c *Cache) SavedChanged() <-chan struct{} { return c.savedChanged }

// withoutInvalid removes the accounts, tokens and issuers that no coordinator would have stored.
func (c *Cache) withoutInvalid(received []api.Resource) []api.Resource {
	return slices.DeleteFunc(received, func(r api.Resource) bool {
		if !r.Kind.IsAccess() && r.Account == nil && r.Token == nil && r.Issuer == nil {
			return false
		}
		err := r.Validate()
		if err != nil {
			c.deps.Log.Error("ignored an invalid tenant, token or issuer", "err", err)
		}
		return err != nil
	})
}

// keepDenials replaces the coordinator's resources by those of the Index that outrank them.
func (c *Cache) keepDenials(received []api.Resource) {
	for i := range received {
		r := &received[i]
		if !r.Kind.IsAccess() {
			continue
		}
		own, _ := c.Resource(r.Kind, r.Tenant, r.Name)
		if outranks(&own, r) {
			*r = c.hold(own, r.Rev)
		} else {
			c.held.set(r.Key(), false)
		}
	}
}

// hold returns own with the coordinator's revision.
func (c *Cache) hold(own api.Resource, revision uint64) api.Resource {
	if c.held.set(own.Key(), true) {
		c.heldLog.Do(func() {
			c.deps.Log.Error(`the coordinator lacks changes of tenants, tokens or issuers, so the local ones stay in `+
				`use: "rubato doctor" lists them`, "first", own.Key())
		})
	}
	own.Rev = revision
	return own
}

// unknownAccess returns what becomes of an account, a token or an issuer that the coordinator does not know. lost: it
// has most likely lost its data.
func (c *Cache) unknownAccess(own api.Resource, lost bool) api.Resource {
	gone := api.Resource{Kind: own.Kind, Tenant: own.Tenant, Name: own.Name}
	switch denies := outranks(&own, &gone); {
	case denies && own.Account == nil: // nobody else accepts it either, unless a restore brings it back
		own.Rev = 0
		return own
	case denies || lost:
		return c.hold(own, 0)
	}
	c.held.set(own.Key(), false)
	return gone
}

// changedAccess returns the accounts, tokens and issuers that differ from those in the Index.
func (x *Index) changedAccess(received []api.Resource) (changed []api.Resource) {
	for _, r := range received {
		if !r.Kind.IsAccess() {
			continue
		}
		if own, _ := x.Resource(r.Kind, r.Tenant, r.Name); !reflect.DeepEqual(own, r) {
			changed = append(changed, r)
		}
	}
	return changed
}
