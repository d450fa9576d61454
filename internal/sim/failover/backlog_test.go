package failover

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
)

// The jobs of these functions run only on the first node of the last zone.
var backlogged = []string{"ocr", "speech"}

// maxAges are those of the functions that have one.
var maxAges = map[string]time.Duration{"long": 3 * time.Second, "ocr": 10 * time.Second, "speech": 10 * time.Second}

const (
	// busyTag is that of each zone's first node.
	busyTag = "gpu"
	// idleWait is how long a due job may wait beside an idle slot, beyond the longest delay.
	idleWait = 4 * zonesched.TickInterval
)

// AsyncCapacity implements async.Sizer.
func (s *scheduler) AsyncCapacity() int { return s.core.Inspect().AsyncCapacity() }

// AsyncWindow implements async.Pacer.
func (s *scheduler) AsyncWindow(attempts []string, runMs float64, allAside int) (waiting []string, window int) {
	if s.bug == setsAllAside {
		allAside = math.MaxInt
	}
	return s.core.Inspect().AsyncWindow(attempts, runMs, allAside)
}

// describeJob gives some jobs an affinity key or an input, so that they wait in a backlog of the zone.
func (w *world) describeJob(inv *api.Invocation) {
	switch draw := w.rng.IntN(4); {
	case draw == 0:
		inv.Inputs = []api.Object{{Key: fmt.Sprint("t/object", w.rng.IntN(4)), Bytes: api.LocalityBytes}}
	case draw == 1 || slices.Contains(backlogged, inv.Function):
		inv.Affinity = fmt.Sprint("customer", w.rng.IntN(8))
	}
}

// queueJobs queues calls in the first zone.
func (w *world) queueJobs(function string, count int, takes time.Duration) {
	for range count {
		c := &call{name: fmt.Sprintf("c%d", len(w.calls)), async: true, zone: w.zones[0], fn: function, takes: takes}
		c.began = w.now
		w.calls = append(w.calls, c)
		w.named[c.name] = c
		w.call(c)
	}
}

// buildBacklogs queues long jobs for one node, and later short ones that any node can run. Nothing fails meanwhile.
func (w *world) buildBacklogs() {
	for _, function := range backlogged {
		w.queueJobs(function, 40, 7*time.Second)
	}
	w.after(2*time.Second, func() { w.queueJobs("short", 40, 300*time.Millisecond) })
	if len(w.zones) == 1 { // jobs that wait in another zone count toward the limit of their own zone's queue
		w.checkIdleSlots(map[*node]time.Time{})
	}
}

// checkIdleSlots checks, until the faults end, that no due job of the function short waits for long while a node of its
// zone has an idle slot.
func (w *world) checkIdleSlots(idleSince map[*node]time.Time) {
	z := w.zones[0]
	longest := zonesched.DefaultConfig().PolicyConfig.DelayMax + idleWait
	for _, n := range z.nodes[1:] {
		if n.core.InUse() == slots || idleSince[n].IsZero() {
			idleSince[n] = w.now
		}
		for _, q := range z.queue {
			isDue := q.call.fn == "short" && len(q.call.runs) == 0 && q.call.response == nil
			if isDue && w.now.Sub(latest(idleSince[n], q.Accepted)) > longest {
				w.violated(q.call.name, "the job has waited for %v beside an idle slot of %s", longest, n.name)
			}
		}
	}
	if w.now.Sub(start) < trouble {
		w.after(10*time.Millisecond, func() { w.checkIdleSlots(idleSince) })
	}
}

// checkAge is called at each dispatch. A forwarded job may have lost any time on its way if there are faults.
func (s *scheduler) checkAge(m *wire.Run) {
	c := s.callOf(m.Call.ID)
	if c == nil || c.queued == nil || maxAges[c.fn] == 0 || c.dispatched {
		return
	}
	c.dispatched = true
	limit := maxAges[c.fn] + 2*time.Millisecond
	if m.Call.Forwarded != "" {
		limit += 2 * s.slow
	}
	if age := s.now.Sub(c.queued.Accepted); age > limit && (m.Call.Forwarded == "" || s.kinds[0] == backlogs) {
		s.violated(c.name, "the job starts at an age of %v", age)
	}
}

func TestBacklogsExpireAndBlockNoOtherJob(t *testing.T) {
	for seed := uint64(1); seed <= 12; seed++ {
		if w := simulate(seed, none, nil, backlogs); w.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.violation, explain(seed, backlogs))
		}
	}
}
