package zoned

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/membership/memreg"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// runInBubble is t.Run in virtual time.
func runInBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// bed is a zone's surroundings: a bus, an election, a store, and the test as coordinator. Schedulers and nodes join
// it. Use it in a synctest bubble, unless the test needs the queue, which runs on a real NATS server.
type bed struct {
	t       *testing.T
	ctx     context.Context
	hub     *membus.Hub
	bus     *membus.Bus // the coordinator's and the test's
	reg     *memreg.Registry
	store   *memstore.Store
	fn      api.Function
	memMB   int    // of workers that come
	quiet   func() // the coordinator falls silent
	deploy  func(api.Function)
	restore func() // the catalog is what it was at first
	lose    func() // it knows only the functions of deploy
	publish func(api.Published)
	share   func(own []api.Share) // the zone's rows of the table
}

func newBed(t *testing.T) *bed { return newBedOn(t, membus.DefaultConfig()) }

func newBedOn(t *testing.T, bus membus.Config) *bed {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	hub, err := membus.NewHub(bus)
	if err != nil {
		t.Fatal(err)
	}
	b := &bed{
		t: t, ctx: ctx, hub: hub, bus: hub.Connect(), reg: memreg.New(1), store: memstore.New(64 << 20), memMB: 4096,
		fn: api.Function{
			Tenant: "t", Name: "f", Version: 1, Runtime: api.RuntimeProcess, Artifact: strings.Repeat("a", 64),
			ArtifactBytes: 1, MemoryMB: 100, Timeout: time.Minute,
		},
	}
	t.Cleanup(func() {
		if err := b.bus.Close(); err != nil {
			t.Error(err)
		}
	})
	// The coordinator's catalog, without a log; f is its first revision.
	var mu sync.Mutex
	lost, published := false, map[string]api.Published{}
	cat, rev, more := catalog.New(), uint64(1), []api.Function(nil)
	var own []api.Share
	subscribe := func(subject string, h messaging.Handler) func() {
		sub, err := b.bus.Subscribe(subject, "", h)
		if err != nil {
			t.Fatal(err)
		}
		return func() {
			if err := sub.Stop(); err != nil {
				t.Error(err)
			}
		}
	}
	deaf := subscribe(wire.SubjectControl, func(m *messaging.Msg) {
		var c wire.Control
		err := wire.Decode(m.Data, &c)
		cmd, cerr := catalog.DecodeCommand(c.Command)
		if err := errors.Join(err, cerr); err != nil {
			t.Error(err)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		rev++
		r := cat.Apply(rev, cmd)
		b.send(b.bus, m.Reply, &wire.Reply{Code: r.Code, Message: r.Message, Version: r.Version, Revision: r.Rev})
	})
	silent := subscribe(wire.SubjectCatalog, func(m *messaging.Msg) {
		mu.Lock()
		defer mu.Unlock()
		ch := wire.CatalogChanges{Rev: rev, Latest: rev, Functions: append([]api.Function{b.fn}, more...)}
		ch.Published, ch.Shares, ch.SharesRev = published, own, rev
		if lost {
			ch.Functions = more
		}
		if p := cat.Policy(); p != nil {
			ch.Policy, ch.PolicyRev = p, rev
		}
		b.send(b.bus, m.Reply, &ch)
	})
	b.quiet = func() { deaf(); silent() }
	b.deploy = func(f api.Function) {
		mu.Lock()
		defer mu.Unlock()
		rev++
		more = append(more, f)
	}
	b.publish = func(p api.Published) {
		mu.Lock()
		defer mu.Unlock()
		rev++
		published = map[string]api.Published{"t/f": p}
	}
	b.share = func(rows []api.Share) {
		mu.Lock()
		defer mu.Unlock()
		rev++
		own = rows
	}
	b.restore = func() {
		mu.Lock()
		defer mu.Unlock()
		rev, more = 1, nil
	}
	b.lose = func() {
		mu.Lock()
		defer mu.Unlock()
		lost = true
	}
	return b
}

func (b *bed) send(bus messaging.Bus, subject string, v any) {
	data, err := wire.Encode(v)
	if err == nil {
		err = bus.Publish(subject, data)
	}
	if err != nil && !errors.Is(err, messaging.ErrClosed) { // handlers may send while a test ends
		b.t.Error(err)
	}
}

func (b *bed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Error(err)
	}
}

// instance is a daemon that runs.
type instance struct {
	*Daemon
	stop func() // as a signal would, without waiting
	wait func()
}

// scheduler starts one and waits until it serves.
func (b *bed) scheduler(name string, change func(*Config, *Deps)) *instance {
	b.t.Helper()
	s := b.start(name, change)
	polltest.Until(b.t, name+" serves", func() bool {
		_, known := s.Catalog.Function("t/f")
		return s.Ready() == nil && known
	})
	b.must(s.sched.Wait(b.ctx, func() {})) // a leader's loop has begun to lead, too
	return s
}

func (b *bed) start(name string, change func(*Config, *Deps)) *instance {
	b.t.Helper()
	elector, err := b.reg.Elector("z", name)
	if err != nil {
		b.t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.Zone, cfg.Name, cfg.Dir = "z", name, b.t.TempDir()
	cfg.SampleFlush, cfg.CatalogInterval, cfg.DrainTimeout = 5*time.Millisecond, 100*time.Millisecond, 5*time.Second
	cfg.Sched.PolicyConfig.Explore = 0
	bus := b.hub.Connect()
	deps := Deps{Bus: bus, Store: b.store, Objects: b.store, Elector: elector, Log: slog.New(slog.DiscardHandler)}
	if change != nil {
		change(&cfg, &deps)
	}
	if deps.Async != nil { // in real time, a busy machine must not look like a failure
		cfg.LeaderTimeout, cfg.Sched.NodeTimeout = time.Minute, time.Minute
	}
	d, err := New(cfg, deps)
	if err != nil {
		b.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := d.Run(ctx); err != nil {
			b.t.Error(err)
		}
	}()
	s := &instance{Daemon: d, stop: cancel, wait: func() {
		select {
		case <-ended:
		case <-b.ctx.Done():
			b.t.Error("the scheduler does not stop")
		}
	}}
	b.t.Cleanup(func() {
		cancel()
		d.Kill()
		s.wait()
		if err := bus.Close(); err != nil {
			b.t.Error(err)
		}
	})
	return s
}

func (s *instance) leads() bool { _, _, mine := s.Leader(); return mine }

// worker is a scripted node: it does with each dispatch what the test says.
type worker struct {
	memMB int
	b     *bed
	name  string
	bus   *membus.Bus

	mu      sync.Mutex
	epoch   api.Epoch
	seen    uint64
	running map[string]*wire.Run
	runs    []string
	cancels []string
	hold    func(*wire.Run) bool
	fail    bool                   // what runs ends as the node's own fault
	ends    func(*wire.Completion) // changes how it ends
	drained bool
}

// worker joins the zone and is known to the schedulers when it returns.
func (b *bed) worker(name string, slots int, schedulers ...*instance) *worker {
	b.t.Helper()
	w := &worker{
		b: b, name: name, memMB: b.memMB, bus: b.hub.Connect(), running: map[string]*wire.Run{},
		hold: func(*wire.Run) bool { return false },
	}
	w.on(wire.SubjectRun("z", name), func(m *messaging.Msg) {
		r := &wire.Run{}
		if err := wire.Decode(m.Data, r); err != nil {
			b.t.Error(err)
			return
		}
		w.mu.Lock()
		w.epoch, w.seen = r.Epoch, r.Seq
		w.runs = append(w.runs, r.Call.ID)
		w.running[r.Call.ID] = r
		hold := w.hold(r)
		w.mu.Unlock()
		if !hold {
			w.finish(r.Call.ID) // runs already: no wait
		}
	})
	w.on(wire.SubjectNode("z", name, "cancel"), func(m *messaging.Msg) {
		c := &wire.Cancel{}
		if err := wire.Decode(m.Data, c); err != nil {
			b.t.Error(err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.cancels = append(w.cancels, c.ID)
	})
	w.on(wire.SubjectAllNodes("z", "hello"), func(m *messaging.Msg) {
		h := &wire.Hello{}
		if err := wire.Decode(m.Data, h); err != nil {
			b.t.Error(err)
		}
		w.mu.Lock()
		w.epoch, w.seen = h.Epoch, 0
		w.mu.Unlock()
		w.beat(slots)
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		t := time.NewTicker(25 * time.Millisecond)
		defer t.Stop()
		for {
			w.beat(slots)
			select {
			case <-t.C:
			case <-ctx.Done():
				return
			}
		}
	}()
	b.t.Cleanup(func() {
		cancel()
		<-ended
		if err := w.bus.Close(); err != nil {
			b.t.Error(err)
		}
	})
	for _, s := range schedulers {
		polltest.Until(b.t, "node "+name+" is known", func() bool {
			known := false
			if err := s.sched.Wait(b.ctx, func() {
				for _, n := range s.sched.view.Nodes(time.Now()) {
					known = known || n.Name == name
				}
			}); err != nil {
				b.t.Fatal(err)
			}
			return known
		})
	}
	return w
}

func (w *worker) on(subject string, h messaging.Handler) {
	w.b.t.Helper()
	if _, err := w.bus.Subscribe(subject, "", h); err != nil {
		w.b.t.Fatal(err)
	}
}

func (w *worker) beat(slots int) {
	w.mu.Lock()
	hb := &wire.Heartbeat{Zone: "z", Node: w.name, Boot: 1, Epoch: w.epoch, SeenSeq: w.seen, Slots: slots, MemMB: w.memMB,
		Draining: w.drained, HTTP: true}
	for id, r := range w.running { // the order of a report does not matter
		hb.Running = append(hb.Running, wire.RunningReport{
			ID: id, Function: r.Fn.Key(), Attempt: r.Call.Attempt, Key: r.Call.Keyed.KeyOf(),
		})
	}
	w.mu.Unlock()
	w.b.send(w.bus, wire.SubjectHeartbeat("z"), hb)
}

// finish completes what runs under the id, as soon as it does: the scheduler knows of a call before its node does.
func (w *worker) finish(id string) {
	w.b.t.Helper()
	var r *wire.Run
	var fail bool
	polltest.Until(w.b.t, id+" runs at "+w.name, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		r, fail = w.running[id], w.fail
		delete(w.running, id)
		return r != nil
	})
	if fail {
		w.b.send(w.bus, wire.SubjectDone("z"), &wire.Completion{
			Epoch: r.Epoch, Node: w.name, Boot: 1, ID: id, Attempt: r.Call.Attempt, Seq: r.Seq, RunMs: 1, Echo: r.Echo,
			Outcome: api.OutcomeInternal, Code: api.CodeUnavailable, Message: "broken",
		})
		return
	}
	m := &wire.Completion{
		Epoch: r.Epoch, Node: w.name, Boot: 1, ID: id, Attempt: r.Call.Attempt, Seq: r.Seq,
		Result: append([]byte("did "), r.Call.Payload...), RunMs: 1 + float64(len(r.Call.ID)), Start: api.SandboxWarm,
		Echo: r.Echo, Keyed: r.Call.Keyed,
		Sandboxes: []wire.SandboxReport{{Function: r.Fn.Key(), State: api.SandboxPrepared, Idle: 1, MemoryMB: 100}},
	}
	if w.ends != nil {
		w.ends(m)
	}
	w.b.send(w.bus, wire.SubjectDone("z"), m)
}

func (w *worker) holdAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hold = func(*wire.Run) bool { return true }
}

func (w *worker) failAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fail = true
}

func (w *worker) holdNone() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hold = func(*wire.Run) bool { return false }
}

func (w *worker) ran() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]string(nil), w.runs...)
}

func (w *worker) canceled() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]string(nil), w.cancels...)
}

func invocation(id string, change ...func(*api.Invocation)) *api.Invocation {
	inv := &api.Invocation{ID: id, Tenant: "t", Function: "f", Payload: []byte(id)}
	for _, c := range change {
		c(inv)
	}
	return inv
}

// ask invokes beside the test.
func (b *bed) ask(ctx context.Context, s *instance, inv *api.Invocation) chan *wire.Response {
	got := make(chan *wire.Response, 1)
	go func() { got <- s.Sessions.Invoke(ctx, inv) }()
	return got
}

func (b *bed) answer(got chan *wire.Response) *wire.Response {
	b.t.Helper()
	select {
	case a := <-got:
		return a
	case <-b.ctx.Done():
		b.t.Fatal("a caller was never answered")
		return nil
	}
}

func (b *bed) mustRun(s *instance, id string) *wire.Response {
	b.t.Helper()
	a := s.Sessions.Invoke(b.ctx, invocation(id))
	if a.Code != api.CodeOK || string(a.Result) != "did "+id {
		b.t.Fatalf("%s: %+v", id, a)
	}
	return a
}

// query sends a query to the leader as any release does, and returns the JSON of its reply.
func (b *bed) query(s *instance, kind, arg string) ([]byte, error) {
	var reply wire.QueryReply
	if err := s.conn.Request(b.ctx, wire.SubjectLeader("z", "query"), &wire.Query{Kind: kind, Arg: arg},
		&reply); err != nil {
		return nil, err
	}
	return reply.JSON()
}

// arrive gives the leader a call without a delivery. Call it on the loop.
func (s *instance) arrive(ar *callers.Arrival) {
	s.Sessions.Callers.Step(&callers.Event{Kind: callers.EvArrive, Arrival: ar})
}
