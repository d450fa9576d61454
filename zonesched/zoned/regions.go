package zoned

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

const (
	// surveyInterval is how often a site's scheduler measures the round trips to the regions.
	surveyInterval = 15 * time.Second
	// On a metered link, that and the download of the shared model have these intervals.
	meteredSurvey, meteredModel = 30 * time.Minute, 12 * time.Hour
	// regionTimeout limits one measurement.
	regionTimeout = 8 * time.Second
)

// regions is what a scheduler knows of the cluster's regions. It is safe for concurrent use.
type regions struct {
	mu     sync.Mutex
	byZone map[string]string        // see wire.Announce; never modified
	rtts   map[string]time.Duration // of the regions whose bucket this scheduler has read
}

func (r *regions) announced(byZone map[string]string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(byZone) > 0 && len(byZone) <= api.MaxRegionZones { // a coordinator that has just started knows none
		r.byZone = byZone
	}
}

func (r *regions) zones() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byZone
}

func (r *regions) names() []string { return slices.Compact(slices.Sorted(maps.Values(r.zones()))) }

// measured ignores small changes, since each new order costs an entry in the coordinator's log.
func (r *regions) measured(name string, rtt time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, known := r.rtts[name]; !known || (rtt-old).Abs() > max(old/4, nearest.MinSaving) {
		r.rtts[name] = rtt
	}
}

// byDistance returns api.Digest.Regions. A region that stops responding stays: the coordinator knows if it is lost.
func (r *regions) byDistance() []string {
	names := r.names()
	r.mu.Lock()
	defer r.mu.Unlock()
	names = slices.DeleteFunc(names, func(name string) bool { return r.rtts[name] == 0 })
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(r.rtts[a], r.rtts[b]) })
	return names
}

func (e *env) place() places.Place {
	return places.New(e.cfg.Sched.Site, e.cfg.Sched.SiteRole, e.deps.Joined)
}

// surveyRegions measures the other regions until ctx is done, and new ones at once.
func (e *env) surveyRegions(ctx context.Context) {
	if e.place().IsHub() || e.deps.ResultsAt == nil {
		return
	}
	surveyed := map[string]time.Time{}
	for now := range tasks.Poll(ctx, time.Second) {
		var all sync.WaitGroup
		for _, name := range e.regions.names() {
			interval := surveyInterval
			if e.cfg.Metered && slices.Contains(e.regions.byDistance(), name) {
				interval = meteredSurvey
			}
			if name != e.cfg.Sched.Site && now.Sub(surveyed[name]) >= interval {
				surveyed[name] = now
				all.Go(func() { e.measureRegion(ctx, name) })
			}
		}
		all.Wait()
	}
}

// measureRegion takes the faster of two lookups. They also prove that the site's credentials allow reading there.
func (e *env) measureRegion(ctx context.Context, name string) {
	bucket, err := e.deps.ResultsAt(ctx, name)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, regionTimeout)
	defer cancel()
	least := regionTimeout
	for range 2 {
		started := time.Now()
		_, err := bucket.Stat(ctx, objectstore.SurveyKey)
		if !errors.Is(err, api.ErrNotFound) {
			return
		}
		least = min(least, time.Since(started))
	}
	e.regions.measured(name, least)
}

// IsRegion reports whether the coordinator has announced a site as a region.
func (d *Daemon) IsRegion(site string) bool { return slices.Contains(d.regions.names(), site) }

// Drained reports whether an operator has taken the zone out of service.
func (d *Daemon) Drained() bool { return d.sched.drained.Load() }

// Forwarding reports whether calls are in progress between this zone and another one, or may be.
func (d *Daemon) Forwarding(ctx context.Context) bool {
	forwarding, err := read(ctx, d.sched, d.sched.view.Forwarding)
	return forwarding || err != nil
}

// FindCall looks up an asynchronous call in the other zones of all regions, since DNS may send a caller to any of them.
// The response is nil while the call is pending. Outside of regions, it finds nothing.
func (d *Daemon) FindCall(ctx context.Context, lookup admin.CallLookup) (*wire.Response, error) {
	var others []string
	regionOf := d.regions.zones()
	for _, zone := range slices.Sorted(maps.Keys(regionOf)) {
		if zone != d.cfg.Zone && d.place().IsRegion() {
			others = append(others, zone)
		}
	}
	zone, response, err := d.Admin.FindCall(ctx, others, lookup)
	if response != nil && response.ResultRef != "" && regionOf[zone] != d.cfg.Sched.Site && !lookup.Cancel {
		err = d.Sessions.Forwarder.CopyResultFrom(regionOf[zone], response.ResultRef)
	}
	return response, err
}

// newSearchGate bounds the lookups that all zones get at once. NATS has one queue of 10,000 JetStream requests, and
// drops all of them when it is full.
func newSearchGate() *fair.Gate { return &fair.Gate{Least: 16, MaxWait: time.Second} }

// findCall serves admin.QueryFindCall.
func (q *queries) findCall(ctx context.Context, lookup admin.CallLookup) (response []byte, err error) {
	if lookup.Names(q.cfg.Zone) {
		return q.lookUpCall(ctx, lookup)
	}
	admitted := q.searches.Do(ctx, lookup.Tenant, func() { response, err = q.lookUpCall(ctx, lookup) })
	if !admitted {
		err = fmt.Errorf("%w: too many polls search all zones: poll less often, or at the call's zone", api.ErrOverloaded)
	}
	return response, err
}

func (q *queries) lookUpCall(ctx context.Context, lookup admin.CallLookup) ([]byte, error) {
	if api.CheckName("tenant", lookup.Tenant) != nil || strings.ContainsAny(lookup.ID, ".*> \t\r\n") {
		return nil, fmt.Errorf("%w: want a tenant and the ID of a call", api.ErrInvalid) // both become part of a subject
	}
	response, pending, err := q.sched.sessions.Result(ctx, lookup.Tenant, lookup.ID)
	if pending && lookup.Cancel {
		err = q.sched.sessions.Cancel(ctx, lookup.Tenant, lookup.ID)
	}
	if pending || err != nil {
		return nil, err
	}
	return wire.Encode(response)
}
