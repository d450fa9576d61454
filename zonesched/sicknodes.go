package zonesched

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A sick node sends heartbeats, but calls fail or hang on it, for example because it cannot reach a database. It is
// always free, so it attracts calls. This file decides which nodes a function avoids; avoidance.go applies that.
//
// For each node with a recent failure, a function sums up the evidence that the node is sick: the log-likelihood ratio
// of "it fails half of the calls that usually succeed" against "it fails as usual". A failure adds the more, the rarer
// failures are. A success subtracts, and at zero the node is forgotten. At ejectEvidence, the function avoids the node.
//
// A function that runs on one node cannot know whether it would fail elsewhere too. So an ejection is also the
// experiment. It is undone if the function's usual share of failures rises so far that it explains those of the node.
// probes.go undoes it sooner if the node was not the cause, and sickversions.go passes it on to the next version.

const (
	// ejectEvidence takes three failures in a row of a function that never fails, or seven of one that fails a tenth of
	// its calls. A healthy node reaches it less than once in e^11, or 60,000, calls.
	ejectEvidence = 11
	// leastUsual is the share of failures that any function is assumed to have.
	leastUsual = 0.01
	// usualWeight is the weight of the newest call in sickness.usual.
	usualWeight = 0.01
	// maxBlindEjections limits the ejections without a success in between. Each can cost a cold start, and a function
	// that fails everywhere must not try all nodes.
	maxBlindEjections = 2
	// After its time, an ejection lasts until ejectSuccesses calls have succeeded elsewhere, but at most maxExtension.
	// Otherwise each call of a rare function would try the node.
	ejectSuccesses = 100
	maxExtension   = 30 * time.Minute
	// A call that is given up has hung if it has run hangFactor times as long as predicted, and at least minHang.
	hangFactor = 4
	minHang    = 500 * time.Millisecond
	// maxOutliers limits the nodes that one function suspects or avoids, at about 250 bytes each. Beyond it, the suspect
	// with the least evidence is forgotten.
	maxOutliers = 256
	// sharedFailures is how many calls of several keys must fail in a row until each further one counts.
	sharedFailures = 10
	// onlyFailures is the number of failures in a row from which they are the function's normal behavior.
	onlyFailures = 100
)

// sickness is what a function version knows of its failures.
type sickness struct {
	avoided          []*node // in the order of their ejection
	usual            float64 // recent share of failures, on the nodes that it does not avoid
	calls, successes uint64  // calls are those that usual has counted
	inRow            int     // failures since the last success
	blind            int     // ejections since the last success
	listed           bool    // it is in fleet.avoiding
	lastSuccess      success
	outage           outageState
	// firstKey is the first affinity key that has succeeded. hasMoreKeys is set once another one has.
	firstKey    uint64
	hasMoreKeys bool
}

func (s *sickness) noteKey(key uint64) {
	s.firstKey = cmp.Or(s.firstKey, key)
	s.hasMoreKeys = s.hasMoreKeys || key != 0 && key != s.firstKey
}

// countsRetry reports whether a failed retry is evidence. Usually only its first attempt is, or one bad message would
// move the state of all keys. But a source's order can leave it no other call, and may have no other key to protect.
func (s *sickness) countsRetry(c *call) bool {
	hasOtherKeys := s.hasMoreKeys || s.firstKey != 0 && s.firstKey != c.affinity
	return c.inv.Batch && !c.inv.Async && !hasOtherKeys
}

// suspicion is the part of an outlier that only functions use.
type suspicion struct {
	boot          uint64  // of the node; a restart clears it
	evidence      float64 // 0 to ejectEvidence
	usual         float64 // the lowest sickness.usual at one of its failures
	calls, failed int
	// own is the part of sickness.usual that the node's failures made up when sickness.calls was ownAt.
	own       float64
	ownAt     uint64
	keys      [4]uint64 // the latest keys that have failed; each counts once
	successes uint64    // sickness.successes at the last ejection
	// failingSince is when the first of outlier.failures was reported, and crashedAt the last crash of a server.
	failingSince, crashedAt time.Time
	// These describe the last ejection: see probes.go and sickversions.go.
	confirmed, inherited bool
	probedAt             time.Time
}

// failedCall is what failedOn needs to know of a call. It is zero for a failed prewarm.
type failedCall struct {
	key          uint64 // see failureKey
	dispatchedAt time.Time
	follows      success
	lostServer   bool // its server has crashed or failed to start, which fails all calls there
}

// A success is half as likely on a sick node, whatever the usual share of failures is.
const successEvidence = -math.Ln2

func failureEvidence(usual float64) float64 {
	usual = max(usual, leastUsual)
	return math.Log((1 + usual) / (2 * usual))
}

func (o *suspicion) ownShare(s *sickness) float64 {
	return o.own * math.Pow(1-usualWeight, float64(s.calls-o.ownAt))
}

// isExplainedBy reports whether the function fails so often elsewhere that the node's failures are no surprise.
func (o *suspicion) isExplainedBy(s *sickness) bool {
	elsewhere := s.usual - o.ownShare(s)
	return float64(o.failed)*failureEvidence(elsewhere)+float64(o.calls-o.failed)*successEvidence < ejectEvidence/2.
}

// teaches reports whether the predictor learns from a completion. The time of an error is no run time, or a node on
// which calls fail early would look fast. But a function that never succeeds has no other. f may be nil.
func (f *function) teaches(m *wire.Completion) bool {
	isError := m.Outcome != api.OutcomeCrash && m.Outcome != api.OutcomeTimeout && failed(m.Code, m.HTTPStatus())
	return !isError || f != nil && (f.model != "" || f.sick.successes == 0 || f.sick.inRow >= onlyFailures)
}

// judge learns from the response to a call that was dispatched.
func (fl *fleet) judge(now time.Time, c *call, a *wire.Response) {
	f, n := c.fn, c.run.node
	if n == nil || f.model != "" || c.version != f.spec.Version || a.Rejected || a.Moved {
		return
	}
	c.judgeHere(now, a)
	fl.noteOutcome(now, c, a)
	switch {
	case !failed(a.Code, a.HTTPStatus()):
		f.sick.noteKey(c.affinity)
		f.succeededOn(n, c.run.at)
	case c.inv.Retry && !f.sick.countsRetry(c):
	case a.Code == api.CodeFunction, a.Code == api.CodeOK && !a.ShedsLoad(), c.hung(now, a):
		fl.failedOn(now, f, n, failedCall{c.failureKey(), c.run.at, c.run.follows, f.h.hasServers() && lostSandbox(a)})
	}
}

// lostSandbox reports whether a call's sandbox has crashed or failed to start.
func lostSandbox(a *wire.Response) bool {
	returnedError := a.Timing.RunMs > 0 && (len(a.Result) > 0 || a.ResultRef != "")
	return a.Code == api.CodeFunction && !returnedError
}

// hung reports whether a call was given up long after it should have completed. Most callers do not wait for the
// function's timeout.
func (c *call) hung(now time.Time, a *wire.Response) bool {
	gaveUp := a.Code == api.CodeCanceled || a.Code == api.CodeDeadline
	return gaveUp && c.seemsHung(now)
}

func (c *call) seemsHung(now time.Time) bool {
	patience := max(duration(hangFactor*math.Exp(c.run.mu)), minHang)
	return now.Sub(c.run.at) >= min(patience, c.fn.spec.Timeout)
}

// failureKey identifies calls that may fail for one cause of their own, such as a customer's bad data. It is 0 for a
// call that stands alone. The affinity key of a source's call is only its lane.
func (c *call) failureKey() uint64 {
	if key := cmp.Or(c.inv.Affinity, c.inv.IdemKey); key != "" && !c.inv.Batch {
		return api.Hash(key)
	}
	return 0
}

func (f *function) succeededOn(n *node, dispatchedAt time.Time) {
	s := &f.sick
	o, isSuspect := f.outliers[n]
	if f.isAvoiding(n) {
		if dispatchedAt.Before(o.until.Add(-o.ejection)) { // it is from before the ejection
			return
		}
		f.readmit(n)
		if !o.confirmed {
			o.passProbe(dispatchedAt)
		}
	}
	s.lastSuccess = success{n, dispatchedAt}
	s.calls++
	s.successes++
	s.inRow, s.blind = 0, 0
	s.usual -= usualWeight * s.usual
	if !isSuspect {
		return
	}
	o.calls++
	o.failures = 0
	o.evidence += successEvidence
	if o.evidence <= 0 {
		f.acquit(n)
	} else {
		f.outliers[n] = o
	}
}

// failedOn counts a failure of a call or of a start, and ejects n if there is enough evidence.
func (fl *fleet) failedOn(now time.Time, f *function, n *node, failure failedCall) {
	o, isSuspect := f.outliers[n]
	if f.isAvoiding(n) {
		o.confirmed = o.confirmed || failure.follows.contradicts(n, &o)
		f.outliers[n] = o
		return
	}
	if failure.lostServer && failure.dispatchedAt.Before(o.crashedAt) { // another of its calls has counted that crash
		return
	}
	s := &f.sick
	s.inRow++
	if f.spec.SingleServer || !isSuspect && !f.hasPlaceForSuspect() {
		return
	}
	if !isSuspect || o.boot != n.seq.boot {
		o = outlier{boot: n.seq.boot, usual: s.usual}
	}
	if o.failures == 0 {
		o.failingSince = now
	}
	if failure.lostServer {
		o.crashedAt = now
	}
	o.failures++
	o.confirmed = o.isConfirmedBy(n, failure)
	if o.countsKey(failure.key) {
		o.usual = min(o.usual, s.usual)
		s.usual += usualWeight * (1 - s.usual)
		s.calls++
		o.own = o.ownShare(s) + usualWeight
		o.ownAt = s.calls
		o.calls++
		o.failed++
		o.evidence = min(o.evidence+failureEvidence(o.usual), ejectEvidence)
	}
	f.setOutlier(n, o)
	switch {
	case o.evidence < ejectEvidence:
	case o.isExplainedBy(s):
		f.acquit(n)
	case s.blind < maxBlindEjections && f.mayAvoid(len(s.avoided)+1):
		fl.eject(now, f, n)
	}
}

// countsKey notes the key of a failed call, and reports whether that failure is evidence. One customer whose calls
// always fail must not move the others' state off the node.
func (o *outlier) countsKey(key uint64) bool {
	if key == 0 {
		return true
	}
	if slices.Contains(o.keys[:], key) {
		hasSeveralKeys := o.keys[1] != 0
		return hasSeveralKeys && o.failures >= sharedFailures
	}
	copy(o.keys[1:], o.keys[:])
	o.keys[0] = key
	return true
}

// hasPlaceForSuspect keeps f within maxOutliers. It fails only if f avoids that many nodes.
func (f *function) hasPlaceForSuspect() bool {
	if len(f.outliers) < maxOutliers {
		return true
	}
	weakest := slices.MinFunc(slices.Collect(maps.Keys(f.outliers)), func(a, b *node) int {
		return cmp.Or(cmp.Compare(f.outliers[a].evidence, f.outliers[b].evidence), cmp.Compare(a.index, b.index))
	})
	if f.isAvoiding(weakest) {
		return false
	}
	f.acquit(weakest)
	return true
}

// mayAvoid reports whether f keeps two thirds of its nodes, or one of two, without this many of them.
func (f *function) mayAvoid(count int) bool {
	needs := 3 * count
	if count == 1 {
		needs = 2
	}
	for _, p := range f.on {
		for _, n := range p.nodes {
			if n.health.serves() && n.spec.memMB >= f.leastMB() {
				needs--
			}
			if needs <= 0 {
				return true
			}
		}
	}
	return false
}

func (fl *fleet) eject(now time.Time, f *function, n *node) {
	s, o := &f.sick, f.outliers[n]
	o.eject(now)
	o.successes = s.successes
	o.probedAt = time.Time{}
	o.inherited = false
	f.outliers[n] = o
	s.blind++
	fl.avoid(f, n)
}

func (fl *fleet) avoid(f *function, n *node) {
	s := &f.sick
	s.avoided = append(s.avoided, n)
	if n.avoidedBy == nil {
		n.avoidedBy = map[*function]struct{}{}
	}
	n.avoidedBy[f] = struct{}{}
	if !s.listed {
		s.listed = true
		fl.avoiding = append(fl.avoiding, f)
	}
}

// readmit ends an ejection. The node keeps its evidence, so its next failure ejects it again, for twice as long.
func (f *function) readmit(n *node) {
	f.sick.avoided = slices.DeleteFunc(f.sick.avoided, func(o *node) bool { return o == n })
	delete(n.avoidedBy, f)
}

// acquit forgets n's failures.
func (f *function) acquit(n *node) {
	f.readmit(n)
	delete(f.outliers, n)
	if len(f.outliers) == 0 {
		f.outliers = nil // a map never shrinks
	}
}

// forgetFailures is for a function that gets a new version, or is deleted.
func (f *function) forgetFailures() {
	if f.model != "" {
		return
	}
	for _, n := range f.sick.avoided {
		delete(n.avoidedBy, f)
	}
	f.outliers, f.sick = nil, sickness{listed: f.sick.listed}
}

// acquitNode handles EvAcquit.
func (fl *fleet) acquitNode(name string) {
	n := fl.byName[name]
	for _, f := range fl.fns { // the order does not matter
		if n != nil && f.model == "" {
			f.acquit(n)
		}
	}
}

// reviewEjections ends those that no longer hold. It runs at each tick.
func (fl *fleet) reviewEjections(now time.Time) {
	fl.avoiding = slices.DeleteFunc(fl.avoiding, func(f *function) bool {
		s := &f.sick
		for _, n := range slices.Backward(s.avoided) {

			o := f.outliers[n]
			hasServed := s.successes >= o.successes+ejectSuccesses || now.Sub(o.until) >= maxExtension
			switch {
			case o.boot != n.seq.boot, o.isExplainedBy(s):
				f.acquit(n)
			case !n.health.serves(), hasServed && !now.Before(o.until):
				f.readmit(n)
			}
		}
		for len(s.avoided) > 0 && !f.mayAvoid(len(s.avoided)) { // other nodes have left
			f.readmit(s.avoided[0])
		}
		s.listed = len(s.avoided) > 0
		return !s.listed
	})
}
