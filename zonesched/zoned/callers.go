package zoned

import (
	"context"
	"errors"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// tend gives package callers an event, and carries out what it decides. Call it on the loop.
func (d *Daemon) tend(ev *callers.Event) {
	now := time.Now()
	var buf [4]callers.Action
	acts := d.callers.Step(now, ev, buf[:0])
	for i := range acts {
		switch a := &acts[i]; a.Kind {
		case callers.ActBegin:
			ar := a.Arrival
			d.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: ar.Call, GrantID: ar.Grant, GrantEpoch: ar.GrantEpoch,
				Epoch: ar.Sender, Resumed: ar.Resumed})
		case callers.ActTell:
			a.Tell(a.Answer)
		case callers.ActCancel:
			d.step(&zonesched.Event{Kind: zonesched.EvCancel, ID: a.ID, Reason: "the caller went away"})
		case callers.ActWake:
			if a.At.IsZero() {
				d.deadlines.remove(a.ID)
			} else {
				d.deadlines.set(a.ID, 0, a.At)
			}
		case callers.ActSpread:
			k := &wire.Kept{Call: a.Keyed, Answer: a.Answer}
			d.send(wire.SubjectLeader(d.cfg.Zone, "kept"), k)
			if a.To != "" {
				d.send(wire.SubjectForwardKept(a.To), k)
			}
		}
	}
}

// arrive takes a call that has come to this scheduler. Call it on the loop.
func (d *Daemon) arrive(ar *callers.Arrival) {
	ar.Closing = d.draining.Load() && !d.standsBy()
	d.tend(&callers.Event{Kind: callers.EvArrive, Arrival: ar})
}

// onInvoke serves calls from the zone's other gateways and from other zones.
func (d *Daemon) onInvoke(m *messaging.Msg) {
	req := &wire.Invoke{}
	if err := wire.Decode(m.Data, req); err != nil || m.Reply == "" {
		d.deps.Log.Warn("invalid call ignored", "subject", m.Subject, "err", err)
		return
	}
	incoming(&req.Call)
	again := wire.SubjectForwardResume(d.cfg.Zone)
	reply, forwarded := m.Reply, m.Subject == wire.SubjectForward(d.cfg.Zone) || m.Subject == again
	if !forwarded {
		req.Call.Forwarded = ""
	} else if req.Call.Forwarded == "" {
		req.Call.Forwarded = "unknown" // no grant has this zone, so the core refuses the call
	}
	ar := &callers.Arrival{
		Call: &req.Call, Leader: req.Leader, Grant: req.GrantID, GrantEpoch: req.GrantEpoch, Sender: req.Sender,
		Resumed: m.Subject == wire.SubjectLeader(d.cfg.Zone, "resume") || m.Subject == again,
		Tell:    func(a *wire.Answer) { d.send(reply, a) },
	}
	accept := func() {
		d.identify(d.ctx, &req.Call)
		d.call(func() { d.arrive(ar) })
	}
	if req.Call.IdemKey != "" && req.Call.PayRef != "" && !forwarded {
		d.task(accept) // this can wait for a store, and must not delay the next calls
	} else {
		accept()
	}
}

func (d *Daemon) onCancel(m *messaging.Msg) {
	if c, ok := decode[wire.Cancel](d, m); ok {
		d.call(func() {
			if c.Left {
				d.tend(&callers.Event{Kind: callers.EvLeave, ID: c.ID})
			} else {
				d.cancelHere(c.ID, "canceled by its caller")
			}
		})
	}
}

// onRequest is the reason if somebody canceled a call by its id.
const onRequest = "canceled on request"

// Cancel ends a call anywhere in the zone. An asynchronous call gets its final record first.
// So it does not run when the queue delivers it later, even if the leader does not hear of this cancellation.
func (d *Daemon) Cancel(ctx context.Context, tenant, id string) error {
	if d.deps.Async != nil {
		err := d.deps.Async.Cancel(ctx, tenant, id, &wire.Answer{ID: id, Code: api.CodeCanceled, Message: onRequest})
		if err != nil && !errors.Is(err, api.ErrNotFound) { // the queue does not know synchronous calls
			return err
		}
	}
	if d.role.Load().Mine {
		return d.view(ctx, func() { d.cancelHere(id, onRequest) })
	}
	d.send(wire.SubjectLeader(d.cfg.Zone, "cancel"), &wire.Cancel{ID: id})
	return nil
}

// cancelHere cancels a call of this leader. Call it on the loop.
func (d *Daemon) cancelHere(id, reason string) {
	for it := range d.looked { // the order does not matter
		if it.Call.ID == id {
			d.looked[it] = true
		}
	}
	d.step(&zonesched.Event{Kind: zonesched.EvCancel, ID: id, Reason: reason})
}
