package sim

import (
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// callTable has the open calls of a zone, and their stats as callers observe them.
type callTable struct {
	loop *eventLoop
	cfg  *Config
	zone int32

	slots []caller
	free  []int32
	named map[string]int32 // calls whose ids do not contain their slot: from other zones, or from tests
	open  int

	stats [][]Stats // by function and request.route
	// With Config.Keep: the number of responses to each call, and the last one.
	responses map[string]int
	results   map[string]*wire.Response
}

// caller is an open call from its caller's point of view.
type caller struct {
	id      string
	arrived int64
	serial  uint32 // number of the call in this slot; events for earlier calls are stale
	wake    uint32 // gen of the scheduled wake-up
	fn      int32
	home    int32  // zone that forwarded the call; -1: it began here
	by      origin // who calls again after the response
	visit   *Visit // nil unless this zone has generated the call
	request request
	copyMs  float64 // see forward
	waking  bool
	live    bool
	gone    bool // the caller waits no longer
	counted bool
	due     bool // it has a deadline
	safe    bool // it was delayed, and even the bound of the node available at once was before the deadline
}

// A generated id has a fixed format: "~", zone and function (4 hex digits each), the number of the call in its zone
// (10), and the caller's slot (6). So the call can be found without a map. No other id begins with "~".
const idLen = 1 + 4 + 4 + 10 + 6

func isGenerated(id string) bool { return len(id) == idLen && id[0] == '~' }

func (t *callTable) newID(fn, slot int32, number uint64) string {
	var b [idLen]byte
	b[0] = '~'
	hex(b[1:5], uint64(t.zone))
	hex(b[5:9], uint64(fn))
	hex(b[9:19], number)
	hex(b[19:], uint64(slot))
	return string(b[:])
}

func hex(to []byte, x uint64) {
	for i := len(to) - 1; i >= 0; i-- {
		to[i] = "0123456789abcdef"[x&15]
		x >>= 4
	}
}

func unhex(s string) int32 {
	x := int32(0)
	for i := range len(s) {
		d := s[i] - '0'
		if d > 9 {
			d = s[i] - 'a' + 10
		}
		x = x<<4 | int32(d)
	}
	return x
}

// find returns the slot of an open call, or -1.
func (t *callTable) find(id string) int32 {
	if isGenerated(id) && unhex(id[1:5]) == t.zone {
		if i := unhex(id[19:]); i >= 0 && int(i) < len(t.slots) && t.slots[i].live && t.slots[i].id == id {
			return i
		}
	}
	if i, ok := t.named[id]; ok {
		return i
	}
	return -1
}

// functionInID returns the function in a generated id.
func functionInID(id string) (fn int32, generated bool) {
	if !isGenerated(id) {
		return 0, false
	}
	return unhex(id[5:9]), true
}

// noiseKey returns the part of an id that is the same under every policy.
func noiseKey(id string) uint64 {
	if isGenerated(id) {
		id = id[:19]
	}
	return foldString(foldBasis, id)
}

// add reserves a slot.
func (t *callTable) add(fn, home int32) int32 {
	var i int32
	if n := len(t.free); n > 0 {
		i = t.free[n-1]
		t.free = t.free[:n-1]
	} else {
		t.slots = append(t.slots, caller{})
		i = int32(len(t.slots) - 1)
	}
	c := &t.slots[i]
	*c = caller{arrived: t.loop.now, serial: c.serial + 1, fn: fn, home: home, by: noCaller, live: true}
	t.open++
	return i
}

// addNamed reserves a slot for a call that has an id already.
func (t *callTable) addNamed(id string, fn, home int32) *caller {
	i := t.add(fn, home)
	t.slots[i].id, t.named[id] = id, i
	return &t.slots[i]
}

// remove frees the slot of a completed call.
func (t *callTable) remove(i int32) {
	c := &t.slots[i]
	if len(t.named) > 0 {
		delete(t.named, c.id)
	}
	c.live, c.id = false, ""
	t.free = append(t.free, i)
	t.open--
}

// countArrival counts a call that began in this zone, except during the warm-up.
func (t *callTable) countArrival(c *caller, inv *api.Invocation) {
	c.due = inv.BudgetMs > 0 || t.cfg.Functions[c.fn].Spec.Objective.Deadline > 0
	if c.counted = t.loop.now >= int64(t.cfg.Warmup); c.counted {
		st := &t.stats[c.fn][c.request.route]
		st.Calls++
		st.Open++
		if c.due {
			st.Deadlines++
			st.OpenWithDeadline++
		}
	}
}

func (t *callTable) countResponse(c *caller, a *wire.Response) {
	st, timing := &t.stats[c.fn][c.request.route], &a.Timing
	st.Open--
	if c.due {
		st.OpenWithDeadline--
	}
	// Latency ends when the node has finished. The delay of its report is the same under all policies, and would hide
	// differences.
	total := ms(t.loop.now - c.arrived - int64(t.cfg.Late))
	switch {
	case a.Code == api.CodeOK:
		st.Succeeded++
		st.TotalMs += total
		st.ExecMs += timing.FetchMs + timing.InitMs + timing.RunMs
		st.DelayMs += timing.DelayMs
		st.QueueMs += timing.QueueMs
		st.MaxWaitMs = max(st.MaxWaitMs, timing.DelayMs+timing.QueueMs)
		st.FetchedBytes += timing.FetchedBytes
		st.Latency.Add(total)
		if timing.Start != api.SandboxWarm {
			st.ColdStarts++
		}
	case a.Rejected,
		// the second case: it was accepted first, but no node could meet its deadline
		timing.Decision == api.DecisionRefused:
		st.Rejected++
		if !c.due { // a rejected call is a miss even without a deadline
			st.Deadlines++
			st.Misses++
			st.RejectedNoDeadline++
		}
	default:
		st.Failed++
	}
	if c.due && (timing.Missed || a.Code != api.CodeOK) {
		st.Misses++
	}
	switch timing.Decision {
	case api.DecisionDelayed:
		st.Delayed++
		if c.safe {
			st.SafeWaits++
			if timing.Missed || a.Code != api.CodeOK {
				st.SafeWaitMisses++
			}
		}
	case api.DecisionForwarded:
		st.Forwarded++
	}
}
