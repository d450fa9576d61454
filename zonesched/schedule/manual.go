package schedule

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A manual run is queued between the schedule's other actions, and is then pending like the run of a tick. So it
// overlaps no tick, and no tick overlaps it. It does not move the schedule's position.

// accept makes a request wait for its turn.
func (c *Core) accept(r *Request) {
	var err error
	switch e := c.entries[r.Tenant+"/"+r.Name]; {
	case e == nil:
		err = fmt.Errorf("%w: the zone's leader does not have schedule %s yet: try again", api.ErrUnavailable, r.Name)
	case e.request != nil:
		err = fmt.Errorf("%w: another run of schedule %s is being queued", api.ErrExists, r.Name)
	default:
		r.at, e.request = c.now, r
		c.wake(e)
		return
	}
	c.out = append(c.out, Action{Kind: ActReply, Request: r, Err: err})
}

// serveRequest starts the next action for the entry's request, and reports whether it has. Otherwise it rejects it.
func (c *Core) serveRequest(e *entry) (started bool) {
	r, pending := e.request, e.state.Pending
	switch {
	case c.now.Sub(r.at).Abs() > r.Timeout:
		c.reply(e, fmt.Errorf("%w: the queue of asynchronous calls is slow, so nothing was run", api.ErrUnavailable))
		return false
	case e.Overlap || len(pending) == 0:
		// Ticks are whole seconds, so this time gives the call an ID of its own.
		if e.manualMs = max(c.now.UnixMilli(), e.manualMs+1); e.manualMs%1000 == 0 {
			e.manualMs++
		}
		e.request = nil
		c.start(e, Action{Kind: ActFire, Ticks: []int64{e.manualMs}, Call: e.call(time.UnixMilli(e.manualMs)), Request: r})
	case e.checkedAt.Before(r.at):
		c.check(e)
	default:
		c.reply(e, fmt.Errorf("%w: the previous run of schedule %s has not completed (call %s), and runs may not overlap",
			api.ErrExists, e.Name, pending[0].ID))
		return false
	}
	return true
}

// reply rejects the entry's request, if it has one.
func (c *Core) reply(e *entry, err error) {
	if e.request != nil {
		c.out = append(c.out, Action{Kind: ActReply, Request: e.request, Err: err})
		e.request = nil
	}
}

// replyTo returns the reply for the outcome of a request's ActFire.
func replyTo(ev *Event) Action {
	a := ev.Action
	run := Run{ID: a.Call.ID, TickMs: a.Ticks[0], QueuedMs: a.Ticks[0], Manual: true}
	return Action{Kind: ActReply, Request: a.Request, Run: run, Err: ev.Err}
}

func (c *Core) requestDone(e *entry, ev *Event) {
	reply := replyTo(ev)
	if c.out = append(c.out, reply); ev.Err == nil {
		e.track(c.now, reply.Run)
		c.changed(urgentSaveInterval)
	}
}
