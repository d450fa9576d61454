package async

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// index has the calls that a filter selects.
type index struct {
	filter  api.QueueFilter
	calls   int
	ordered ordered
}

// ordered has calls by sequence. A removal leaves a gap, so that it moves no entries. The first entry is never a gap,
// and at most half are.
type ordered []entry

type entry struct {
	seq  uint64
	call *call // nil in a gap
}

// after returns the entries above a sequence.
func (o ordered) after(seq uint64) ordered {
	return o[sort.Search(len(o), func(i int) bool { return o[i].seq > seq }):]
}

func (x *index) add(c *call) {
	x.calls++
	x.ordered = slices.Insert(x.ordered, len(x.ordered)-len(x.ordered.after(c.seq)), entry{c.seq, c})
}

func (x *index) remove(c *call) {
	x.calls--
	first := sort.Search(len(x.ordered), func(i int) bool { return x.ordered[i].seq >= c.seq })
	rest := x.ordered[first:] // a stream that was created again repeats sequences
	rest[slices.Index(rest, entry{c.seq, c})].call = nil
	for len(x.ordered) > 0 && x.ordered[0].call == nil {
		x.ordered = x.ordered[1:]
	}
	if len(x.ordered) > 2*x.calls {
		x.ordered = slices.DeleteFunc(x.ordered, func(e entry) bool { return e.call == nil })
	}
}

// matching yields the indexes with calls that a filter selects. No call is in two of them.
func (q *Queue) matching(filter api.QueueFilter) iter.Seq[*index] {
	return func(yield func(*index) bool) {
		if filter.Group == "" {
			for f := range q.functionsOf(filter) {
				if !yield(&f.index) {
					return
				}
			}
		} else if g := q.byGroup[filter]; g != nil {
			yield(&g.index)
		}
	}
}

// functionsOf yields the functions with calls that a filter selects. It ignores the group.
func (q *Queue) functionsOf(filter api.QueueFilter) iter.Seq[*function] {
	return func(yield func(*function) bool) {
		if f := q.byName[filter.Tenant+"/"+filter.Function]; filter.Function != "" {
			if f != nil && f.calls > 0 {
				yield(f)
			}
			return
		}
		for _, f := range q.functions {
			ofTenant := filter.Tenant == "" || filter.Tenant == f.tenant.name
			if ofTenant && f.calls > 0 && !yield(f) {
				return
			}
		}
	}
}

// oldest returns the first calls above a sequence that a filter selects, at most limit.
func (q *Queue) oldest(filter api.QueueFilter, after uint64, limit int) (found ordered) {
	for x := range q.matching(filter) {
		for _, e := range x.ordered.after(after) {
			if len(found) == limit && e.seq > found[limit-1].seq {
				break
			}
			if e.call != nil {
				found = slices.Insert(found, len(found)-len(found.after(e.seq)), e)
				found = found[:min(len(found), limit)]
			}
		}
	}
	return found
}

// List returns up to limit calls, which must be positive. after is 0, or the number in an earlier page's Next.
func (q *Queue) List(filter api.QueueFilter, after uint64, limit int) api.QueuePage {
	page := api.QueuePage{Calls: []api.QueuedCall{}, Incomplete: !q.Scanned() || len(q.inherited) > 0}
	found := q.oldest(filter, after, limit+1)
	if len(found) > limit {
		found = found[:limit]
		page.Next = strconv.FormatUint(found[limit-1].seq, 10)
	}
	for _, e := range found {
		page.Calls = append(page.Calls, q.describe(e.call))
	}
	for x := range q.matching(filter) {
		page.Total += x.calls
		page.Canceling += q.canceling(x)
	}
	return page
}

var stateNames = [...]string{
	idle: "waiting", held: "held", delayed: "delayed", waiting: "waiting", starting: "waiting", running: "running",
	saving: "finishing", finishing: "finishing",
}

func (q *Queue) describe(c *call) api.QueuedCall {
	d := api.QueuedCall{
		ID: c.id, Function: c.fn.filter.Function, State: stateNames[c.state], AcceptedMs: c.accepted.UnixMilli(),
		Retries: c.retries,
	}
	if len(c.groups) > 0 {
		d.Group = c.groups[len(c.groups)-1].filter.Group
	}
	switch {
	case q.isCanceled(c):
		d.State = "canceling"
	case c.state == delayed:
		d.DueMs = c.due.UnixMilli()
	case c.state == running && slices.Contains(c.lane.delivered, c.attempt.ID):
		d.State = stateNames[waiting] // in the zone
	}
	return d
}

// Backlog describes the unfinished calls of a function, without those that are held.
type Backlog struct {
	Function string // "tenant/name"
	Calls    int
	// Oldest is the age of its first call. Stalled is how long it has had due calls, of which none ran or got a result.
	Oldest, Stalled time.Duration
}

// Backlogs returns those of all functions with calls, or none until Scanned.
func (q *Queue) Backlogs(now time.Time) (all []Backlog) {
	if !q.Scanned() {
		return nil
	}
	for _, f := range q.functions {
		first := slices.IndexFunc(f.ordered, func(e entry) bool { return e.call != nil && e.call.state != held })
		if first >= 0 {
			stalled := now.Sub(cmp.Or(f.stalledSince, now))
			all = append(all, Backlog{f.name, f.calls - f.held, now.Sub(f.ordered[first].call.readyAt()), stalled})
		}
	}
	return all
}

// watch notes since when a function is stalled. A call that runs is progress, since its timeout ends it.
func (f *function) watch(now time.Time) {
	onNodes := len(f.attempts)
	for i := range f.lanes {
		onNodes -= len(f.lanes[i].delivered)
	}
	paused := f.Tenant.blocked() || f.MaxRunning != nil && *f.MaxRunning == 0
	if paused || onNodes > 0 || f.calls == f.resting+f.held {
		f.stalledSince = time.Time{}
	} else if f.stalledSince.IsZero() {
		f.stalledSince = now
	}
}
