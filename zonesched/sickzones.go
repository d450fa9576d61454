package zonesched

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/rule"
)

// A zone that has lost a function's database is always free, so it attracts overflow, and stays the home of functions
// and keys. So each route of a version avoids such a zone, in the order of probes.go:
//
//  1. Its calls fail there, more often in a row than its usual share of failures explains. The next ones stay away.
//  2. A later call succeeds elsewhere. If calls fail here instead, the usual share rises until it explains step 1.
//  3. One later call probes the zone. If it fails, the zone is ejected until the next probe.
//
// Any success there ends all that, and calls with nothing to lose keep trying.
// A key that keeps failing counts once for its route, and is also judged by itself.
//
// A hang shows as a failure only when its caller gives up, and all calls until then would be lost. So calls also stay
// away while as many as in step 1 are overdue there, without any response in between.

const (
	// maxSubjects limits the routes and keys that one version judges. One more replaces the least recently used.
	maxSubjects = 64
	// subjectWeight is the weight of the newest call in subject.usual.
	subjectWeight = 0.05
	// doomedInterval is how often a call that would miss its deadline here tries a zone that is avoided.
	doomedInterval = time.Second
)

// subject is a route whose calls were forwarded, or one affinity key of it that has failed in another zone.
type subject struct {
	route  uint32
	key    uint64 // 0 for the whole route
	usedAt time.Time
	usual  float64 // recent share of failures that no zone is blamed for
	// successes counts those in all zones. The latest was dispatched at succeededAt.
	successes   uint64
	succeededAt time.Time
	zones       map[*grantIn]*zoneHealth
}

// zoneHealth is what a subject's calls have shown of one other zone.
type zoneHealth struct {
	outlier
	slowestMs   recentMax
	succeededAt time.Time // when its latest success was sent
	// unanswered counts the calls since the last response. From overdueAt on, chance does not explain that.
	unanswered        int
	sentAt, overdueAt time.Time
}

// isUnusual reports whether so many failures in a row are too unlikely to be chance.
func (s *subject) isUnusual(failures int) bool {
	return failures > 0 && -float64(failures)*math.Log(max(s.usual, leastUsual)) >= ejectEvidence
}

func (c *call) routeHash() uint32 {
	if c.inv.Sketch == nil {
		return 0
	}
	return c.inv.Sketch.Route
}

// subjects yields those of c's route and key, if they exist.
func (c *call) subjects(yield func(*subject) bool) {
	for _, s := range c.fn.remotes.subjects {
		if s.route == c.routeHash() && (s.key == 0 || s.key == c.affinity) && !yield(s) {
			return
		}
	}
}

// healthThere returns the subject of c's route or key, and its health in c's zone. It adds what is missing.
func (c *call) healthThere(now time.Time, key uint64) (*subject, *zoneHealth) {
	all, g := &c.fn.remotes.subjects, c.departure.to
	i := slices.IndexFunc(*all, func(s *subject) bool { return s.route == c.routeHash() && s.key == key })
	if i < 0 {
		if len(*all) == maxSubjects {
			*all = removeUnordered(*all, slices.MinFunc(*all, func(a, b *subject) int { return a.usedAt.Compare(b.usedAt) }))
		}
		usual := c.fn.sick.usual
		for route := range c.subjects {
			usual = route.usual
		}
		i = len(*all)
		*all = append(*all, &subject{route: c.routeHash(), key: key, usual: usual, zones: map[*grantIn]*zoneHealth{}})
	}
	s := (*all)[i]
	s.usedAt = now
	if s.zones[g] == nil {
		s.zones[g] = &zoneHealth{}
	}
	return s, s.zones[g]
}

// avoidsZone reports whether c should rather not go to a zone, and notes that for its record.
func (c *call) avoidsZone(now time.Time, g *grantIn) bool {
	if c.takesAnyZone || g.hasInputs(c) {
		return false
	}
	for s := range c.subjects {
		h := s.zones[g]
		if h == nil || !s.keepsAway(now, h, c.inv.Retry) || !rule.On(rule.SickZone) {
			continue
		}
		if c.isDoomed && !c.inv.Retry && now.Sub(h.sentAt) >= doomedInterval && rule.On(rule.DoomedProbe) {
			continue
		}
		// Anonymous callers can make a route look sick, and that must not turn overflow off. Nor may calls that are only
		// long, before any has failed.
		r := c.fn.remoteIn(g.from)
		othersSucceed := r != nil && r.ranAt.After(h.failingSince) && now.Sub(r.ranAt) < minEjection
		if !c.waitsLong || h.failures > 0 && !othersSucceed {
			c.avoidedZone = g.from
			return true
		}
	}
	return false
}

// keepsAway reports whether the subject's next call stays out of a zone. A retry is no probe, since it may fail for its
// own reason, and may have few attempts left.
func (s *subject) keepsAway(now time.Time, h *zoneHealth, isRetry bool) bool {
	if s.isUnusual(h.failures) {
		return isRetry || !s.isDueForProbe(now, h)
	}
	isSilent := s.isUnusual(h.unanswered) && now.After(h.overdueAt)
	hasJustFailed := isRetry && h.failures > 0
	return (isSilent || hasJustFailed) && now.Sub(h.sentAt) < minEjection+duration(hangFactor*h.slowestMs.value())
}

func (s *subject) isDueForProbe(now time.Time, h *zoneHealth) bool {
	switch {
	case now.Sub(h.probedAt) < minEjection:
		return false
	case !h.confirmed:
		return !s.succeededAt.Before(h.failingSince) || now.Sub(h.sentAt) > maxEjection
	}
	hasServed := s.successes >= h.successes+probePatience || now.Sub(h.until) >= maxExtension
	return hasServed && !now.Before(h.until)
}

// noteForward counts a call that is put on the link, and sets when it counts as hung.
func (c *call) noteForward(now time.Time) {
	if c.fn.model != "" {
		return
	}
	s, h := c.healthThere(now, 0)
	d, patience := c.departure, c.fn.spec.Timeout
	if slowestMs := cmp.Or(h.slowestMs.value(), c.fn.slowestMs.value()); slowestMs > 0 {
		patience = min(patience, max(duration(hangFactor*slowestMs), minHang)+duration(d.totalMs))
	}
	d.hungAt = now.Add(patience)
	if !s.isUnusual(h.unanswered) {
		h.overdueAt = now.Add(max(patience, min(minOverdue, c.fn.spec.Timeout)))
	}
	h.unanswered++
	for s := range c.subjects {
		if h := s.zones[d.to]; h != nil {
			h.sentAt = now
			if s.isUnusual(h.failures) && s.isDueForProbe(now, h) {
				h.probedAt = now
				d.probesHealth = !s.succeededAt.Before(h.failingSince)
			}
		}
	}
}

// judgeZone learns from the end of a forwarded call. During a rollout, the other zone may have run another version.
// That says nothing about this one, and the rollout must see its failures.
func (c *call) judgeZone(now time.Time, a *wire.Response) {
	d, version := c.departure, c.fn.spec.Version
	if c.fn.model != "" || c.speedSample.version != version {
		return
	}
	_, h := c.healthThere(now, 0)
	gaveUp := a.Code == api.CodeCanceled || a.Code == api.CodeDeadline
	hung := gaveUp && !now.Before(d.hungAt) && !h.succeededAt.After(c.run.at)
	switch {
	case !gaveUp:
		h.unanswered = 0
	case !hung:
		h.unanswered = max(h.unanswered-1, 0)
	}
	switch {
	case a.Rejected || a.Moved:
	case !failed(a.Code, a.HTTPStatus()):
		h.slowestMs.add(a.Timing.RunMs)
		for s := range c.subjects {
			s.succeeded(now, c.run.at, s.zones[d.to])
		}
	case c.inv.Retry || cmp.Or(a.Timing.Version, version) != version:
	case a.Code == api.CodeFunction, a.Code == api.CodeOK && !a.ShedsLoad(), hung:
		if h.countsKey(c.failureKey()) {
			c.failedThere(now, 0)
		} else {
			h.probedAt = time.Time{} // another key must decide
		}
		if c.affinity != 0 {
			c.failedThere(now, c.affinity)
		}
	}
}

func (c *call) failedThere(now time.Time, key uint64) {
	s, h := c.healthThere(now, key)
	if h.failures == 0 {
		h.failingSince = now
	}
	h.failures++
	h.sentAt = now
	if c.departure.probesHealth && h.probedAt.Equal(c.run.at) {
		h.confirmed = true
		h.successes = s.successes
		h.eject(now)
	}
}

// succeeded counts a success. h is the health of its zone, or nil.
func (s *subject) succeeded(now, dispatchedAt time.Time, h *zoneHealth) {
	s.usedAt = now
	s.usual -= subjectWeight * s.usual
	if h != nil && dispatchedAt.Before(h.failingSince) && h.confirmed { // it is from before the outage
		return
	}
	s.successes++
	s.succeededAt = dispatchedAt
	if h == nil {
		return
	}
	if !h.confirmed {
		s.excuse(min(h.failures, sharedFailures))
	}
	h.outlier = outlier{}
	h.succeededAt = dispatchedAt
}

// excuse adds failures to the usual ones.
func (s *subject) excuse(failures int) {
	s.usual = 1 - (1-s.usual)*math.Pow(1-subjectWeight, float64(failures))
}

// judgeHere learns from a call that has run in this zone, for the comparison with others.
func (c *call) judgeHere(now time.Time, a *wire.Response) {
	for s := range c.subjects {
		switch {
		case !failed(a.Code, a.HTTPStatus()):
			s.succeeded(now, c.run.at, nil)
		case a.Code == api.CodeFunction, a.Code == api.CodeOK, c.hung(now, a):
			s.excuse(1)
		}
	}
}
