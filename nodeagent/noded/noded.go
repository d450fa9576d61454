// Package noded is the shell of a node. It runs the core of nodeagent on one goroutine, brings it events (calls from
// the bus, results of fetches, starts and runs, time), and carries out its actions: it fetches objects,
// starts and runs sandboxes, and sends reports. It decides nothing.
//
// There is one Daemon for each node. Run owns all goroutines and returns when they have ended.
package noded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/profile"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/nodeagent"
	"github.com/rubato-faas/rubato/objectstore"
	"github.com/rubato-faas/rubato/sandbox"
)

// Config of one node daemon.
type Config struct {
	Zone string `koanf:"zone" doc:"zone that the node belongs to"`
	Name string `koanf:"name" doc:"name of the node, unique in its zone"`
	// Dir keeps the epoch, cached objects, artifacts and sandboxes.
	Dir string `koanf:"dir" doc:"folder for the epoch, caches and sandboxes"`
	// Heartbeat is the interval of reports to the zone.
	Heartbeat time.Duration    `koanf:"heartbeat" doc:"interval of reports to the zone"`
	Node      nodeagent.Config `koanf:"node"`
	// FetchTimeout limits one fetch of an object or artifact.
	FetchTimeout time.Duration `koanf:"fetch_timeout" doc:"longest fetch of one object or artifact"`
	// StartTimeout limits the start of a sandbox, after its function is prepared. If the function's own timeout is
	// longer, that one counts: the first call waits for the start, and has that much time.
	StartTimeout time.Duration `koanf:"start_timeout" doc:"longest sandbox start, or the function's timeout if longer"`
	// DrainTimeout limits how long Run waits for running calls after its context has ended.
	DrainTimeout time.Duration `koanf:"drain_timeout" doc:"longest wait for running calls when stopping"`
}

// DefaultConfig sets everything except names and the folder.
func DefaultConfig() Config {
	node := nodeagent.DefaultConfig()
	node.Arch = runtime.GOARCH
	return Config{
		Heartbeat: 500 * time.Millisecond, Node: node,
		FetchTimeout: 2 * time.Minute, StartTimeout: 10 * time.Second, DrainTimeout: 20 * time.Second,
	}
}

// Validate reports all faults.
func (c Config) Validate() error {
	errs := []error{api.CheckName("zone", c.Zone), api.CheckName("name", c.Name), c.Node.Validate()}
	if c.Dir == "" {
		errs = append(errs, fmt.Errorf("%w: dir: want a folder for the node's state", api.ErrInvalid))
	}
	if c.Heartbeat < 10*time.Millisecond || c.Heartbeat > time.Minute {
		errs = append(errs, fmt.Errorf("%w: heartbeat %v: want 10ms-1m", api.ErrInvalid, c.Heartbeat))
	}
	if c.FetchTimeout <= 0 || c.StartTimeout <= 0 || c.DrainTimeout < 0 {
		errs = append(errs, fmt.Errorf("%w: fetch_timeout, start_timeout and drain_timeout: want positive durations",
			api.ErrInvalid))
	}
	return errors.Join(errs...)
}

// Deps are the services that a node uses.
type Deps struct {
	Bus   messaging.Bus
	Store objectstore.Store // inputs, artifacts, payloads of asynchronous calls
	// Results has all other payloads above api.InlineBytes, and the results. It removes them after some time.
	Results  objectstore.Store
	Runtimes map[api.Runtime]sandbox.Runtime
	// Checkup returns what the node says about itself in each heartbeat. It must be quick. It may be nil.
	Checkup func() *wire.Checkup
	Log     *slog.Logger
}

// mailboxSize limits the events that wait for the core. If it is full, senders wait:
// the core never blocks, and empties it in microseconds.
const mailboxSize = 4096

// Daemon runs one node.
type Daemon struct {
	cfg     Config
	deps    Deps
	core    *nodeagent.Node
	mail    chan nodeagent.Event
	link    *rate.Limiter
	logs    *logbook
	layers  layers
	streams streams
	tasks   sync.WaitGroup // fetches, starts, runs

	serving atomic.Bool     // Run accepts calls, or would if no operator had drained the node
	ctx     context.Context // ends when the daemon must stop at once
	cancel  context.CancelFunc

	// Owned by the loop.
	boxes   map[uint64]*box
	cancels map[string]context.CancelCauseFunc
	acts    []nodeagent.Action
	timers  map[string]*time.Timer
	failed  error // why the daemon stopped by itself

	view chan func(*nodeagent.Node)
}

// box is a sandbox, as the shell sees it.
type box struct {
	sb      sandbox.Sandbox // set once, before the first call
	arn     string          // of its function
	closed  bool            // closed before it had started
	called  atomic.Int64    // when its last call began, in ns since 1970
	rest    *rest           // after its last answer; nil if there was none, or if the sandbox cannot tell
	meter   meter
	resting resting
}

// rest tells when a function is ready for its next call after an answer.
type rest struct {
	done <-chan struct{} // closed when it asks for its next call, or has ended
	late chan struct{}   // closed when it has not asked within restWithin, and the core knows that
}

// restWithin is how long a function counts as idle after its answer, although it has not asked for its next call.
// Nearly all functions ask within a millisecond.
const restWithin = 20 * time.Millisecond

// New prepares a daemon: its folders, the epoch from disk, and the core. Run starts it.
func New(cfg Config, deps Deps) (*Daemon, error) {
	cfg.Node.Zone, cfg.Node.Name = cfg.Zone, cfg.Name
	cfg.Node.Runs = nil
	for _, rt := range deps.Runtimes {
		if a, ok := rt.(sandbox.Capabilities); ok {
			cfg.Node.Runs = append(cfg.Node.Runs, a.Capabilities()...)
		}
	}
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("noded config: %w", err)
	}
	// A node starts with empty caches, so that it never uses a file that is only partly written.
	for _, d := range []string{"objects", "artifacts"} {
		if err := os.RemoveAll(filepath.Join(cfg.Dir, d)); err != nil {
			return nil, fmt.Errorf("noded clear %s: %w", d, err)
		}
		if err := os.MkdirAll(filepath.Join(cfg.Dir, d), 0o700); err != nil {
			return nil, fmt.Errorf("noded make %s: %w", d, err)
		}
	}
	epoch, err := loadEpoch(filepath.Join(cfg.Dir, epochFile))
	if err != nil {
		return nil, err
	}
	core, err := nodeagent.New(cfg.Node, uint64(time.Now().UnixNano()), epoch)
	if err != nil {
		return nil, err
	}
	d := &Daemon{
		cfg: cfg, deps: deps, core: core, mail: make(chan nodeagent.Event, mailboxSize), logs: newLogbook(),
		layers: layers{users: map[string]map[string]bool{}}, streams: streams{by: map[string]chan pull{}},
		boxes: map[uint64]*box{}, cancels: map[string]context.CancelCauseFunc{}, timers: map[string]*time.Timer{},
		view: make(chan func(*nodeagent.Node)),
	}
	if cfg.Node.LinkMbps > 0 {
		d.link = rate.NewLimiter(rate.Limit(cfg.Node.LinkMbps*1e6/8), linkChunk)
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d, nil
}

// Run serves until ctx ends. Then it refuses new calls, waits for running ones (DrainTimeout)
// and the acknowledgements of their completions, and closes its sandboxes.
func (d *Daemon) Run(ctx context.Context) error {
	defer d.cancel()
	if err := d.alone(ctx); err != nil {
		return err
	}
	out, err := loadDrained(filepath.Join(d.cfg.Dir, drainedFile))
	if err != nil {
		return err
	}
	subs, err := d.subscribe()
	if err != nil {
		return err
	}
	beat := time.NewTicker(d.cfg.Heartbeat)
	defer beat.Stop()
	d.step(nodeagent.Event{Kind: nodeagent.EvService, Out: out}) // the first report
	d.serving.Store(true)
	defer d.serving.Store(false)
	d.deps.Log.Info("node up", "zone", d.cfg.Zone, "node", d.cfg.Name, "slots", d.cfg.Node.Slots, "drained", out)
	d.task(func() { d.lookForLeader(lookAfter) })
	done, draining := ctx.Done(), false // done is also nil if the context never ends
	var give <-chan time.Time
	for {
		select {
		case ev := <-d.mail:
			d.step(ev)
		case <-beat.C:
			d.step(nodeagent.Event{Kind: nodeagent.EvTick})
			d.offerIdle()
		case f := <-d.view:
			f(d.core)
		case <-done:
			done, draining = nil, true
			d.serving.Store(false)
			d.step(nodeagent.Event{Kind: nodeagent.EvDrain})
			t := time.NewTimer(d.cfg.DrainTimeout)
			defer t.Stop()
			give = t.C
		case <-d.ctx.Done(): // killed, or the epoch could not be saved
			d.shutdown(subs)
			return d.failed
		case <-give:
			d.deps.Log.Warn("node stops with unfinished calls", "node", d.cfg.Name, "running", d.core.InUse())
			d.shutdown(subs)
			return nil
		}
		if draining && d.core.Idle() {
			d.shutdown(subs)
			return d.failed // set if the epoch could not be saved while draining
		}
	}
}

// Limits of the wait until a name is free. A node that is stopping, or was just killed, can still have it.
const (
	nameTries = 10
	nameAfter = 250 * time.Millisecond
)

// alone returns an error if a node with this name is running: both would run every call that is sent to it.
// A node that does not answer has stopped.
func (d *Daemon) alone(ctx context.Context) error {
	ask, err := wire.Encode(&wire.LogsPull{})
	if err != nil {
		return err
	}
	t := time.NewTicker(nameAfter)
	defer t.Stop()
	for range nameTries {
		within, cancel := context.WithTimeout(ctx, time.Second)
		_, err := d.deps.Bus.Request(within, wire.SubjectNode(d.cfg.Zone, d.cfg.Name, "logs"), ask)
		cancel()
		if err != nil {
			return nil // nobody has the name; if the bus is away, the next steps report it
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		case <-d.ctx.Done():
			return nil
		}
	}
	return fmt.Errorf("%w: node %s of zone %s is up already: give each node its own name",
		api.ErrExists, d.cfg.Name, d.cfg.Zone)
}

// lookAfter is how long a node serves before it checks whether its zone has a leader. It checks again after six times
// that.
const lookAfter = 10 * time.Second

// lookForLeader warns while the zone has no leader. If the zone's name is misspelt, nothing else shows why the node
// gets no calls.
func (d *Daemon) lookForLeader(after time.Duration) {
	b, err := wire.Encode(&wire.Query{Kind: "known"})
	if err != nil {
		d.deps.Log.Error("cannot look for the zone's leader", "err", err)
		return
	}
	t := time.NewTimer(after)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-d.ctx.Done():
			return
		}
		_, err := d.deps.Bus.Request(d.ctx, wire.SubjectLeader(d.cfg.Zone, "query"), b)
		if !errors.Is(err, messaging.ErrNoResponders) {
			return
		}
		d.deps.Log.Warn("no scheduler leads this node's zone, so it gets no calls (is node.zone right?)",
			"zone", d.cfg.Zone, "node", d.cfg.Name)
		t.Reset(6 * after)
	}
}

// Ready returns nil while Run accepts calls, and an error before that and while the node drains.
func (d *Daemon) Ready() error {
	if !d.serving.Load() {
		return fmt.Errorf("%w: not serving (starting or stopping)", api.ErrUnavailable)
	}
	return nil
}

// Kill stops the daemon at once, as a crash would, without draining or telling anybody. It is for chaos tests.
func (d *Daemon) Kill() { d.cancel() }

func (d *Daemon) shutdown(subs []messaging.Subscription) {
	for _, s := range subs {
		if err := s.Stop(); err != nil {
			d.deps.Log.Debug("stop subscription", "err", err)
		}
	}
	d.cancel()
	for _, c := range d.cancels {
		c(api.ErrCanceled)
	}
	for _, t := range d.timers {
		t.Stop()
	}
	idle := make(chan struct{})
	go func() { d.tasks.Wait(); close(idle) }()
	for waiting := true; waiting; {
		select {
		case <-d.mail: // the core has stopped, so nobody needs these events
		case <-idle:
			waiting = false
		}
	}
	var closing sync.WaitGroup // in parallel, since each may take some time to end
	for _, b := range d.boxes {
		if sb := b.sb; sb != nil {
			closing.Go(func() { d.closeBox(sb) })
		}
	}
	closing.Wait()
}

func (d *Daemon) closeBox(sb sandbox.Sandbox) {
	if err := sb.Close(); err != nil {
		d.deps.Log.Warn("cannot close a sandbox", "node", d.cfg.Name, "err", err)
	}
}

// View runs f with the core, on the daemon's goroutine. It is for tests and metrics. It returns false if the daemon
// has ended.
func (d *Daemon) View(f func(*nodeagent.Node)) bool {
	ran := make(chan struct{})
	select {
	case d.view <- func(n *nodeagent.Node) { f(n); close(ran) }:
		<-ran
		return true
	case <-d.ctx.Done():
		return false
	}
}

// post gives the core an event. It waits if the mailbox is full, and gives up only when the daemon ends.
func (d *Daemon) post(ev nodeagent.Event) {
	select {
	case d.mail <- ev:
	case <-d.ctx.Done():
	}
}

// subscribe listens to all messages for this node, and to those for all nodes of the zone. Large zones have many nodes,
// so each has few subscriptions.
func (d *Daemon) subscribe() (subs []messaging.Subscription, err error) {
	handlers := map[string]messaging.Handler{}
	for kind, h := range map[string]messaging.Handler{
		"run": d.onRun, "prewarm": d.onRun, "cancel": d.onCancel, "ack": d.onAck, "flush": d.onFlush, "retire": d.onRetire,
		"drain": d.onDrain, "logs": d.onLogs, "pull": d.onPull, "objects": d.onObjects, "hello": d.onHello,
		"profile": d.onProfile,
	} {
		handlers[wire.SubjectNode(d.cfg.Zone, d.cfg.Name, kind)] = h
	}
	handlers[wire.SubjectAllNodes(d.cfg.Zone, "hello")] = d.onHello
	handlers[wire.SubjectAllNodes(d.cfg.Zone, "flush")] = d.onFlush
	for _, pattern := range []string{wire.SubjectNode(d.cfg.Zone, d.cfg.Name, "*"), wire.SubjectAllNodes(d.cfg.Zone, "*")} {
		sub, err := d.deps.Bus.Subscribe(pattern, "", func(m *messaging.Msg) {
			if h := handlers[m.Subject]; h != nil {
				h(m)
			}
		})
		if err != nil {
			for _, opened := range subs {
				err = errors.Join(err, opened.Stop())
			}
			return nil, fmt.Errorf("noded subscribe %s: %w", pattern, err)
		}
		subs = append(subs, sub)
	}
	return subs, nil
}

// decode reads a message. If it is invalid, decode logs the reason.
func decode[T any](d *Daemon, m *messaging.Msg) (*T, bool) {
	v := new(T)
	if handed, ok := m.Value.(*T); ok {
		*v = *handed
		return v, true
	}
	if err := wire.Decode(m.Data, v); err != nil {
		d.deps.Log.Warn("invalid message ignored", "node", d.cfg.Name, "subject", m.Subject, "err", err)
		return nil, false
	}
	return v, true
}

func (d *Daemon) onRun(m *messaging.Msg) {
	if r, ok := decode[wire.Run](d, m); ok {
		d.post(nodeagent.Event{Kind: nodeagent.EvRun, Run: r})
	}
}

func (d *Daemon) onCancel(m *messaging.Msg) {
	if c, ok := decode[wire.Cancel](d, m); ok {
		d.post(nodeagent.Event{Kind: nodeagent.EvCancel, ID: c.ID, Epoch: c.Epoch})
	}
}

func (d *Daemon) onAck(m *messaging.Msg) {
	if a, ok := decode[wire.Ack](d, m); ok {
		d.post(nodeagent.Event{Kind: nodeagent.EvAck, Epoch: a.Epoch, IDs: a.IDs})
	}
}

func (d *Daemon) onHello(m *messaging.Msg) {
	if h, ok := decode[wire.Hello](d, m); ok {
		d.post(nodeagent.Event{Kind: nodeagent.EvHello, Epoch: h.Epoch, ByUse: h.ByUse, Check: h.Check, Sums: h.Sums})
	}
}

func (d *Daemon) onRetire(m *messaging.Msg) {
	if r, ok := decode[wire.Retire](d, m); ok && r.Function != "" {
		d.post(nodeagent.Event{Kind: nodeagent.EvRetire, Key: r.Function, Epoch: r.Epoch, Deleted: r.Deleted})
	}
}

func (d *Daemon) onFlush(m *messaging.Msg) {
	if _, ok := decode[wire.Flush](d, m); ok {
		d.post(nodeagent.Event{Kind: nodeagent.EvFlush})
	}
}

func (d *Daemon) onObjects(m *messaging.Msg) {
	var l wire.Objects
	if d.View(func(n *nodeagent.Node) { l = n.Objects() }) {
		d.send(m.Reply, &l)
	}
}

// onProfile sends a profile of this process, for an operator.
func (d *Daemon) onProfile(m *messaging.Msg) {
	p, ok := decode[wire.ProfilePull](d, m)
	if !ok || m.Reply == "" {
		return
	}
	d.View(func(*nodeagent.Node) { // no task begins after the loop's end
		d.task(func() {
			b, err := profile.Take(d.ctx, p.Kind, p.Seconds)
			d.send(m.Reply, wire.NewQueryReply(&wire.Query{}, b, err))
		})
	})
}

func (d *Daemon) onLogs(m *messaging.Msg) {
	p, ok := decode[wire.LogsPull](d, m)
	if !ok || m.Reply == "" {
		return
	}
	b, err := wire.Encode(&wire.Logs{Lines: d.logs.last(p.Function, p.Last)})
	if err == nil {
		err = d.deps.Bus.Publish(m.Reply, b)
	}
	if err != nil {
		d.deps.Log.Warn("cannot send logs", "node", d.cfg.Name, "err", err)
	}
}

func (d *Daemon) step(ev nodeagent.Event) {
	d.acts = d.core.Step(time.Now(), &ev, d.acts[:0])
	for i := range d.acts {
		if d.ctx.Err() != nil {
			break // the epoch could not be saved, so nothing may happen under it
		}
		d.carryOut(&d.acts[i])
	}
	clear(d.acts)
}
