package callers

import (
	"time"
	"unsafe"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
)

// Limits of the results that are cached for idempotency keys. Above maxCacheBytes, the tenant with the most bytes loses
// its oldest result. A small result takes about 0.8 kB with its key, so about 80,000 fit.
const (
	cacheTTL      = 10 * time.Minute
	maxCacheBytes = 64 << 20
)

// cache stores the result of a call with an idempotency key.
func (c *Callers) cache(now time.Time, k *api.Keyed, a *wire.Response) {
	keyBytes := int(unsafe.Sizeof(*k)) + recent.StringBytes(k.Key, k.Digest, k.Inputs, k.Tenant, k.Proof)
	c.results.Put(now, k.Tenant, k.Key, wire.Kept{Call: k, Response: a}, keyBytes+recent.ResponseBytes(a))
}

// Retention says how long the results of calls with an idempotency key are kept now.
type Retention struct {
	// Age is that of the result that was evicted last. It is the full 10 minutes if none was evicted for a minute.
	Age time.Duration
	// Tenant has lost that result, since its results take the most memory. It is empty without an eviction.
	Tenant string
}

// evictionWindow is how long an eviction determines the Retention.
const evictionWindow = time.Minute

// Retention returns the current one.
func (c *Callers) Retention(now time.Time) Retention {
	e := c.results.LastEviction()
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
