package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// The downloads of all nodes share their store, or the zone's link to it. Nobody declares its capacity. Congestion
// shows in downloads that overlap, and take longer than their own nodes' links explain.
//
// A store counts as one queue with processor sharing. At the utilization u, a download takes s = 1/(1-u) times as long
// as alone, and adds s*s times that to the time of all downloads together. So the price needs only the measured s, the
// stretch.

const (
	// storeDecay and readsDecay are the weights that earlier downloads keep with each new one, for a store and for a
	// function.
	storeDecay, readsDecay = 1 - 1.0/32, 1 - 1.0/8
	// congestedFrom is the stretch from which a store has a price. Less may be an error of the links' speeds.
	congestedFrom = 1.1
)

// slowdown compares the times of recent downloads with what they would take from an idle store, as decaying sums.
type slowdown struct{ tookMs, idleMs float64 }

func (s *slowdown) add(decay, tookMs, idleMs float64) {
	s.tookMs = decay*s.tookMs + tookMs
	s.idleMs = decay*s.idleMs + min(idleMs, tookMs)
}

func (s *slowdown) ratio() float64 {
	if s.idleMs == 0 {
		return 1
	}
	return s.tookMs / s.idleMs
}

// sharedStore is what the zone has measured of the object store, or of one S3 store.
type sharedStore struct {
	slowdown                 // weighted, see add: only ratios of these sums have a meaning
	bytes          float64   // of those downloads, with the same weights
	busyMs, spanMs float64   // decaying sums of their times, and of the gaps between their completions
	at             time.Time // of the last completion
	provenMbps     float64   // of its fastest download; some stores limit each connection
}

// add counts a download that would take idleMs from an idle store, at the speed idleMbps.
//
// A store delays the downloads of fast links first. A node that has only seen a congested store seems to have a slow
// link, and shows no delay. So a download's weight grows with the square of that speed.
func (s *sharedStore) add(now time.Time, bytes, tookMs, idleMs, idleMbps float64) {
	gapMs := tookMs
	if !s.at.IsZero() {
		gapMs = ms(now.Sub(s.at))
	}
	weight := idleMbps * idleMbps
	s.slowdown.add(storeDecay, weight*tookMs, weight*idleMs)
	s.bytes = storeDecay*s.bytes + weight*bytes
	s.busyMs = storeDecay*s.busyMs + tookMs
	s.spanMs = storeDecay*s.spanMs + gapMs
	s.at = now
}

// stretch is s. Downloads that seldom overlap cannot have slowed each other down. So it is at most 1 plus the mean
// number of downloads in progress, and returns to 1 if there are none.
func (s *sharedStore) stretch(now time.Time) float64 {
	if s.at.IsZero() {
		return 1
	}
	inProgress := s.busyMs / (s.spanMs + ms(now.Sub(s.at)))
	return min(s.ratio(), 1+inProgress)
}

// storeReads describes the recent downloads of one function.
type storeReads struct {
	slowdown
	store *sharedStore // of the last one; nil before the first
}

// stretch is that of the function's store, as far as its own downloads show it: a store may throttle only the bucket
// of another tenant.
func (sr *storeReads) stretch(now time.Time) float64 {
	if sr.store == nil {
		return 1
	}
	return min(sr.ratio(), sr.store.stretch(now))
}

// store returns the entry of a store. Only completed downloads make one, so there is at most one for each store in the
// nodes' settings.
func (fl *fleet) store(name string) *sharedStore {
	if fl.stores[name] == nil {
		fl.stores[name] = &sharedStore{}
	}
	return fl.stores[name]
}

// measureStore learns from a download of r, and returns the stretch that its store had before.
//
// Of an S3 download, only the transfer counts. The wait for a distant store's first byte and the pauses of a slow
// reader occur at any load, and further downloads do not lengthen them.
func (n *node) measureStore(now time.Time, r *running, m *wire.Completion, bytes int64, tookMs float64) float64 {
	isFromStore := r.downloads && len(r.run.Sources) == 0
	if !isFromStore {
		return 1
	}
	name, transferMs := "", tookMs
	if len(r.run.Call.Hints) > 0 && m.S3.DownloadedBytes > 0 {
		name = r.run.Fn.S3
		transferMs = min(m.TransferMs, tookMs)
	}
	store := n.fleet.store(name)
	stretch := store.stretch(now)
	mbps := mbpsOf(float64(bytes), tookMs)
	n.link.provenMbps = max(n.link.provenMbps, mbps)
	store.provenMbps = max(store.provenMbps, mbps)
	aloneMs := n.spec.transferMs(bytes)
	if r.h.fn == nil || aloneMs <= 0 || transferMs <= 0 {
		return stretch
	}

	// idleMs is the time at a speed, with what the download was to lose to the others on its node's link.
	idleMs := func(mbps float64) float64 { return (aloneMs + r.linkStallMs) * n.spec.linkMbps / mbps }
	// The function is slowed if it is slower than predicted. The store needs stronger evidence: the node itself must
	// have reached the speed, or each slow link that is not measured yet would look like a congested store.
	predictedMbps := min(n.spec.linkMbps, store.provenMbps)
	reachedMbps := min(predictedMbps, n.link.provenMbps)
	r.h.fn.reads.add(readsDecay, transferMs, idleMs(predictedMbps))
	r.h.fn.reads.store = store
	store.add(now, float64(bytes), transferMs, idleMs(reachedMbps), reachedMbps)
	if store.stretch(now) >= congestedFrom {
		n.fleet.congestedAt = now
	}
	return stretch
}

// contendStore adds what k's download loses at a congested store, and what it takes from present and later downloads.
// The objects that it evicts return at the same price.
func (n *node) contendStore(now time.Time, f *function, k *policy.Candidate) {
	stretch := f.reads.stretch(now)
	if stretch < congestedFrom || !rule.On(rule.SharedStore) {
		return
	}
	store := f.reads.store
	stallMs := float64(k.MissingBytes) * store.idleMs / store.bytes * (stretch - 1)
	othersMs := stallMs * stretch
	refetchMs := n.fleet.evictObjectsMs(n, k.MissingBytes) * (stretch*stretch - 1)
	k.Stall(stallMs)
	k.ContentionMs += othersMs
	k.PushMs += refetchMs
	k.DownloadMs += stallMs + othersMs + refetchMs
}
