package simulator

import (
	"bytes"
	"context"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/nodeagent/noded"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sim"
)

// hardware emulates the cores, links and memory of a scenario below the daemons of a live cluster. Work waits instead
// of computing, and stored objects are tiny but report their size in the scenario. So one host can emulate many nodes.
type hardware struct {
	functions map[string]*sim.Function // by name
	sizes     map[string]int64         // by key in the object store
	// speed returns the speed of a node at a time since began.
	speed func(node int, k sim.Kernel, at time.Duration) float64
	// coldFactor draws the noise of a step of a cold start.
	coldFactor func(spread float64) float64

	began atomic.Int64 // in Unix nanoseconds; 0 before the first call
	// waits counts the waits, and late is their total overshoot in nanoseconds.
	waits, late atomic.Int64
}

// runHeader has a call's run time in ms. It reaches the node in the event, which no scheduler reads.
const runHeader = "x-run-ms"

// use waits for work that takes left if s meets its whole demand, wants.
func (h *hardware) use(ctx context.Context, s *bench.Shared, wants float64, left time.Duration) error {
	if left <= 0 {
		return nil
	}
	late, err := s.Use(ctx, wants, left)
	if err == nil {
		h.waits.Add(1)
		h.late.Add(int64(late))
	}
	return err
}

// machine is the hardware of one node. It wraps the node's process runtime.
type machine struct {
	sandbox.Runtime
	*hardware
	index       int
	cores, link bench.Shared
}

// hook returns the hook that puts the i-th node, which is one of a group, on its machine.
func (h *hardware) hook(i int, group *sim.Nodes) func(noded.Deps) noded.Deps {
	return func(d noded.Deps) noded.Deps {
		m := &machine{Runtime: d.Runtimes[api.RuntimeProcess], hardware: h, index: i}
		m.cores.Capacity, m.link.Capacity = group.Cores, 1
		d.Runtimes = map[api.Runtime]sandbox.Runtime{api.RuntimeProcess: m}
		d.Store = &remoteStore{Store: d.Store, machine: m, group: group}
		return d
	}
}

// compute waits for work that takes ms on a core of speed 1. The host has spent the time since from on it already.
func (m *machine) compute(ctx context.Context, ms float64, k sim.Kernel, cores float64, from time.Time) error {
	var at time.Duration
	if began := m.began.Load(); began != 0 {
		at = time.Since(time.Unix(0, began))
	}
	return m.use(ctx, &m.cores, cores, time.Duration(1e6*ms/m.speed(m.index, k, at))-time.Since(from))
}

func (m *machine) coldStep(ctx context.Context, median time.Duration, spread float64, from time.Time) error {
	return m.compute(ctx, 1e3*median.Seconds()*m.coldFactor(spread), sim.KernelCPU, 1, from)
}

func (m *machine) Capabilities() []string {
	if c, ok := m.Runtime.(sandbox.Capabilities); ok {
		return c.Capabilities()
	}
	return nil
}

func (m *machine) Prepare(ctx context.Context, fn *api.Function, artifact string) error {
	f, from := m.functions[fn.Name], time.Now()
	if err := m.Runtime.Prepare(ctx, fn, artifact); err != nil {
		return err
	}
	return m.coldStep(ctx, f.Prepare, f.ColdSpread, from)
}

func (m *machine) Start(ctx context.Context, fn *api.Function, artifact string,
	out sandbox.Output) (sandbox.Sandbox, error) {
	f, from := m.functions[fn.Name], time.Now()
	local := *fn
	local.Env = standInEnv(f, m.speed(m.index, f.Kernel, 0))
	sb, err := m.Runtime.Start(ctx, &local, artifact, out)
	if err != nil {
		return nil, err
	}
	if err := m.coldStep(ctx, f.Start, f.ColdSpread, from); err != nil {
		_ = sb.Close() // the start has failed anyway
		return nil, err
	}
	return &slowSandbox{Sandbox: sb, machine: m, function: f}, nil
}

// slowSandbox is a real sandbox whose calls take as long, and use as much, as the scenario says.
type slowSandbox struct {
	sandbox.Sandbox
	machine  *machine
	function *sim.Function
	ran      atomic.Int64 // in nanoseconds
}

func (s *slowSandbox) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	from := time.Now()
	defer func() { s.ran.Add(int64(time.Since(from))) }()
	_, rest, _ := bytes.Cut(c.Payload, []byte(`"`+runHeader+`":"`)) // decoding the whole event would cost too much
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	ms, err := strconv.ParseFloat(string(value), 64)
	if err == nil {
		err = s.machine.compute(ctx, ms, s.function.Kernel, s.function.Cores(), from)
	}
	if err != nil {
		return nil, err
	}
	return s.Sandbox.Invoke(ctx, c)
}

// Usage reports nothing if the scenario does not say what the function uses, as in the simulator.
func (s *slowSandbox) Usage() (sandbox.Usage, error) {
	f := s.function
	if f.Uses == (sim.Uses{}) {
		return sandbox.Usage{}, nil
	}
	declared := float64(f.Spec.MemoryMB) * (1 << 20)
	return sandbox.Usage{
		Memory: int64(f.Uses.Held * declared), Peak: int64(f.Uses.Peak * declared),
		CPUTime: time.Duration(f.Cores() * float64(s.ran.Load())),
	}, nil
}

// remoteStore is the object store behind a machine's link.
type remoteStore struct {
	objectstore.Store
	machine *machine
	group   *sim.Nodes
}

func (s *remoteStore) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	m := s.machine
	var transfer time.Duration
	if mbps := s.group.Core.LinkMbps; mbps > 0 {
		transfer = time.Duration(float64(m.sizes[key]) * 8e3 / mbps)
	}
	err := m.use(ctx, &m.link, 1, transfer)
	if err == nil {
		err = bench.Pause(ctx, s.group.StoreRTT)
	}
	if err != nil {
		return nil, objectstore.Info{}, err
	}
	return s.Store.Get(ctx, key)
}

// sizedStore is the object store of the gateway, from which the scheduler and the nodes learn the sizes.
type sizedStore struct {
	objectstore.Store
	sizes map[string]int64
}

func (s sizedStore) Stat(ctx context.Context, key string) (objectstore.Info, error) {
	info, err := s.Store.Stat(ctx, key)
	if size, ok := s.sizes[key]; ok {
		info.Bytes = size
	}
	return info, err
}

func (s sizedStore) Get(ctx context.Context, key string) (io.ReadCloser, objectstore.Info, error) {
	r, info, err := s.Store.Get(ctx, key)
	if size, ok := s.sizes[key]; ok {
		info.Bytes = size
	}
	return r, info, err
}
