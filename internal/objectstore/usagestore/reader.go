package usagestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// A summary serves further requests and pages for cacheFactor times as long as it took, within these limits.
	cacheFactor              = 20
	minCacheAge, maxCacheAge = time.Second, time.Minute
	// cachedMonths limits the summaries in memory. The oldest one makes way.
	cachedMonths = 2
	// zonesTimeout limits the wait for the list of zones.
	zonesTimeout = 2 * time.Second
)

// Reader summarizes the ledgers in a site's store. Only the hub has those of all zones.
type Reader struct {
	// Open returns the store. It may be replaced before the first use.
	Open  func(context.Context) (objectstore.Store, error)
	zones func(context.Context) ([]string, error)
	// busy has an element while cache is in use, so reports take at most one core.
	busy  chan struct{}
	cache []cached
}

type cached struct {
	*meter.Summary
	month meter.Month
	until time.Time
}

// NewReader returns a reader. zones lists those that should have ledgers, also with an error.
func NewReader(store objectstore.Store, zones func(context.Context) ([]string, error)) *Reader {
	open := func(context.Context) (objectstore.Store, error) { return store, nil }
	return &Reader{Open: open, zones: zones, busy: make(chan struct{}, 1)}
}

// Summary returns the usage of a month.
func (r *Reader) Summary(ctx context.Context, month meter.Month) (*meter.Summary, error) {
	if now := time.Now(); month > meter.MonthOf(now) || month.Expired(now) {
		current := meter.MonthOf(now)
		return nil, fmt.Errorf("%w: month %s: want %s to %s", api.ErrInvalid, month, current.Plus(-meter.RetentionMonths),
			current)
	}
	if !tasks.Send(ctx, r.busy, struct{}{}) {
		return nil, fmt.Errorf("%w: the gateway is busy with other usage reports", api.ErrUnavailable)
	}
	defer func() { <-r.busy }()
	began := time.Now()
	r.cache = slices.DeleteFunc(r.cache, func(c cached) bool { return !began.Before(c.until) })
	if i := slices.IndexFunc(r.cache, func(c cached) bool { return c.month == month }); i >= 0 {
		return r.cache[i].Summary, nil
	}
	s, err := r.summarize(ctx, month)
	if err != nil {
		return nil, err
	}
	until := time.Now().Add(min(max(cacheFactor*time.Since(began), minCacheAge), maxCacheAge))
	r.cache = append(slices.Delete(r.cache, 0, max(len(r.cache)+1-cachedMonths, 0)), cached{s, month, until})
	return s, nil
}

func (r *Reader) summarize(ctx context.Context, month meter.Month) (*meter.Summary, error) {
	store, err := r.Open(ctx)
	if err != nil {
		return nil, err
	}
	expected, missing, err := r.expected(ctx, store, month)
	if err != nil {
		return nil, err
	}
	objects, err := objectstore.List(ctx, store, monthPrefix(month), maxObjects)
	if err != nil {
		return nil, err
	}
	var copies []*meter.Ledger
	for _, i := range objects {
		switch l, err := read(ctx, store, i.Key); {
		case errors.Is(err, errUnreadable):
			_, p, _ := parseKey(i.Key)
			missing = append(missing, api.UsageGap{Zone: p.Zone, Site: p.Site, Message: err.Error()})
		case err != nil:
			return nil, err
		default:
			copies = append(copies, l)
		}
	}
	return meter.Summarize(time.Now(), month, copies, expected, missing), nil
}

// expected returns the zones of today, and the places of the previous month: coordinators forget an offline zone.
// It skips a zone whose first ledger is of a later month, unless this month has none at all: they may be lost.
func (r *Reader) expected(
	ctx context.Context, store objectstore.Store, month meter.Month,
) ([]meter.Place, []api.UsageGap, error) {
	var places []meter.Place
	var missing []api.UsageGap
	limited, cancel := context.WithTimeout(ctx, zonesTimeout)
	defer cancel()
	zones, err := r.zones(limited)
	if err != nil {
		missing = append(missing, api.UsageGap{Message: "the coordinator does not reply, so further zones may be missing"})
	}
	all, err := objectstore.List(ctx, store, prefix, maxObjects)
	first, monthHasLedgers := map[string]meter.Month{}, false // first is by zone
	for _, i := range all {                                   // the oldest month first
		m, p, ok := parseKey(i.Key)
		if ok && m == month.Plus(-1) {
			places = append(places, p)
		}
		first[p.Zone] = cmp.Or(first[p.Zone], m)
		monthHasLedgers = monthHasLedgers || m == month
	}
	for _, zone := range zones {
		if first[zone] <= month || !monthHasLedgers {
			places = append(places, meter.Place{Zone: zone})
		}
	}
	return places, missing, err
}
