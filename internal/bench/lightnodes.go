package bench

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/nodeagent/noded"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

const (
	// lightSlots is what each light node offers.
	lightSlots = 4
	// lightRun is how long each call takes there, unless the benchmark keeps a queue.
	lightRun = 10 * time.Millisecond
	// perConnection is how many share a connection to NATS.
	perConnection = 500
	// lightTurn is the time between two groups of reports.
	lightTurn = 5 * time.Millisecond
	// coldFunction loses its sandbox after each call.
	coldFunction = "cold"
	lightBegin   = "connecting nodes"
)

var lightVersion = ops.CurrentBuild().Short()

// LightNodes runs the nodes of a swarm with the NATS server at url, until ctx is done. They run no functions, but their
// cores and their messages are real. A line on out says when they begin to connect.
func LightNodes(ctx context.Context, url string, o SwarmOptions, out io.Writer) (err error) {
	nodes, functions := make([]*lightNode, o.Nodes), newPopulation(&o)
	for i := range nodes {
		if nodes[i], err = newLightNode(&o, functions, i, time.Now); err != nil {
			return err
		}
	}
	if o.Siblings { // a scheduler then wakes once for many reports
		slices.SortStableFunc(nodes, func(a, b *lightNode) int { return strings.Compare(a.zone, b.zone) })
	}
	debug.SetGCPercent(400) // the process has nothing else, and should leave the cores to the daemons
	fmt.Fprintln(out, lightBegin)
	for group := range slices.Chunk(nodes, perConnection) {
		cfg := natsbus.DefaultConfig()
		cfg.URLs, cfg.Name = []string{url}, group[0].name
		bus, err := natsbus.Connect(cfg, o.Log)
		if err != nil {
			return err
		}
		defer func() { _ = bus.Close() }()
		conn := messaging.NewConn(ctx, bus, o.Log)
		for _, n := range group {
			n.startReports = sync.OnceFunc(func() { go n.reportUsage(ctx, conn) })
			if err := n.subscribe(bus); err != nil {
				return err
			}
		}
	}
	beat(ctx, nodes, o.Heartbeat)
	return nil
}

// beat lets the nodes report one after another. If it is late, it catches up, but by one round at most.
func beat(ctx context.Context, nodes []*lightNode, interval time.Duration) {
	t := time.NewTicker(lightTurn)
	defer t.Stop()
	began := time.Now()
	for sent := 0; ; {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		due := int(float64(len(nodes)) * time.Since(began).Seconds() / interval.Seconds())
		for end := min(due, sent+len(nodes)); sent < end; sent++ {
			nodes[sent%len(nodes)].step(&nodeagent.Event{Kind: nodeagent.EvTick})
		}
		sent += (due - sent) / len(nodes) * len(nodes)
	}
}

// lightHost is where a light node runs: in a process with a bus, or in virtual time.
type lightHost interface {
	After(d time.Duration, f func())
	Send(subject string, message any)
}

// busHost is the lightHost of a live swarm.
type busHost struct{ bus messaging.Bus }

func (busHost) After(d time.Duration, f func()) { time.AfterFunc(d, f) }

func (h busHost) Send(subject string, message any) {
	if b, err := wire.Encode(message); err == nil {
		_ = h.bus.Publish(subject, b) // it fails only at the end
	}
}

// lightNode is the shell of one of them.
type lightNode struct {
	mu         sync.Mutex
	core       *nodeagent.Node
	now        func() time.Time
	host       lightHost // nil while the node is filled
	zone, name string
	// run and start are the times of the population's functions.
	run, start time.Duration
	// startReports is called for each call. A node without any has no usage to report.
	startReports func()
}

func newLightNode(o *SwarmOptions, functions *population, i int, now func() time.Time) (*lightNode, error) {
	n := &lightNode{
		zone: swarmZone(i % o.Zones), name: fmt.Sprintf("light-%05d", i), now: now, run: o.runTime(),
		startReports: func() {},
	}
	cfg := nodeagent.DefaultConfig()
	cfg.Zone, cfg.Name = n.zone, n.name
	cfg.Slots, cfg.CacheBytes, cfg.ByUse, cfg.Arch = lightSlots, 1<<40, true, runtime.GOARCH
	if o.Sandboxes > 0 {
		cfg.MemoryMB = o.Sandboxes * lightMemoryMB
	}
	if o.Sandboxes > 0 || o.Siblings { // a call goes to its home zone only to save a start
		n.start = populationStart
	}
	var err error
	if n.core, err = nodeagent.New(cfg, uint64(now().UnixNano()), api.Epoch{}); err != nil {
		return nil, err
	}
	n.fill(o.Objects, functions.warmOn(i, o.Sandboxes))
	return n, nil
}

func (n *lightNode) subscribe(bus messaging.Bus) error {
	n.host = busHost{bus}
	handlers := map[string]func(*messaging.Msg){
		"run": on(func(m *wire.Run) { n.step(&nodeagent.Event{Kind: nodeagent.EvRun, Run: m}) }),
		"ack": on(func(m *wire.Ack) { n.step(&nodeagent.Event{Kind: nodeagent.EvAck, IDs: m.IDs, Epoch: m.Epoch}) }),
		"retire": on(func(m *wire.Retire) {
			n.step(&nodeagent.Event{Kind: nodeagent.EvRetire, Key: m.Function, Epoch: m.Epoch, Deleted: m.Deleted})
		}),
		"hello": on(func(m *wire.Hello) { n.step(new(nodeagent.HelloEvent(m))) }),
		"objects": func(m *messaging.Msg) {
			n.mu.Lock()
			defer n.mu.Unlock()
			list := n.core.Objects()
			n.send(m.Reply, &list)
		},
	}
	handlers["prewarm"] = handlers["run"]
	for _, pattern := range []string{wire.SubjectNode(n.zone, n.name, "*"), wire.SubjectAllNodes(n.zone, "*")} {
		_, err := bus.Subscribe(pattern, "", func(m *messaging.Msg) {
			if h := handlers[m.Subject[strings.LastIndex(m.Subject, ".")+1:]]; h != nil {
				h(m)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// reportUsage does what a real node does, until ctx is done.
func (n *lightNode) reportUsage(ctx context.Context, conn *messaging.Conn) {
	outbox := meter.NewOutbox(n.name+"/1", nil)
	tasks.Every(ctx, meter.ReportInterval, func() {
		n.mu.Lock()
		used, epoch := n.core.TakeUsage(time.Now()), n.core.Epoch()
		n.mu.Unlock()
		outbox.Add(time.Now(), used)
		_ = outbox.Deliver(false, noded.UsageSender(ctx, conn, n.zone, epoch)) // the outbox keeps it for the next time
	})
}

// on decodes a message for f.
func on[T any](f func(*T)) func(*messaging.Msg) {
	return func(m *messaging.Msg) {
		v := new(T)
		if wire.Decode(m.Data, v) == nil {
			f(v)
		}
	}
}

// fill puts objects into the cache and starts sandboxes, as calls of an earlier leader would have done.
func (n *lightNode) fill(objects int, warm []*api.Function) {
	earlier := api.Epoch{Revision: 1}
	if objects+len(warm) > 0 {
		n.step(&nodeagent.Event{Kind: nodeagent.EvHello, Epoch: earlier})
	}
	calls := 0
	run := func(f *api.Function, prewarm bool, inputs []api.Object) {
		calls++
		call := api.Invocation{ID: fmt.Sprintf("fill-%d", calls), Tenant: f.Tenant, Function: f.Name, Inputs: inputs}
		m := &wire.Run{Epoch: earlier, TimeoutMs: 1000, Call: call, Fn: *f, Prewarm: prewarm}
		n.step(&nodeagent.Event{Kind: nodeagent.EvRun, Run: m})
		n.step(&nodeagent.Event{Kind: nodeagent.EvAck, Epoch: earlier, IDs: []string{call.ID}})
	}
	reader := &api.Function{Tenant: "t", Name: "fill", Version: 1, Artifact: strings.Repeat("f", 64), MemoryMB: 1}
	for i := 0; i < objects; i += api.MaxInputs {
		var inputs []api.Object
		for k := i; k < min(i+api.MaxInputs, objects); k++ {
			inputs = append(inputs, api.Object{Key: fmt.Sprintf("t/data/part-%05d.bin@0123456789abcdef", k), Bytes: 1 << 20})
		}
		run(reader, false, inputs)
	}
	for _, f := range warm {
		run(f, true, nil)
	}
}

func (n *lightNode) step(ev *nodeagent.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stepLocked(ev)
}

// stepLocked carries out the core's actions. Nothing takes time, except calls, and some starts.
func (n *lightNode) stepLocked(ev *nodeagent.Event) {
	acts := n.core.Step(n.now(), ev, nil)
	for i := range acts {
		switch a := &acts[i]; a.Kind {
		case nodeagent.ActFetch:
			n.stepLocked(&nodeagent.Event{Kind: nodeagent.EvFetched, Key: a.Key})
		case nodeagent.ActFetchArtifact:
			n.stepLocked(&nodeagent.Event{Kind: nodeagent.EvArtifact, Key: a.Fn.Key(), Digest: a.Fn.Artifact})
		case nodeagent.ActPrepare:
			n.stepLocked(&nodeagent.Event{Kind: nodeagent.EvPrepared, Key: a.Fn.Key(), Digest: a.Fn.Artifact})
		case nodeagent.ActStart:
			took := n.start
			if a.Fn.Name == coldFunction {
				took = 0
			}
			n.stepAfterLocked(took, &nodeagent.Event{Kind: nodeagent.EvStarted, Sandbox: a.Sandbox})
		case nodeagent.ActExec:
			done := &nodeagent.Event{Kind: nodeagent.EvExecuted, ID: a.ID, Sandbox: a.Sandbox, Result: []byte("ok"), Took: n.run}
			if a.Run.Fn.Name == coldFunction {
				done.Took, done.Broken = lightRun, true
			}
			n.startReports()
			n.stepAfterLocked(done.Took, done)
		case nodeagent.ActComplete:
			n.send(wire.SubjectDone(n.zone), a.Completion)
		case nodeagent.ActReport:
			hb := n.core.NextHeartbeat(n.now())
			hb.Isolation = "process,wasm"
			hb.HealthCheck = &wire.HealthCheck{Version: lightVersion, UnixMs: n.now().UnixMilli()}
			n.send(wire.SubjectHeartbeat(n.zone), hb)
		}
	}
}

func (n *lightNode) stepAfterLocked(d time.Duration, ev *nodeagent.Event) {
	if n.host == nil || d == 0 {
		n.stepLocked(ev)
		return
	}
	n.host.After(d, func() { n.step(ev) })
}

func (n *lightNode) send(subject string, v any) {
	if n.host != nil {
		n.host.Send(subject, v)
	}
}
