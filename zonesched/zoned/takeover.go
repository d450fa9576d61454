package zoned

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/takeover"
	"github.com/rubato-faas/rubato/zonesched/zoned/session"
)

const (
	// lostAfter is how many times Config.AskAfter a zone may have no leader before Ready returns an error.
	lostAfter = 3
	// deposeTimeout limits one attempt to replace a leader, for example if etcd does not respond.
	deposeTimeout = 2 * time.Second
)

// watcher is the shell of package takeover, which decides whether this standby replaces the leader.
type watcher struct {
	*env
	sched          *scheduler
	admin          *admin.Client
	events         chan takeover.Event
	failed         atomic.Pointer[session.LeaderState] // its leader has failed, and etcd has named no other
	exited, silent atomic.Uint64                       // leaders that were deposed, by reason

	// Owned by run.
	machine *takeover.Machine
	timer   *time.Timer
	seen    *session.LeaderState // the state that the machine knows
	watched string               // its leader's name for the machine
}

func newWatcher(e *env, s *scheduler, a *admin.Client) *watcher {
	return &watcher{
		env: e, sched: s, admin: a, events: make(chan takeover.Event), seen: session.NewLeader().Load(),
		machine: takeover.New(takeover.Config{
			Name: e.cfg.Name, Silence: e.cfg.LeaderTimeout, Lease: e.deps.Lease, Lost: lostAfter * e.cfg.AskAfter,
		}),
	}
}

// run watches the zone's leader until the daemon stops.
func (w *watcher) run() {
	w.timer = time.NewTimer(0)
	defer w.timer.Stop()
	tick := time.NewTicker(pauseThreshold / 2) // the machine itself has no timer while this scheduler leads
	defer tick.Stop()
	lastStep := time.Now().Round(0)
	for {
		var ev takeover.Event
		idle := false
		select {
		case ev = <-w.events:
		case <-w.timer.C:
			ev.Kind = takeover.EvWake
			if !w.deps.Connected() {
				ev.Kind = takeover.EvDisconnected
			}
		case <-w.seen.Changed:
			idle = true
		case <-tick.C:
			idle = true
		case <-w.tasks.Ctx.Done():
			return
		}
		now := time.Now().Round(0) // the wall clock, since the monotonic one may stop with the machine
		if now.Sub(lastStep) >= pauseThreshold {
			w.step(takeover.Event{Kind: takeover.EvDisconnected})
		}
		lastStep = now
		l, before := w.leader.Load(), w.seen
		w.seen = l
		if l.Leader != before.Leader || l.Epoch != before.Epoch || l.Mine != before.Mine {
			w.watched = ""
			if !l.Mine && !l.Nobody() {
				w.watched = cmp.Or(l.Leader, l.Epoch.String())
			}
			ev, idle = takeover.Event{Kind: takeover.EvLeader, Leader: w.watched, Mine: l.Mine}, false
		}
		if !idle {
			w.step(ev)
		}
	}
}

func (w *watcher) step(ev takeover.Event) {
	now := time.Now()
	actions := w.machine.Step(now, ev, nil)
	if w.machine.MissesPings(now) {
		w.missedPings.Add(1)
	}
	for _, a := range actions {
		w.execute(a)
	}
}

func (w *watcher) execute(a takeover.Action) {
	ctx, l, name := w.tasks.Ctx, w.seen, w.watched
	switch a.Kind {
	case takeover.ActWake:
		w.timer.Reset(time.Until(a.At))
	case takeover.ActProbe:
		w.tasks.Go(func() { w.probe(name) })
	case takeover.ActAsk:
		w.conn.Send(wire.SubjectAllNodes(w.cfg.Zone, "hello"), &wire.Hello{Epoch: l.Epoch, Leader: l.Leader, Check: true})
		// another one may lead already: the etcd server that would have reported it may be down
		w.tasks.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, latestTimeout)
			defer cancel()
			if _, err := w.deps.Elector.Latest(ctx); err != nil {
				w.deps.Log.Debug("the zone's leader is silent, and etcd does not respond", "err", err)
			}
		})
	case takeover.ActCount:
		w.tasks.Go(func() {
			ev := takeover.Event{Kind: takeover.EvNodes}
			count := func() { ev.Reported, ev.WithoutHello, ev.Known = w.sched.view.Reported(a.Alive, a.Asked) }
			if w.sched.Wait(ctx, count) == nil {
				w.post(ev)
			}
		})
	case takeover.ActRevoke:
		w.tasks.Go(func() { w.depose(l, a.Silent) })
	case takeover.ActCutOff:
		w.deps.Log.Warn("the zone's leader does not reply, and most nodes do not either: "+
			"this scheduler seems to be cut off", "leader", l.Leader)
	case takeover.ActLost:
		w.failed.Store(l)
		w.deps.Log.Warn("the zone has no leader, and etcd has named none: check whether etcd is reachable", "last",
			l.Leader)
	}
}

func (w *watcher) post(ev takeover.Event) { tasks.Send(w.tasks.Ctx, w.events, ev) }

// probe asks the leader for a call that does not exist. Its loop must reply, so a loop that hangs is detected, too.
func (w *watcher) probe(leader string) {
	switch _, err := w.admin.HasCall(w.tasks.Ctx, w.cfg.Zone, ""); {
	case err == nil:
		w.failed.Store(nil)
		w.post(takeover.Event{Kind: takeover.EvReply, Leader: leader})
	case errors.Is(err, messaging.ErrNoResponders):
		w.post(takeover.Event{Kind: takeover.EvNoResponders, Leader: leader})
	}
}

func (w *watcher) depose(l *session.LeaderState, silent bool) {
	why, count := "its process has ended", &w.exited
	if silent {
		why, count = "it does not reply", &w.silent
	}
	ctx, cancel := context.WithTimeout(w.tasks.Ctx, deposeTimeout)
	defer cancel()
	switch deposed, err := w.deps.Elector.Depose(ctx, membership.Leadership{Leader: l.Leader, Epoch: l.Epoch}); {
	case deposed:
		count.Add(1)
		w.deps.Log.Warn("the zone's leader has failed: the oldest standby leads", "leader", l.Leader, "why", why)
	case err != nil && w.tasks.Ctx.Err() == nil:
		w.deps.Log.Warn("the zone's leader has failed, and cannot be replaced", "leader", l.Leader, "why", why, "err", err)
	}
	w.post(takeover.Event{Kind: takeover.EvRevoked})
}
