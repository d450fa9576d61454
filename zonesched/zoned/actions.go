package zoned

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

func (d *Daemon) carryOut(now time.Time, a *zonesched.Action) {
	switch a.Kind {
	case zonesched.ActRun:
		d.run(a)
	case zonesched.ActWake:
		d.wakes.set(a.ID, a.Gen, a.At)
	case zonesched.ActAnswer:
		d.wakes.remove(a.ID)
		d.tend(&callers.Event{Kind: callers.EvAnswer, ID: a.ID, Answer: a.Answer})
	case zonesched.ActCancelRun:
		d.send(wire.SubjectNode(d.cfg.Zone, a.Node, "cancel"), &wire.Cancel{Epoch: d.core.Epoch(), ID: a.ID})
	case zonesched.ActCancelForward:
		if stop := d.forwards[a.ID]; stop != nil {
			stop(context.Canceled)
		}
	case zonesched.ActAck:
		d.ack(a.Node, a.ID)
	case zonesched.ActSample:
		if len(d.batch) == 0 {
			d.since = now
		}
		d.batch = append(d.batch, wire.Record{Sample: a.Sample})
		if len(d.batch) >= wire.MaxBatch {
			d.flushSamples()
		}
	case zonesched.ActForward:
		d.forward(a)
	case zonesched.ActBring:
		d.bring(a)
	case zonesched.ActGrant:
		d.send(wire.SubjectGrants(a.To), a.Grant)
	case zonesched.ActHello:
		d.greet(a.Node)
	case zonesched.ActAskObjects:
		d.askObjects(a.Node)
	case zonesched.ActFenced:
		d.deps.Elector.Heard(membership.Leadership{Epoch: a.Epoch})
	case zonesched.ActRetire:
		d.send(wire.SubjectNode(d.cfg.Zone, a.Node, "retire"),
			&wire.Retire{Epoch: d.core.Epoch(), Function: a.ID, Deleted: a.Deleted})
	case zonesched.ActRename:
		d.wakes.remove(a.ID)
		d.tend(&callers.Event{Kind: callers.EvRename, ID: a.ID, To: a.To})
	case zonesched.ActAskHeld:
		d.askHeld(a.To)
	case zonesched.ActNodeLost:
		d.deps.Log.Warn("node failed or unreachable", "zone", d.cfg.Zone, "node", a.Node)
	}
}

// greet sends a hello to a node, or to all if node is empty.
func (d *Daemon) greet(node string) {
	subject := wire.SubjectAllNodes(d.cfg.Zone, "hello")
	if node != "" {
		subject = wire.SubjectNode(d.cfg.Zone, node, "hello")
	}
	d.send(subject, &wire.Hello{Epoch: d.core.Epoch(), Leader: d.cfg.Name, ByUse: true, Sums: true})
}

func (d *Daemon) send(subject string, v any) {
	if d.hand(subject, v) {
		return
	}
	b, err := wire.Encode(v)
	if err == nil {
		err = d.deps.Bus.Publish(subject, b)
	}
	if err != nil && d.ctx.Err() == nil {
		d.deps.Log.Warn("cannot send a message", "zone", d.cfg.Zone, "subject", subject, "err", err)
	}
}

// hand gives a message to a daemon of this process, if the bus can do that.
func (d *Daemon) hand(subject string, v any) bool {
	h, ok := d.deps.Bus.(messaging.LocalBus)
	return ok && h.PublishLocal(subject, v)
}

// request sends a request, and reads the answer into reply.
func (d *Daemon) request(ctx context.Context, subject string, v, reply any) error {
	b, err := wire.Encode(v)
	if err == nil {
		b, err = d.deps.Bus.Request(ctx, subject, b)
	}
	if err == nil {
		err = wire.Decode(b, reply)
	}
	return err
}

// run sends a dispatch to its node. If that fails, the core gets an event, as if the node had refused,
// so that no call is lost.
func (d *Daemon) run(a *zonesched.Action) {
	subject := wire.SubjectRun(d.cfg.Zone, a.Node)
	if a.Run.Prewarm {
		subject = wire.SubjectNode(d.cfg.Zone, a.Node, "prewarm")
	}
	if d.hand(subject, a.Run) {
		return
	}
	b, err := wire.Encode(a.Run)
	if err == nil {
		back := fmt.Sprintf("%s.%s.%d.%s", wire.SubjectUnheard(d.cfg.Zone), a.Node, a.Run.Call.Attempt, a.ID)
		err = d.deps.Bus.Send(subject, back, b)
	}
	if err == nil {
		return
	}
	d.deps.Log.Error("cannot send a call to its node", "zone", d.cfg.Zone, "node", a.Node, "id", a.ID, "err", err)
	m := &wire.Completion{ID: a.ID, Node: a.Node, Attempt: a.Run.Call.Attempt, Message: "dispatch: " + err.Error()}
	d.task(func() { d.post(zonesched.Event{Kind: zonesched.EvUnsent, Completion: m}) })
}

// onUnheard handles a call that came back, since its node does not listen: its process has ended, or its connection is
// broken.
func (d *Daemon) onUnheard(m *messaging.Msg) {
	parts := strings.SplitN(strings.TrimPrefix(m.Subject, wire.SubjectUnheard(d.cfg.Zone)+"."), ".", 3)
	if len(parts) < 3 {
		return
	}
	attempt, err := strconv.ParseUint(parts[1], 10, 8)
	if err != nil {
		return
	}
	d.post(zonesched.Event{Kind: zonesched.EvUnsent, Completion: &wire.Completion{
		ID: parts[2], Node: parts[0], Attempt: uint8(attempt), Code: api.CodeUnavailable, Message: "the node does not listen",
	}})
}

// flush sends acknowledgements, and samples that have waited for SampleFlush. With all, it sends all samples.
func (d *Daemon) flush(all bool) {
	d.flushAcks()
	if len(d.batch) > 0 && (all || time.Since(d.since) >= d.cfg.SampleFlush) {
		d.flushSamples()
	}
}

// ack acknowledges the end of a call to its node.
func (d *Daemon) ack(node, id string) {
	if _, ok := d.acks[node]; !ok {
		d.ackers = append(d.ackers, node)
	}
	d.acks[node] = append(d.acks[node], id)
	if len(d.acks[node]) >= wire.MaxAcks {
		d.flushAcks()
	}
}

func (d *Daemon) flushAcks() {
	for _, n := range d.ackers {
		d.send(wire.SubjectNode(d.cfg.Zone, n, "ack"), &wire.Ack{Epoch: d.core.Epoch(), IDs: d.acks[n]})
		delete(d.acks, n)
	}
	d.ackers = d.ackers[:0]
}

// flushSamples publishes the next batch of the zone's sample stream. The learner here gets it from the bus,
// like those of standbys, so that all learn the same.
func (d *Daemon) flushSamples() {
	if len(d.batch) == 0 || !d.leads() {
		d.batch = nil
		return
	}
	d.send(wire.SubjectSamples(d.cfg.Zone),
		&wire.Batch{Zone: d.cfg.Zone, Epoch: d.core.Epoch(), First: d.batchFrom, Records: d.batch})
	d.batchFrom += uint64(len(d.batch))
	d.batch = nil
}

func (d *Daemon) sendDigest() {
	if !d.leads() {
		return
	}
	l := d.core.Load()
	d.digest++
	g := api.Digest{
		Zone: d.cfg.Zone, Tier: d.cfg.Sched.Tier, Region: d.cfg.Region, Site: d.cfg.Sched.Site,
		Epoch: d.core.Epoch(), Seq: d.digest,
		Slots: l.Slots, Busy: l.Busy, Queued: l.Queued, Delayed: l.Delayed, Kinds: d.core.Kinds(api.MaxNodeKinds),
		Policy: d.core.PolicyName(), Mode: d.core.Mode().String(), Guarded: d.core.WaitingBreaker().Stopped,
		Distrusted: d.core.ForestBreaker().Lost, PullsShares: true,
	}
	for _, f := range d.core.FunctionLoads(time.Now(), api.MaxDigestClasses) {
		g.Classes = append(g.Classes, api.ClassLoad{Class: f.Function, RatePerS: f.RatePerS, MeanMs: f.MeanMs})
	}
	d.core.RequestShares(time.Now(), &g)
	if d.deps.LinkLoad != nil {
		g.Link = d.deps.LinkLoad()
	}
	d.send(wire.SubjectDigest, &g)
}

// askObjects asks a node for the objects in its cache.
func (d *Daemon) askObjects(node string) {
	d.task(func() {
		ctx, cancel := context.WithTimeout(d.ctx, queryTimeout)
		defer cancel()
		l := new(wire.Objects)
		if err := d.request(ctx, wire.SubjectNode(d.cfg.Zone, node, "objects"), &wire.ObjectsPull{}, l); err != nil {
			d.deps.Log.Debug("a node does not list its objects", "node", node, "err", err)
			l = nil
		}
		d.post(zonesched.Event{Kind: zonesched.EvObjects, ID: node, Objects: l})
	})
}
