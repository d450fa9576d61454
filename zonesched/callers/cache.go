package callers

import (
	"time"
	"unsafe"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
)

// Limits of what is remembered for idempotency keys. Above a limit in bytes, the tenant with the most loses its oldest
// entry. Keys have their own limit, so that large results evict none.
const (
	cacheTTL = 10 * time.Minute
	// maxCacheBytes fits about 80,000 small results. A retry whose result was evicted gets ResultGone.
	maxCacheBytes = 64 << 20
	// maxKeyBytes fits about 670,000 keys. A retry whose key was evicted runs again.
	maxKeyBytes = 128 << 20
)

// usedKey is the idempotency key of a call that must not run again.
type usedKey struct{ key, tenant string }

// ResultGone returns the response to the retry of a call whose result was evicted or lost. It is no rejection, which
// would tell the caller that the call has not run.
func ResultGone(id string) *wire.Response {
	const why = "a call with this idempotency key has completed, but its result is no longer stored"
	return &wire.Response{ID: id, Code: api.CodeExists, Message: why}
}

// cache stores the key of a call, and its result.
func (c *Callers) cache(now time.Time, k *api.Keyed, a *wire.Response) {
	c.keys.Put(now, k.Tenant, k.Key, usedKey{k.Key, k.Tenant}, recent.StringBytes(k.Key, k.Tenant))
	if a.Code == api.CodeExists { // another scheduler has only the key
		return
	}
	keyBytes := int(unsafe.Sizeof(*k)) + recent.StringBytes(k.Key, k.Digest, k.Inputs, k.Tenant, k.Proof)
	c.results.Put(now, k.Tenant, k.Key, wire.Kept{Call: k, Response: a}, keyBytes+recent.ResponseBytes(a))
}

// Remembered returns what another scheduler of the zone needs to know after it has started, oldest first.
func (c *Callers) Remembered(now time.Time) (all []wire.Kept) {
	evicted := ResultGone("")
	c.keys.Expire(now)
	for k := range c.keys.Values {
		kept, hasResult := c.results.Get(now, k.key)
		if !hasResult {
			kept = wire.Kept{Call: &api.Keyed{Key: k.key, Tenant: k.tenant}, Response: evicted}
		}
		all = append(all, kept)
	}
	return all
}

// Retention says how long the results of calls with an idempotency key, or the keys themselves, are kept now.
type Retention struct {
	// Age is that of the entry that was evicted last. It is the full 10 minutes if none was evicted for a minute.
	Age time.Duration
	// Tenant has lost that entry, since its entries take the most memory. It is empty without an eviction.
	Tenant string
}

// evictionWindow is how long an eviction determines the Retention.
const evictionWindow = time.Minute

// Retention returns that of results.
func (c *Callers) Retention(now time.Time) Retention { return retention(now, c.results.LastEviction()) }

// KeyRetention returns that of keys.
func (c *Callers) KeyRetention(now time.Time) Retention { return retention(now, c.keys.LastEviction()) }

func retention(now time.Time, e recent.Eviction) Retention {
	if e.At.IsZero() || now.Sub(e.At) > evictionWindow {
		return Retention{Age: cacheTTL}
	}
	return Retention{Age: e.Age, Tenant: e.Tenant}
}

// Caches reports whether the next call with the same idempotency key gets the response a too. call may be nil.
func Caches(call *api.Keyed, a *wire.Response) bool {
	if call == nil || !cacheable(a) {
		return false
	}
	return !call.Event || !failed(a)
}

// cacheable reports whether a response is cached for its idempotency key: results of the function,
// also if they are too large, and errors that it returned. After a timeout, a crash or an error of the platform,
// the next call with the key runs.
func cacheable(a *wire.Response) bool {
	switch a.Code {
	case api.CodeOK:
		return true
	case api.CodeFunction: // a returned error has a body, a crash has none
		return len(a.Result) > 0 || a.ResultRef != ""
	case api.CodeTooLarge: // otherwise an input was too large, and nothing ran
		return a.Timing.RunMs > 0
	}
	return false
}

// failed reports whether the function could not handle an event: it returned an error, or the HTTP status 429 or 5xx.
func failed(a *wire.Response) bool {
	return a.Code != api.CodeOK || httpstatus.AsksForRetry(a.HTTPStatus())
}
