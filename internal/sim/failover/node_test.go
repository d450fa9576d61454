package failover

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// node runs the production core of a node. Its functions only take time.
type node struct {
	process
	zone         *zone
	core         *nodeagent.Node
	epoch        api.Epoch          // on its disk
	late         map[*wire.Run]bool // from leaders that were replaced
	running      map[string]*run    // what its sandboxes work on, by id
	drains       bool
	listsNothing bool // it names no forgotten calls, like a node of 0.11.0
	outbox       *meter.Outbox
}

// run is one execution of a function.
type run struct {
	group    *api.Group // of its nested calls
	id       string
	on       *node
	began    time.Time
	reported bool // a leader knows how it has ended
}

const slots = 2

func (n *node) start() {
	cfg := nodeagent.DefaultConfig()
	cfg.Zone, cfg.Name, cfg.Slots, cfg.MemoryMB = n.zone.name, n.name, slots, 1024
	if n == n.zone.nodes[0] {
		cfg.Tags = []string{busyTag}
	}
	core, err := nodeagent.New(cfg, uint64(n.life+1), n.epoch)
	if err != nil {
		panic(err)
	}
	n.core, n.up, n.upAt, n.running, n.late = core, true, n.now, map[string]*run{}, map[*wire.Run]bool{}
	n.drains = false
	n.startMeter()
	n.note("", "%s starts", n.name)
	n.repeat(500*time.Millisecond, func() { n.step(&nodeagent.Event{Kind: nodeagent.EvTick}) })
	n.step(&nodeagent.Event{Kind: nodeagent.EvTick})
}

// drainFor shuts the node down gracefully, and starts it again after d.
func (n *node) drainFor(d time.Duration) {
	if !n.up || n.paused || n.drains {
		return
	}
	n.drains = true
	n.step(&nodeagent.Event{Kind: nodeagent.EvDrain})
	n.killWhenIdle(d)
}

func (n *node) killWhenIdle(d time.Duration) {
	if n.core.Idle() {
		n.killFor(d, n.kill, n.start)
	} else {
		n.in(10*time.Millisecond, func() { n.killWhenIdle(d) })
	}
}

func (n *node) step(ev *nodeagent.Event) {
	for _, a := range n.core.Step(n.now, ev, nil) {
		n.act(&a)
	}
}

// onRun takes a dispatch.
func (n *node) onRun(m *wire.Run) {
	if n.bug == noFencing && m.Epoch.Compare(n.core.Epoch()) < 0 {
		present := *m
		present.Epoch = n.core.Epoch()
		m = &present
		n.late[m] = true
	}
	n.note(m.Call.ID, "%s gets the call, epoch %v, it is at %v", n.name, m.Epoch, n.core.Epoch())
	n.step(&nodeagent.Event{Kind: nodeagent.EvRun, Run: m})
}

func (n *node) act(a *nodeagent.Action) {
	later := func(d time.Duration, ev nodeagent.Event) { n.in(d, func() { n.step(&ev) }) }
	switch a.Kind {
	case nodeagent.ActPersistEpoch:
		if a.Epoch.Compare(n.epoch) < 0 {
			n.violated("", "%s goes back from epoch %v to %v", n.name, n.epoch, a.Epoch)
		}
		n.epoch = a.Epoch
	case nodeagent.ActFetch:
		later(10*time.Millisecond, nodeagent.Event{Kind: nodeagent.EvFetched, Key: a.Key})
	case nodeagent.ActFetchArtifact:
		later(5*time.Millisecond, nodeagent.Event{Kind: nodeagent.EvArtifact, Digest: a.Digest})
	case nodeagent.ActPrepare:
		later(5*time.Millisecond, nodeagent.Event{Kind: nodeagent.EvPrepared, Digest: a.Digest})
	case nodeagent.ActStart:
		later(20*time.Millisecond, nodeagent.Event{Kind: nodeagent.EvStarted, Sandbox: a.Sandbox})
	case nodeagent.ActExec:
		n.exec(a)
	case nodeagent.ActStop:
		n.ended(a.ID, a.Sandbox, api.OutcomeCanceled)
	case nodeagent.ActDeadline:
		id, gen := a.ID, a.Gen
		n.in(a.At.Sub(n.now), func() { n.step(&nodeagent.Event{Kind: nodeagent.EvDeadline, ID: id, Gen: gen}) })
	case nodeagent.ActComplete:
		m := a.Completion
		if n.bug == lostResend && m.Resent {
			return
		}
		n.note(m.ID, "%s reports %v %s, epoch %v, resent %v", n.name, m.Outcome, m.Code, m.Epoch, m.Resent)
		for _, s := range n.zone.schedulers {
			n.send(&s.process, "done", func() { s.onDone(m) })
		}
	case nodeagent.ActReport:
		hb := n.core.NextHeartbeat(n.now)
		if n.bug == trustsSilence || n.listsNothing {
			hb.Forgotten, hb.ForgottenMs = nil, 0
		}
		hb.HealthCheck = &wire.HealthCheck{UnixMs: n.now.UnixMilli()} // schedulers see by it how late they read the report
		for _, s := range n.zone.schedulers {
			n.send(&s.process, "heartbeat", func() { s.onHeartbeat(hb) })
		}
	}
}

func (n *node) exec(a *nodeagent.Action) {
	call, box := &a.Run.Call, a.Sandbox
	if n.late[a.Run] {
		n.violated(call.ID, "a leader that was replaced starts the call on %s", n.name)
	}
	r := &run{id: call.ID, on: n, began: n.now, group: call.Group}
	n.running[r.id] = r
	n.note(r.id, "%s runs it", n.name)
	if len(n.running) > slots {
		n.violated(r.id, "%s runs %d calls in %d slots", n.name, len(n.running), slots)
	}
	n.ran(a.Run, r)
	n.in(cmp.Or(n.callOf(r.id).takes, n.runTime(call.Function)), func() {
		if n.running[r.id] == r && n.callOf(r.id).fails {
			n.ended(r.id, box, api.OutcomeFunctionError)
		} else if n.running[r.id] == r {
			n.nest(r)
			n.ended(r.id, box, api.OutcomeOK)
		}
	})
}

// runTime draws the time of a call. Some batches take longer than a failover, and than a node may be silent.
func (n *node) runTime(function string) time.Duration {
	if function == eventSource.Function && n.rng.IntN(10) == 0 {
		return n.between(1, 4*time.Second)
	}
	return n.between(1, 2*cmp.Or(runTimes[function], runTimes["long"]))
}

func (n *node) ended(id string, box uint64, o api.Outcome) {
	if n.running[id] == nil {
		return
	}
	took := max(n.now.Sub(n.running[id].began), 1)
	group := n.running[id].group.Innermost()
	delete(n.running, id)
	if b := n.callOf(id).batch; b != nil && o == api.OutcomeOK {
		b.handled()
	}
	n.in(0, func() {
		n.zone.executed = append(n.zone.executed, execution{n, n.life})
		ev := &nodeagent.Event{Kind: nodeagent.EvExecuted, ID: id, Sandbox: box, Outcome: o, Took: took, Group: group}
		if o == api.OutcomeFunctionError {
			ev.Code = api.CodeFunction
		}
		n.step(ev)
	})
}
