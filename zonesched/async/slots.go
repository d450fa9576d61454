package async

import (
	"cmp"
	"container/heap"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fair"
)

const (
	// maxChecks limits the calls that are looked up or finished out of turn, for example because they have expired. They
	// do not count in Config.MaxRunning. Further ones wait in Queue.checks.
	maxChecks = 32
	// A tenant that has its share of Config.MaxRunning may still start one call of each idle function, while more than
	// one in reserveDivisor slots is free.
	reserveDivisor = 16
	// maxAutoBytes is the size of the calls in progress from which Config.Auto starts no more than Config.MaxRunning.
	maxAutoBytes = 256 << 20
	// readyScan is how many functions are compared for a free slot.
	readyScan = 64
)

// slot is what a call in progress counts as.
type slot uint8

const (
	noSlot slot = iota
	runSlot
	checkSlot
)

// slots has the functions with calls, and counts the calls in progress.
type slots struct {
	functions []*function
	byName    map[string]*function
	tenants   map[string]*tenant
	ready     []*function // contains all for which mayStart holds
	readyAt   int         // where the next search in ready begins
	checks    []*call     // contains all with wantsCheck, oldest request first

	running, checking int // calls with a runSlot, and with a checkSlot
	inZone            int // those of running that the zone has
	runningBytes      int // of their messages
}

func newSlots() slots { return slots{byName: map[string]*function{}, tenants: map[string]*tenant{}} }

type tenant struct {
	name               string
	functions, running int
}

// function has the calls of all versions of a function.
type function struct {
	Settings
	index
	name     string
	tenant   *tenant
	attempts map[string]*call // those that the zone has, by the ID of the attempt
	lanes    [classes]lane
	starting []*call // in the order in which the zone gets them
	running  int     // calls with a runSlot
	admitted int     // calls that count in Settings.MaxRunning
	resting  int     // calls with call.resting
	held     int     // calls in that state
	resumeAt time.Time
	isReady  bool // it is in slots.ready

	stalledSince time.Time // zero while it makes progress, see watch
}

// function returns the function of a call, and adds it if it is new.
func (q *Queue) function(inv *api.Invocation) *function {
	name := inv.FunctionID()
	if f := q.byName[name]; f != nil {
		return f
	}
	t := cmp.Or(q.tenants[inv.Tenant], &tenant{name: inv.Tenant})
	t.functions++
	f := &function{Settings: q.zone.Settings(name), name: name, tenant: t, attempts: map[string]*call{}}
	f.filter = api.QueueFilter{Tenant: inv.Tenant, Function: inv.Function}
	q.tenants[t.name], q.byName[name], q.functions = t, f, append(q.functions, f)
	q.pace(f)
	return f
}

// refreshAll removes the functions without calls, and refreshes the others.
func (q *Queue) refreshAll() {
	q.functions = slices.DeleteFunc(q.functions, func(f *function) bool {
		if f.calls > 0 {
			q.refresh(f)
			q.pace(f)
			return false
		}
		delete(q.byName, f.name)
		if f.tenant.functions--; f.tenant.functions == 0 {
			delete(q.tenants, f.tenant.name)
		}
		return true
	})
}

// refresh reads a function's settings again.
func (q *Queue) refresh(f *function) {
	maxAge, tenant := f.Async.MaxAgeMs, f.Tenant
	if f.Settings = q.zone.Settings(f.name); f.Async.MaxAgeMs != maxAge || f.Tenant != tenant {
		for _, c := range slices.Concat(f.lanes[0].waiting, f.lanes[1].waiting, f.lanes[2].waiting) {
			if f.Tenant.State == api.TenantDeleted { // its message is gone, so the lookup forgets it
				q.check(c)
			} else if c.slot == noSlot && !c.wantsCheck {
				q.setTimer(c)
			}
		}
	}
	q.markReady(f)
}

// markReady makes schedule consider a function.
func (q *Queue) markReady(f *function) {
	if !f.isReady && f.head() != nil {
		f.isReady = true
		q.ready = slices.Insert(q.ready, min(q.readyAt, len(q.ready)), f) // the next search begins with it
	}
}

// mayStart reports whether a function's head may start, if it gets a slot.
func (q *Queue) mayStart(now time.Time, f *function) bool {
	c := f.head()
	if c == nil || now.Before(f.resumeAt) || f.Tenant.blocked() {
		return false
	}
	knowsOlder := c.inherited || q.scanned && len(q.inherited) == 0
	return f.MaxRunning == nil || f.admitted < *f.MaxRunning && knowsOlder
}

// schedule gives out the free slots.
func (q *Queue) schedule(now time.Time, thorough bool) {
	for most := q.limit(); q.running < most; most = q.limit() {
		f := q.next(now, most, thorough)
		if f == nil {
			break
		}
		q.start(now, f.head())
	}
	for len(q.checks) > 0 && q.checking < maxChecks {
		c := q.checks[0]
		if q.checks = q.checks[1:]; c.wantsCheck {
			q.setSlot(c, checkSlot)
			q.load(c)
		}
	}
}

// limit returns how many calls may have a runSlot now. With Config.Auto, only calls that the zone has may exceed
// Config.MaxRunning: more loads and writes at once would only overload the store.
func (q *Queue) limit() int {
	zone, sized := q.zone.(Sizer)
	inStore := q.running - q.inZone
	if !q.cfg.Auto || !sized || inStore >= q.cfg.MaxRunning || q.runningBytes >= maxAutoBytes {
		return q.cfg.MaxRunning
	}
	return max(zone.AsyncCapacity(), q.cfg.MaxRunning)
}

// next returns the function that gets one of most slots, or nil. The tenant with the fewest calls in progress goes
// first, then the function with the fewest, then the oldest call.
//
// It compares readyScan functions, and the next search continues after them. If none of these may have the slot, a
// thorough search goes on through all.
func (q *Queue) next(now time.Time, most int, thorough bool) (best *function) {
	for left, looked := len(q.ready), 0; left > 0; left-- {
		if looked >= readyScan && (best != nil || !thorough) {
			break
		}
		q.readyAt %= len(q.ready)
		f := q.ready[q.readyAt]
		if !q.mayStart(now, f) {
			q.unready(q.readyAt)
			continue
		}
		q.readyAt++
		looked++
		if q.withinShare(f, most) && (best == nil || f.before(best)) {
			best = f
		}
	}
	return best
}

// unready removes an entry of ready. The search then meets each remaining one as it would have without it.
func (q *Queue) unready(i int) {
	q.ready[i].isReady = false
	q.ready = slices.Delete(q.ready, i, i+1)
}

// withinShare reports whether a function's tenant may have one more of most slots.
func (q *Queue) withinShare(f *function, most int) bool {
	overShare := fair.Over(int64(f.tenant.running), int64(q.running), int64(most))
	reserve := f.running == 0 && most-q.running > most/reserveDivisor
	atLimit := f.Tenant.MaxRunning > 0 && f.tenant.running >= f.Tenant.MaxRunning
	return (!overShare || reserve) && !atLimit
}

func (f *function) before(other *function) bool {
	return cmp.Or(cmp.Compare(f.tenant.running, other.tenant.running), cmp.Compare(f.running, other.running),
		cmp.Compare(f.head().seq, other.head().seq)) < 0
}

func (q *Queue) setInZone(c *call, inZone bool) {
	switch {
	case inZone && !c.inZone:
		q.inZone++
		c.fn.attempts[c.attempt.ID] = c
	case !inZone && c.inZone:
		q.inZone--
		delete(c.fn.attempts, c.attempt.ID)
	}
	c.inZone = inZone
}

// setSlot frees a call's slot, and gives it another one.
func (q *Queue) setSlot(c *call, s slot) {
	count := func(n int) {
		switch c.slot {
		case runSlot:
			q.running, c.fn.running, c.fn.tenant.running = q.running+n, c.fn.running+n, c.fn.tenant.running+n
			q.runningBytes += n * c.bytes
		case checkSlot:
			q.checking += n
		case noSlot:
		}
	}
	count(-1)
	c.slot = s
	count(1)
}

// admit sets whether a call counts in its function's limit.
func (q *Queue) admit(c *call, admitted bool) {
	switch {
	case admitted && !c.admitted:
		c.fn.admitted++
	case !admitted && c.admitted:
		c.fn.admitted--
		q.markReady(c.fn)
	}
	c.admitted = admitted
}

// bySeq is a heap with the oldest call first.
type bySeq []*call

var _ heap.Interface = (*bySeq)(nil)

func (h bySeq) Len() int           { return len(h) }
func (h bySeq) Less(i, j int) bool { return h[i].seq < h[j].seq }

func (h bySeq) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = i, j
}

func (h *bySeq) Push(x any) {
	c := x.(*call)
	c.pos, *h = len(*h), append(*h, c)
}

func (h *bySeq) Pop() any {
	*h = slices.Delete(*h, len(*h)-1, len(*h))
	return nil
}
