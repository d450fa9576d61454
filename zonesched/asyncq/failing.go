package asyncq

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// An accepted call that fails becomes a dead letter, whatever the quota. So above the quota, gateways accept only
// probes for the versions that still fail, and their callers keep the rest. The leader lists those versions in one
// record. That is advice, so its errors fail nothing.

const (
	// failingKey is in the bucket of records. All other keys have a dot.
	failingKey = "failing"
	// A version fails once failingStreak calls in a row have become letters above the quota. From farAbove times the
	// quota, a success only cancels one failure, of at most twice that many.
	failingStreak = 10
	farAbove      = 10
	// failingTTL is how long a version counts as failing after its last failure.
	failingTTL = time.Minute
	// A gateway lets a call pass as a probe after probeInterval, and a second more for each probeBytesPerSecond.
	probeInterval       = 2 * time.Second
	probeBytesPerSecond = 16 << 10
)

// streak is what the leader knows about a version whose tenant is above its quota.
type streak struct {
	failures   int
	isFarAbove bool
	last       time.Time
}

// streaks are the leader's side, by versionOf.
type streaks struct {
	mu      sync.Mutex
	of      map[string]streak
	written time.Time
}

// probes are a gateway's side.
type probes struct {
	mu     sync.Mutex
	readAt time.Time
	last   map[string]time.Time // of each failing version, by versionOf
}

// versionOf names the version that a call runs now. A deployment thus ends the rejections.
func versionOf(catalog Catalog, inv *api.Invocation) string {
	newest, _ := catalog.Function(inv.FunctionID()) // a deleted one gets no calls
	return fmt.Sprint(inv.FunctionID(), ":", cmp.Or(inv.Version, newest.Version))
}

// noteFailure is for a call that has become a letter. used is deadletter.Store.QuotaUsed.
func (q *Queue) noteFailure(ctx context.Context, version string, used float64) {
	q.changeStreak(ctx, version, func(s streak) streak {
		if used <= 1 {
			return streak{}
		}
		return streak{failures: min(s.failures+1, 2*failingStreak), isFarAbove: used >= farAbove, last: time.Now()}
	})
}

func (q *Queue) noteSuccess(ctx context.Context, version string) {
	q.changeStreak(ctx, version, func(s streak) streak {
		if s.isFarAbove {
			s.failures--
			return s
		}
		return streak{}
	})
}

// changeStreak writes the record if the change matters to gateways, or the record is getting old.
func (q *Queue) changeStreak(ctx context.Context, version string, change func(streak) streak) {
	all := &q.streaks
	all.mu.Lock()
	defer all.mu.Unlock()
	before := all.of[version]
	after := change(before)
	if after.failures > 0 {
		all.of[version] = after
	} else {
		delete(all.of, version)
	}
	failed, fails := before.failures >= failingStreak, after.failures >= failingStreak
	if failed == fails && (!fails || time.Since(all.written) < failingTTL/3) {
		return
	}
	all.written = time.Now()
	maps.DeleteFunc(all.of, func(_ string, s streak) bool { return time.Since(s.last) > failingTTL })
	var failing []string
	for _, version := range slices.Sorted(maps.Keys(all.of)) {
		if all.of[version].failures >= failingStreak {
			failing = append(failing, version)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, recountTimeout)
	defer cancel()
	if _, err := q.records.PutString(ctx, failingKey, strings.Join(failing, " ")); err != nil {
		q.log.Warn("cannot list the functions that fail above the quota of dead letters", "err", err)
	}
}

// Admit returns api.ErrOverloaded for a new call of a version that fails above its tenant's quota, unless it is a probe.
// It is for callers who can keep a call: not for ticks, destinations and resends.
func (q *Queue) Admit(ctx context.Context, catalog Catalog, inv *api.Invocation) error {
	p := &q.probes
	if !q.refreshFailing(ctx) {
		return nil
	}
	resolved, err := catalog.Resolve(inv)
	if err != nil {
		return nil //nolint:nilerr // accepting the call reports it
	}
	version := versionOf(catalog, resolved)
	p.mu.Lock()
	defer p.mu.Unlock()
	last, fails := p.last[version]
	if !fails {
		return nil
	}
	if time.Since(last) >= probeInterval+time.Duration(inv.PayBytes)*time.Second/probeBytesPerSecond {
		p.last[version] = time.Now()
		return nil
	}
	return fmt.Errorf("%w: the asynchronous calls of %s fail, and tenant %s is above its quota of dead letters: repair "+
		"the function, or resend or delete letters (rubato dead-letters)", api.ErrOverloaded, inv.Function, inv.Tenant)
}

// refreshFailing reads the record once in a while, and reports whether any version fails. Only one caller waits for it.
func (q *Queue) refreshFailing(ctx context.Context) bool {
	p := &q.probes
	p.mu.Lock()
	isDue, hasAny := time.Since(p.readAt) >= recountInterval, len(p.last) > 0
	if isDue {
		p.readAt = time.Now()
	}
	p.mu.Unlock()
	if !isDue {
		return hasAny
	}
	ctx, cancel := context.WithTimeout(ctx, pendingTimeout)
	defer cancel()
	var failing []string
	if e, err := q.records.Get(ctx, failingKey); err == nil && time.Since(q.clock.Load().toLocal(e.Created())) < failingTTL {
		failing = strings.Fields(string(e.Value()))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	last := make(map[string]time.Time, len(failing))
	for _, version := range failing {
		last[version] = cmp.Or(p.last[version], time.Now().Add(-probeInterval))
	}
	p.last = last
	return len(last) > 0
}
