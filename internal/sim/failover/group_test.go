package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// loadGroups queues roots until the last fault has ended.
func (w *world) loadGroups() {
	if w.now.Sub(start) < trouble {
		w.queueGrouped(w.zones[0], "", nil, 2)
		w.after(w.between(0, time.Second), w.loadGroups)
	}
}

// queueGrouped queues a call that has levels of nested calls below it. Without a group it is a root, and otherwise by
// chance.
func (w *world) queueGrouped(z *zone, name string, g *api.Group, levels int) {
	if name == "" {
		name = fmt.Sprintf("c%d", len(w.calls))
	}
	c := &call{name: name, async: true, zone: z, fn: "short", began: w.now, levels: levels}
	w.calls = append(w.calls, c)
	w.named[name] = c
	w.accept(c)
	if g == nil {
		g = &api.Group{Root: name, Then: c.fn}
	} else if levels > 0 && w.rng.IntN(2) == 0 {
		g = &api.Group{Path: g.Path, Root: name, Then: c.fn}
	}
	c.queued.Call.Group = g
	c.queued.Call.Local = levels > 0
	if retry := w.named[callid.Derive(name, "retry1")]; retry != nil {
		retry.levels = levels
	}
}

// nest queues the nested calls of a run that is about to succeed.
func (n *node) nest(r *run) {
	if c := n.callOf(r.id); c.levels > 0 && len(c.runs) > 0 {
		for range 1 + n.rng.IntN(2) {
			n.queueGrouped(n.zone, "", r.group, c.levels-1)
		}
		c.levels = 0 // they have idempotency keys
	}
}

// mark notes a call that leaves its queue without success.
func (w *world) mark(q *queued) {
	w.marked = append(w.marked, q.Call.Group.All()...)
}

// storeGroup carries out what an action on the disk does for groups.
func (s *scheduler) storeGroup(q *queued, a *async.Action, ev *async.Event) {
	g := q.Call.Group
	switch {
	case a.Kind == async.ActLoad && a.WithGroup:
		isMember := func(o *queued) bool { return !o.removed && o.Call.Group.Innermost() == g.After }
		ev.GroupPending = s.bug != trustsIndex && slices.ContainsFunc(s.zone.queue, isMember)
		if slices.Contains(s.marked, g.After) && s.bug != ignoresMarks {
			ev.GroupFailure = "a member has failed"
		}
	case a.Kind != async.ActFinish:
	case a.FollowUp.Canceled || a.FollowUp.Code != api.CodeOK:
		s.mark(q)
	case a.FollowUp.Then != "" && s.named[callid.Final(a.Response.Group)] == nil:
		s.queueGrouped(s.zone, callid.Final(a.Response.Group), &api.Group{Path: g.Path, After: a.Response.Group}, 0)
	}
}

// checkJoin is called when a call runs. A final call is the only one of its group, whose members have all succeeded.
func (w *world) checkJoin(c *call) {
	if c.queued == nil || c.queued.Call.Group == nil || c.queued.Call.Group.After == "" {
		return
	}
	w.joins++
	group := c.queued.Call.Group.After
	for _, q := range c.zone.queue {
		switch g := q.Call.Group; {
		case g == nil || q == c.queued:
		case g.After == group:
			w.violated(c.name, "group %s has the second final call %s", group, q.call.name)
		case slices.Contains(g.Path, group) && (!q.removed || q.record.Response.Code != api.CodeOK):
			w.violated(c.name, "the final call of group %s runs, although %s has not succeeded", group, q.call.name)
		}
	}
}

func TestGroupsJoinOnlyCompleteResults(t *testing.T) {
	joins, failures := 0, 0
	for seed := uint64(1); seed <= 24; seed++ {
		kinds := []fault{withGroups, []fault{kill, disconnect, cutAtFinish, badNode, stop, pause}[seed%6]}
		w := simulate(seed, none, nil, kinds...)
		if w.violation != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.violation, explain(seed, kinds...))
		}
		joins += w.joins
		failures += len(w.marked)
	}
	if joins < 100 || failures < 100 {
		t.Errorf("only %d final calls ran, and %d marks were written", joins, failures)
	}
}
