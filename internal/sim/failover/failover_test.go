package failover

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// bug is a fault that a test plants in the model, to see that it is found.
type bug int

const (
	none             bug = iota
	noFencing            // nodes obey leaders that were replaced
	lostResend           // a completion is sent only once
	actsUnreached        // standbys do not count the nodes that they reach
	oldGrant             // a zone accepts grants of its earlier leaders
	newestFirst          // asynchronous calls are listed in reverse order
	noRecordLookup       // a leader does not see the final records of earlier ones
	ignoresIsolation     // a leader without etcd and most nodes retries their calls
	waitsForTurn         // a call that an earlier leader has started waits for its function's limit
	forgetsBatches       // a leader continues the usage ledger without knowing which batches it has
	neverRelists         // a scheduler does not ask for the sandboxes that it has missed
	trustsSilence        // gateways ignore missed pings, and nodes name no forgotten calls
	deposesAtReturn      // a standby revokes a lease as soon as it reaches most nodes
	ignoresAge           // a job waits in the zone without its maximum age
	setsAllAside         // backlogs may fill all slots of the queue
	trustsIndex          // a final call starts when the leader knows no member
	ignoresMarks         // or although one has failed
	releasesAtOnce       // a source does not wait for the calls of its earlier consumers
	ignoresForwarded     // it waits only for those in its own zone
	batchMoves           // a batch resumes at the next leader, like other calls
	commitsAtFetch       // a source commits what it has fetched
)

// fault is something that happens to a process, and ends after a while.
type fault int

const (
	kill       fault = iota // of a scheduler, as the next three
	pause                   // like a frozen machine
	disconnect              // from the bus, perhaps from etcd too
	split                   // the bus falls into parts, and it is alone in one
	noEtcd
	etcdAway
	badNode     // a node is killed, paused, disconnected or shut down gracefully
	stop        // of a scheduler, gracefully
	isolate     // a machine with a scheduler and a node loses etcd and all others
	pauseSerial // see pauseAcrossFailovers
	brokenRoute // see breakRoute
	lateRoute   // see returnLate
	faults
	// cutAtFinish is a disconnect between the record of an asynchronous call and its removal from the queue. Only runs
	// that ask for it have it.
	cutAtFinish
	// The same holds for these. Each is the only fault of its run, so that it permits no second execution.
	lateRetry      // see retryLate
	slowNode       // see stallNode
	isolateHalf    // see isolateWithHalf
	bothLeaders    // see killBothLeaders
	lostResponse   // see loseResponse
	nodesFirst     // see loseNodesFirst
	oneBrokenRoute // of the leader, until the end
	oneLateRoute   // of a standby
	withGroups     // is no fault, but adds groups to the load
	// These are the events of an ordinary day, see ordinaryDay.
	silentServer
	backlogs // see buildBacklogs
	reconnectStorm
	restartLeaders
	silentLeader
	killedWhileOtherHangs
)

const (
	quiet   = 4 * time.Second  // before the first fault
	trouble = 16 * time.Second // until the last one ends
	settled = 10 * time.Second // then every call has a response
	// returned is more time for asynchronous calls: they back off while a zone is full.
	returned = 20 * time.Second
)

// simulate makes one run. The seed decides everything, except for the kinds of faults, if only some are wanted.
func simulate(seed uint64, b bug, trace *strings.Builder, only ...fault) *world {
	w := &world{
		bug: b, rng: rand.New(rand.NewPCG(seed, 35)), now: start, trace: trace, last: map[string]time.Time{},
		named: map[string]*call{}, homes: seed%8 == 7, broken: map[way]time.Time{},
	}
	for range 1 + w.rng.IntN(4) { // a few kinds at a time lead deeper into each
		w.kinds = append(w.kinds, fault(w.rng.IntN(int(faults))))
	}
	if only != nil {
		w.kinds = only
		w.flawless = only[0] >= silentServer
	}
	zones := 1 + int(seed%2)
	w.slow = w.between(10*time.Millisecond, 400*time.Millisecond)
	w.pace = w.between(50*time.Millisecond, 100*time.Millisecond) / time.Duration(zones)
	if w.kinds[0] == backlogs { // so that slots stay idle
		w.pace = time.Second
	}
	for i := range zones {
		z := &zone{name: string(rune('a' + i))}
		w.zones = append(w.zones, z)
		for i := range 3 {
			s := &scheduler{world: w, name: fmt.Sprintf("%s-s%d", z.name, i), zone: z}
			n := &node{world: w, name: fmt.Sprintf("%s-n%d", z.name, i), zone: z}
			n.listsNothing = seed%10 == 4 && i == 0
			z.schedulers, z.nodes = append(z.schedulers, s), append(z.nodes, n)
		}
	}
	if hasSource(seed) {
		w.topic = &topic{}
		w.after(quiet/2, w.publish)
	}
	if w.flawless { // the first leaders know nothing of the time before them, until they are no longer new
		w.now = start.Add(-term.InheritFor)
	}
	for _, z := range w.zones {
		for i := range z.schedulers {
			z.schedulers[i].start()
			z.nodes[i].start()
		}
	}
	w.runFor(start.Sub(w.now))
	w.after(quiet/2, w.load)
	if w.kinds[0] == withGroups {
		w.kinds = w.kinds[1:]
		w.after(quiet/2, w.loadGroups)
	}
	w.after(quiet, w.fail)
	w.runFor(trouble)
	w.runFor(max(w.pausedUntil.Sub(w.now), 0) + settled)
	for end := w.now.Add(returned); w.violation == "" && w.unfinished() != nil && w.now.Before(end); {
		w.runFor(time.Second)
	}
	if c := w.unfinished(); c != nil {
		w.violated(c.name, "the call is still queued, %v after the last fault", settled+returned)
	}
	for _, c := range w.calls {
		if c.response == nil {
			w.violated(c.name, "the call has no response, %v after the last fault", settled)
		}
	}
	for _, z := range w.zones {
		for _, n := range z.nodes {
			if n.up && n.drains {
				w.violated("", "%s has not stopped, %v after the last fault", n.name, settled)
			}
		}
	}
	w.checkConsumed()
	w.checkUsage()
	w.checkSandboxes()
	return w
}

// load makes calls until the last fault has ended.
func (w *world) load() {
	if w.now.Sub(start) > trouble {
		return
	}
	c := &call{
		name: fmt.Sprintf("c%d", len(w.calls)), keyed: w.rng.IntN(2) == 0, zone: w.zones[0], fn: "short", began: w.now,
	}
	if w.rng.IntN(5) == 0 {
		c.fn = "long"
	}
	if w.rng.IntN(5) == 0 {
		if c.keyed, c.async = false, true; w.rng.IntN(2) == 0 {
			c.fn = serial
		}
	}
	if w.rng.IntN(4) == 0 { // the first zone has more calls, and forwards some
		c.zone = w.zones[len(w.zones)-1]
	}
	w.calls, w.named[c.name] = append(w.calls, c), c
	w.call(c)
	w.after(w.between(0, w.pace), w.load)
}

var runTimes = map[string]time.Duration{
	"short": 20 * time.Millisecond, "long": 500 * time.Millisecond, serial: 50 * time.Millisecond,
	eventSource.Function: 30 * time.Millisecond,
}

func (w *world) functions() (fs []api.Function) {
	names := []string{"short", "long", serial}
	if w.topic != nil {
		names = append(names, eventSource.Function)
	}
	if w.kinds[0] == backlogs {
		names = append(names, backlogged...)
	}
	for i, name := range names {
		fs = append(fs, api.Function{
			Tenant: "t", Name: name, Version: 1, Runtime: api.RuntimeProcess, Artifact: fmt.Sprintf("%064d", i),
			ArtifactBytes: 1 << 10, MemoryMB: 128, Timeout: time.Minute,
		})
		if slices.Contains(backlogged, name) {
			fs[i].Needs.Tags = []string{busyTag}
		}
		if w.flawless && name == "long" || fs[i].Needs.Tags != nil { // so that many calls are forwarded
			fs[i].Sites = []string{w.zones[len(w.zones)-1].name}
		}
	}
	return fs
}

// fail begins one fault after another. Half of them hit a leader.
func (w *world) fail() {
	left := trouble - w.now.Sub(start)
	if left < time.Second {
		return
	}
	if w.flawless {
		w.ordinaryDay(w.kinds[0])
		return
	}
	z := w.zones[w.rng.IntN(len(w.zones))]
	s, n := z.schedulers[w.rng.IntN(len(z.schedulers))], z.nodes[w.rng.IntN(len(z.nodes))]
	if w.rng.IntN(2) == 0 {
		for _, o := range z.schedulers {
			if o.up && o.serves {
				s = o
			}
		}
	}
	long := w.between(10*time.Millisecond, min(left, 6*time.Second))
	switch f := w.kinds[w.rng.IntN(len(w.kinds))]; f {
	case kill:
		s.killFor(long, s.kill, s.start)
	case pause:
		s.pauseFor(long, s.wake)
	case disconnect, split:
		s.cutFor(long, map[fault]int{disconnect: -1, split: 1}[f])
		if w.rng.IntN(2) == 0 { // its whole machine is cut off
			s.etcdFor(long)
		}
	case cutAtFinish:
		s.cutAtFinish = long
	case isolate:
		s.isolateFor(min(2*long, left)) // mostly for longer than a node may be silent
	case pauseSerial:
		w.pauseAcrossFailovers(z)
	case brokenRoute:
		s.breakRoute(long)
	case lateRoute:
		s.returnLate(long)
	case oneBrokenRoute:
		z.leader().breakRoute(left)
		return
	case oneLateRoute:
		_, standby := z.leaderAndStandby()
		standby.returnLate(w.between(noticedCut, 2*noticedCut))
		return
	case lateRetry:
		w.retryLate(z)
		return
	case slowNode:
		w.stallNode(z)
		return
	case isolateHalf:
		w.isolateWithHalf(z)
		return
	case bothLeaders:
		w.killBothLeaders()
		return
	case lostResponse:
		w.loseResponse()
		return
	case nodesFirst:
		w.loseNodesFirst(z)
		return
	case stop:
		s.stopFor(long)
	case noEtcd:
		s.etcdFor(long)
	case etcdAway:
		w.note("", "etcd is away")
		w.etcd.away = true
		w.after(long, func() { w.etcd.away = false; w.note("", "etcd is back") })
	case badNode:
		switch w.rng.IntN(4) {
		case 0:
			n.killFor(long, n.kill, n.start)
		case 1:
			n.pauseFor(long, n.wake)
		case 2:
			n.cutFor(long, -1)
		case 3:
			n.drainFor(long)
		}
	}
	w.after(w.between(0, 2*time.Second), w.fail)
}

// datePrefix begins the ID of a synchronous call with its time, as a gateway does.
func datePrefix(now time.Time) string {
	return strings.ToLower(ulid.MustNew(ulid.Timestamp(now), nil).String()[:10]) + "+"
}

func nameOf(id string) string {
	name, _, _ := strings.Cut(id[strings.Index(id, "+")+1:], ".")
	return name
}

// explain runs a seed again, and tells what happened to the call that went wrong.
func explain(seed uint64, only ...fault) string {
	trace, out := &strings.Builder{}, &strings.Builder{}
	w := simulate(seed, none, trace, only...)
	for line := range strings.Lines(trace.String()) {
		if id, text, _ := strings.Cut(line, "\t"); id == "" || nameOf(id) == nameOf(w.about) ||
			w.about == eventSource.ID && strings.HasSuffix(id, eventSource.ID) {
			out.WriteString(text)
		}
	}
	return out.String()
}

var one = flag.Uint64("seed", 0, "simulate only this seed")

// The promises of ARCHITECTURE.md hold whatever fails, in every order. make soak attempts new seeds for half an hour.
func TestFailover(t *testing.T) {
	first, last := uint64(1), uint64(150)
	if soaktest.On() {
		first, last = rand.Uint64()>>1, math.MaxUint64
	}
	if *one != 0 {
		first, last = *one, *one
	}
	for seed, began := first, time.Now(); seed <= last && time.Since(began) < 30*time.Minute; seed++ {
		if w := simulate(seed, none, nil); w.violation != "" {
			t.Fatalf("%s\n%s\nThis repeats it: go test ./internal/sim/failover -run TestFailover -seed %d", w.violation,
				explain(seed), seed)
		}
	}
}

// The simulation finds what it is made for. Without the bug, the same run is clean.
func TestPlantedBugs(t *testing.T) {
	for _, b := range []struct {
		name string
		bug  bug
		only []fault // so that few runs are enough
	}{
		{"no fencing", noFencing, nil},
		{"a lost re-send", lostResend, nil},
		{"acting without hearing nodes", actsUnreached, nil},
		{"a grant that outlives its epoch", oldGrant, []fault{disconnect}},
		{"calls out of order", newestFirst, []fault{kill}},
		{"a call that runs again after its record", noRecordLookup, []fault{cutAtFinish}},
		{"retries of a partitioned leader", ignoresIsolation, []fault{isolate}},
		{"retries of a leader with half of the nodes", ignoresIsolation, []fault{isolateHalf}},
		{"a paused call that runs again", waitsForTurn, []fault{pauseSerial}},
		{"usage that counts twice", forgetsBatches, []fault{kill}},
		{"sandboxes that a scheduler has missed", neverRelists, nil},
		{"a response that a broken route has lost", trustsSilence, []fault{oneBrokenRoute}},
		{"a standby that deposes at its return", deposesAtReturn, []fault{oneLateRoute}},
		{"a job that starts after its age", ignoresAge, []fault{backlogs}},
		{"backlogs that block other jobs", setsAllAside, []fault{backlogs}},
		{"a final call before the index has a member", trustsIndex, []fault{withGroups, kill}},
		{"a final call after a failure", ignoresMarks, []fault{withGroups, kill}},
		{"lanes that are released at once", releasesAtOnce, []fault{kill}},
		{"a forwarded batch that nobody waits for", ignoresForwarded, []fault{kill}},
		{"a batch that resumes at the next leader", batchMoves, []fault{split}},
		{"a commit at the fetch", commitsAtFetch, nil},
	} {
		t.Run(b.name, func(t *testing.T) {
			for seed := uint64(1); seed <= 300; seed++ {
				if b.bug >= releasesAtOnce && !hasSource(seed) {
					continue
				}
				w := simulate(seed, b.bug, nil, b.only...)
				if w.violation != "" && simulate(seed, none, nil, b.only...).violation == "" {
					t.Logf("seed %d: %s", seed, w.violation)
					return
				}
			}
			t.Error("nothing was found")
		})
	}
}

// These faults need the rest of the zone to be healthy to show their bugs, which is rare among random ones.
func TestSingleFaults(t *testing.T) {
	for _, f := range []fault{isolate, pauseSerial, lateRetry, slowNode, isolateHalf, nodesFirst} {
		for seed := uint64(1); seed <= 8; seed++ {
			if w := simulate(seed, none, nil, f); w.violation != "" {
				t.Errorf("fault %d, seed %d: %s\n%s", f, seed, w.violation, explain(seed, f))
				break
			}
		}
	}
}
