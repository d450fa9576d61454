package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/handover"
)

// TenantLimits enforces a tenant's state, and its calls per second. For stored bytes see limitedStore.
type TenantLimits struct {
	access  AccessStore
	authOff bool
	rates   sync.Map // tenant -> *rate.Limiter; only for accounts that have had the limit
}

// accountError is a rejection because of a tenant's state or limits. Anonymous callers do not get its text.
type accountError struct {
	error
	retryAfter time.Duration
}

func (e accountError) Unwrap() error { return e.error }

// RetryMs returns when the caller may retry after an error, or 0 if that is not known.
func RetryMs(err error) int64 {
	if errors.Is(err, api.ErrCutOff) {
		return cutOffRetryMs
	}
	e, _ := errors.AsType[accountError](err)
	return e.retryAfter.Milliseconds()
}

// forVisitor returns an error as an anonymous caller may see it.
func forVisitor(err error) error {
	e, ok := errors.AsType[accountError](err)
	switch {
	case !ok:
		return err
	case errors.Is(err, api.ErrOverloaded):
		e.error = fmt.Errorf("%w: the function cannot run now; try again later", api.ErrOverloaded)
	default:
		e.error = fmt.Errorf("%w: %s", api.ErrDenied, deniedToVisitor)
	}
	return notStarted{e}
}

const deniedToVisitor = "the function is not available; its owner can see the reason"

// Of returns a tenant's limits. Do not modify them.
func (t *TenantLimits) Of(tenant string) *api.TenantLimits {
	if a := t.access.Account(tenant); a != nil {
		return &a.Limits
	}
	return &api.TenantLimits{}
}

// exempt reports whether the state of its tenant does not apply to a caller. With auth off, everybody is an operator,
// and speaks for the tenant in X-Tenant.
func (t *TenantLimits) exempt(who *Identity) bool { return who.Operator && !who.Acting && !t.authOff }

// admitRequest rejects the request of a blocked tenant. An operator who acts as one may still read and delete.
func (t *TenantLimits) admitRequest(r *http.Request, p *Protocol, who *Identity) error {
	a := t.access.Account(who.Tenant)
	if !a.Blocked() || p.operatorOnly || t.exempt(who) {
		return nil
	}
	if who.Acting && (r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodDelete) {
		return nil
	}
	return notStarted{accountError{error: a.CheckActive(who.Tenant)}}
}

// admitCall rejects a call of a blocked tenant, or one beyond its rate. Up to one second's calls may come at once.
func (t *TenantLimits) admitCall(ctx context.Context, who *Identity) error {
	a := t.access.Account(who.Tenant)
	switch {
	case a == nil:
		return nil
	case a.Blocked() && !t.exempt(who):
		return notStarted{accountError{error: a.CheckActive(who.Tenant)}}
	case a.Limits.CallsPerSecond == 0, handover.FromContext(ctx).Earlier() != nil: // another gateway has counted it
		return nil
	}
	most, now := a.Limits.CallsPerSecond, time.Now()
	bucket := t.bucket(who.Tenant, most)
	if bucket.AllowN(now, 1) {
		return nil
	}
	return notStarted{accountError{
		fmt.Errorf("%w: too many calls at this gateway: %s", api.ErrOverloaded,
			api.DescribeLimit(who.Tenant, "calls-per-second", fmt.Sprintf("%d per second", most))),
		time.Duration((1 - bucket.TokensAt(now)) / float64(most) * float64(time.Second)),
	}}
}

// chargeCall counts a further call of an admitted request. Later requests are rejected until the rate has covered it.
func (t *TenantLimits) chargeCall(tenant string) {
	if most, now := t.Of(tenant).CallsPerSecond, time.Now(); most > 0 {
		t.bucket(tenant, most).ReserveN(now, 1)
	}
}

// bucket returns a tenant's token bucket. It starts full when the limit has changed.
func (t *TenantLimits) bucket(tenant string, perSecond int) *rate.Limiter {
	for {
		old, known := t.rates.Load(tenant)
		if known && old.(*rate.Limiter).Burst() == perSecond {
			return old.(*rate.Limiter)
		}
		if fresh := rate.NewLimiter(rate.Limit(perSecond), perSecond); known {
			t.rates.CompareAndSwap(tenant, old, fresh)
		} else {
			t.rates.LoadOrStore(tenant, fresh)
		}
	}
}

// AsCall is an operation that queues a call.
func (t *TenantLimits) AsCall(op Operation) Operation {
	return func(r *http.Request, c Caller) (any, error) {
		if err := t.admitCall(r.Context(), &c.Identity); err != nil {
			return nil, err
		}
		return op(r, c)
	}
}

// Placed returns a copy of a version that is pinned to the zones where it may run. It has passed CheckZones.
func (t *TenantLimits) Placed(f *api.Function) *api.Function {
	placed := *f
	placed.Sites, _ = t.Of(f.Tenant).ZonesOf(f)
	return &placed
}

// Home returns the zone own, or the tenant's first one if its limit excludes that.
func (t *TenantLimits) Home(tenant, own string) string {
	if l := t.Of(tenant); !l.AllowsZone(own) {
		return l.Zones[0]
	}
	return own
}

// CheckActive fails if the tenant is suspended or deleted.
func (t *TenantLimits) CheckActive(tenant string) error {
	return t.access.Account(tenant).CheckActive(tenant)
}
