package zoned

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

func (s *scheduler) execute(now time.Time, a *zonesched.Action) {
	zone, epoch := s.cfg.Zone, s.core.Epoch()
	switch a.Kind {
	case zonesched.ActRun:
		s.dispatch(a)
	case zonesched.ActWake:
		s.timers.Set(a.ID, a.Gen, a.At)
	case zonesched.ActRespond:
		s.timers.Remove(a.ID)
		s.sessions.Callers.Step(&callers.Event{Kind: callers.EvResponse, ID: a.ID, Response: a.Response})
	case zonesched.ActDeadline:
		s.sessions.Callers.Step(&callers.Event{Kind: callers.EvDeadline, ID: a.ID, Response: a.Response})
	case zonesched.ActRename:
		s.timers.Remove(a.ID)
		s.sessions.Callers.Step(&callers.Event{Kind: callers.EvRename, ID: a.ID, To: a.To})
	case zonesched.ActAck:
		c := s.sessions.Callers
		if unstored := c.Core.Unsettled(a.ID) || s.view.MayKeep(a.Node, a.ID) && c.Queue().MayResume(a.ID); !unstored {
			s.outbox.ack(a.Node, a.ID)
		}
	case zonesched.ActSample:
		s.outbox.sample(now, a.Sample)
	case zonesched.ActCancelRun:
		s.sender.Send(wire.SubjectNode(zone, a.Node, "cancel"), &wire.Cancel{Epoch: epoch, ID: a.ID, Left: a.Left})
	case zonesched.ActRetire:
		s.sender.Send(wire.SubjectNode(zone, a.Node, "retire"),
			&wire.Retire{Epoch: epoch, Function: a.ID, Deleted: a.Deleted, Blocked: a.Blocked})
	case zonesched.ActDownload:
		s.sender.Send(wire.SubjectNode(zone, a.Node, "download"), a.Download)
	case zonesched.ActPermit:
		s.sender.Send(wire.SubjectNode(zone, a.Node, "permit"), a.Permit)
	case zonesched.ActHello:
		s.sendHello(a.Node)
	case zonesched.ActAskSandboxes:
		s.sender.Send(wire.SubjectNode(zone, a.Node, "hello"), &wire.Hello{Epoch: a.Epoch, Check: true, Relist: true})
	case zonesched.ActAskObjects:
		s.askObjects(a.Node)
	case zonesched.ActNodeLost:
		s.deps.Log.Warn("node failed or unreachable", "node", a.Node)
	case zonesched.ActFenced:
		s.deps.Elector.Observe(membership.Leadership{Epoch: a.Epoch})
	case zonesched.ActGrant:
		s.conn.Send(wire.SubjectGrants(a.To), a.Grant)
	case zonesched.ActPing:
		s.conn.Send(wire.SubjectPings(a.To), &wire.Ping{From: zone, ID: a.ID, Padded: a.Padded})
	case zonesched.ActForward:
		s.sessions.Forwarder.Forward(a, epoch)
		if !a.At.IsZero() {
			s.timers.Set(a.ID, a.Gen, a.At)
		}
	case zonesched.ActLeaveForward:
		s.sessions.Forwarder.ReportLeft(a.To, a.ID)
	case zonesched.ActCancelForward:
		if a.Left {
			s.sessions.Forwarder.Leave(a.ID)
		} else {
			s.sessions.Forwarder.Cancel(a.ID)
		}
	case zonesched.ActAskHeld:
		s.sessions.Forwarder.AskHeldAt(a.At, a.To, epoch)
	case zonesched.ActCopy:
		s.sessions.Forwarder.CopyInputs(a)
	}
}

// sendHello sends a hello to a node, or to all nodes if node is empty.
func (s *scheduler) sendHello(node string) {
	subject := func(kind string) string {
		if node == "" {
			return wire.SubjectAllNodes(s.cfg.Zone, kind)
		}
		return wire.SubjectNode(s.cfg.Zone, node, kind)
	}
	s.sendDenyList(subject("deny"))
	s.sender.Send(subject("hello"), &wire.Hello{
		Epoch: s.core.Epoch(), Leader: s.cfg.Name, Sums: true, Hints: true, Partial: true,
		Horizon: true,
	})
}

// dispatch sends a call to its node.
func (s *scheduler) dispatch(a *zonesched.Action) {
	node, id, run := a.Node, a.ID, s.secrets.withValues(a.Run)
	s.sender.enqueue(outgoing{do: func() { s.sendRun(node, id, run) }})
}

// sendRun runs on the sender. If it fails, the core gets an event as if the node had rejected the call, so that none is
// lost.
func (s *scheduler) sendRun(node, id string, run *wire.Run) {
	subject := wire.SubjectRun(s.cfg.Zone, node)
	if run.Prewarm {
		subject = wire.SubjectNode(s.cfg.Zone, node, "prewarm")
	}
	if s.conn.SendLocal(subject, run) {
		return
	}
	b, err := wire.Encode(run)
	if err == nil {
		bounce := fmt.Sprintf("%s.%s.%d.%s", wire.SubjectUnheard(s.cfg.Zone), node, run.Call.Attempt, id)
		err = s.deps.Bus.Send(subject, bounce, b)
	}
	if err == nil {
		return
	}
	s.deps.Log.Error("cannot send a call to its node", "node", node, "id", id, "err", err)
	m := &wire.Completion{ID: id, Node: node, Attempt: run.Call.Attempt, Message: "dispatch: " + err.Error()}
	s.tasks.Go(func() { s.post(zonesched.Event{Kind: zonesched.EvUnsent, Completion: m}) })
}

// leaderRoutes receives the outcomes of dispatches.
func (s *scheduler) leaderRoutes() []messaging.Route {
	return []messaging.Route{
		messaging.On(s.conn, wire.SubjectDone(s.cfg.Zone), s.onCompletion),
		{Pattern: wire.SubjectUnheard(s.cfg.Zone) + ".>", Handler: s.onBounce},
	}
}

func (s *scheduler) onCompletion(c *wire.Completion) {
	s.metering.observe(c)
	if c.Keyed == nil || c.Outcome == api.OutcomeRefused {
		s.mailbox.Run(message{ev: zonesched.Event{Kind: zonesched.EvCompletion, Completion: c}})
		return
	}
	s.Run(func() {
		s.sessions.Callers.Step(&callers.Event{
			Kind: callers.EvCompleted, Epoch: c.Epoch, Keyed: c.Keyed, Response: zonesched.ResultOf(c),
		})
		s.Step(&zonesched.Event{Kind: zonesched.EvCompletion, Completion: c})
	})
}

// onBounce handles a dispatch that had no subscriber: the node's process has exited, or its connection is broken.
func (s *scheduler) onBounce(m *messaging.Msg) {
	parts := strings.SplitN(strings.TrimPrefix(m.Subject, wire.SubjectUnheard(s.cfg.Zone)+"."), ".", 3)
	if len(parts) < 3 {
		return
	}
	attempt, err := strconv.ParseUint(parts[1], 10, 8)
	if err != nil {
		return
	}
	s.post(zonesched.Event{Kind: zonesched.EvUnsent, Completion: &wire.Completion{
		ID: parts[2], Node: parts[0], Attempt: uint8(attempt), Code: api.CodeUnavailable,
		Message: "the node is not subscribed",
	}})
}

// askObjects asks a node for the objects in its cache.
func (s *scheduler) askObjects(node string) {
	s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(s.tasks.Ctx, admin.Timeout)
		defer cancel()
		list := new(wire.Objects)
		if err := s.conn.Request(ctx, wire.SubjectNode(s.cfg.Zone, node, "objects"), &wire.ObjectsPull{},
			list); err != nil {
			s.deps.Log.Debug("a node does not list its objects", "node", node, "err", err)
			list = nil
		}
		s.post(zonesched.Event{Kind: zonesched.EvObjects, ID: node, Objects: list})
	})
}
