package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// SwarmOptions configure the swarm benchmark.
type SwarmOptions struct {
	Nodes         int // in all zones together
	Zones         int
	Objects       int           // in the cache of each node
	Functions     int           // that are called, see population
	Tenants       int           // to which they belong
	Sandboxes     int           // idle ones that fill the memory of each node; 0 leaves the nodes empty
	Queue         int           // calls that are kept waiting, see runTime
	Siblings      bool          // the zones form one region, with home zones
	Virtual       bool          // measure only one leader's loop, in virtual time
	Heartbeat     time.Duration // time between two reports of a node
	Rate          float64       // calls per second, in all zones together
	PhaseDuration time.Duration
	Log           *slog.Logger
	Progress      Progress
}

// DefaultSwarmOptions returns options for a run of about a minute.
func DefaultSwarmOptions() SwarmOptions {
	return SwarmOptions{
		Nodes: 5000, Zones: 1, Functions: 1, Tenants: 1, Heartbeat: daemons.DefaultNodeConfig().Node.Heartbeat,
		Rate: 100, PhaseDuration: 10 * time.Second, Log: slog.New(slog.DiscardHandler), Progress: NoProgress,
	}
}

// swarm is one run.
type swarm struct {
	*processes
	o           SwarmOptions
	report      *Report
	coordinator *child
	leaders     []*child // by zone
	standby     *child   // of the first zone
	nodes       *child
	client      Client // of one scheduler in each zone that will not be killed next
	population  *population
	rng         *rand.Rand
	loads       []*Load       // of its functions
	idleLoop    float64       // busy share of the first leader's loop without calls
	saturated   []string      // phases in which the machine was the bottleneck, with the symptom
	killed      map[int]usage // of the schedulers that were killed, by process ID
	nodesLost   float64       // by those
	lostZone    string
	failures    []string // of the calls that lostZone had not been sent
}

// swarmPhase is one step of a run.
type swarmPhase struct {
	name     string
	run      func(context.Context) error
	measures bool
}

// swarmZone names the i-th zone.
func swarmZone(i int) string { return fmt.Sprintf("z%03d", i) }

// Swarm measures zones with many light nodes. The program that calls it must be rubato: it runs itself for each daemon,
// and with the flag --join for the nodes.
func Swarm(ctx context.Context, o SwarmOptions) (r *Report, err error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	if o.Virtual {
		return swarmInVirtualTime(ctx, o)
	}
	// Callers keep their connections, and stay below the gateway's limit of them, as a load balancer does. Otherwise an
	// overload would spend the machine on new connections, and the operator's requests would wait behind those.
	conns := int(daemons.DefaultZoneConfig().Gateway.MaxInFlight)
	callers := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: conns, MaxConnsPerHost: conns}}
	defer callers.CloseIdleConnections()
	operator := &http.Client{Transport: &http.Transport{}}
	s := &swarm{o: o, population: newPopulation(&o), rng: rand.New(rand.NewPCG(1, 2)), killed: map[int]usage{}}
	s.report = &Report{Bench: "swarm", Env: Environment()}
	s.client = Client{hc: callers, namesTenants: true}
	if s.processes, err = newProcesses(operator); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.stop()) }()
	s.report.Add("nodes", float64(o.Nodes), "")
	s.report.Add("zones", float64(o.Zones), "")
	s.flags = o.daemonFlags()
	err = s.runPhases(ctx)
	if o.Siblings && s.nodes != nil && ctx.Err() == nil {
		err = errors.Join(err, s.judge(ctx))
	}
	s.notes()
	if err != nil {
		return s.report, fmt.Errorf("%w: %w", ErrFailedRun, err)
	}
	return s.report, nil
}

func (s *swarm) runPhases(ctx context.Context) error {
	last := []swarmPhase{{"killing the leader", s.failover, true}, {"cold starts", s.coldStarts, true}}
	if s.o.Siblings {
		last = []swarmPhase{
			{"deployment and commands", s.operate, true}, {"merging models", s.merge, true},
			{"killing the leader", s.failover, true}, {"losing a zone", s.loseZone, true},
		}
	}
	phases := append([]swarmPhase{
		{"starting daemons", s.startDaemons, false}, {"starting nodes", s.startNodes, false},
		{"waiting for the nodes", s.settle, false},
		{"idle", s.idle, true}, {"calls", s.calls, true}, {"views", s.views, true},
	}, last...)
	for i, phase := range phases {
		doing := phase.name
		if s.standby != nil {
			doing += " (gateway " + s.standby.url + ")"
		}
		s.o.Progress(i, len(phases), doing)
		before := ReadCPU()
		if err := phase.run(ctx); err != nil {
			return fmt.Errorf("bench swarm (%s): %w", phase.name, err)
		}
		if busy := before.Since().Share(); phase.measures && busy > saturatedShare {
			s.saturated = append(s.saturated, fmt.Sprintf("%s: its cores were %.0f %% busy", phase.name, 100*busy))
		}
	}
	return nil
}

// saturatedShare is the share of all cores above which processes mostly wait for each other.
const saturatedShare = .85

func (s *swarm) notes() {
	r := s.report
	r.Note("a call runs for %v; servers: NATS and etcd, with the callers", s.o.runTime())
	r.Note("the loop's time includes its waits for a core; --virtual measures its CPU time")
	if s.o.Zones > 1 {
		r.Notes = append(r.Notes, "leader: that of the first zone, which alone has a standby; other_leaders: the mean")
	}
	if s.o.Siblings {
		r.Note("stubs cannot show sandboxes, busy nodes, a connection per node, TLS, a network, or replicated servers")
		r.Note("heartbeats every %v (default %v), GOMAXPROCS=%d; the daemons have these flags, and otherwise defaults:",
			s.o.Heartbeat, DefaultSwarmOptions().Heartbeat, runtime.GOMAXPROCS(0))
		r.Notes = slices.Concat(r.Notes, s.flags["zone"], s.flags["global"])
	}
	for _, phase := range s.saturated {
		r.Notes = append(r.Notes, "the machine was the bottleneck in the phase "+phase)
	}
}

func (s *swarm) startDaemons(ctx context.Context) (err error) {
	if err = s.startServers(ctx, s.o.Log); err != nil {
		return err
	}
	if s.coordinator, err = s.processes.coordinator(ctx); err != nil {
		return err
	}
	for i := range s.o.Zones {
		leader, err := s.scheduler(ctx, swarmZone(i), swarmZone(i)+"-s1")
		if err != nil {
			return err
		}
		s.leaders = append(s.leaders, leader)
	}
	if s.standby, err = s.scheduler(ctx, swarmZone(0), swarmZone(0)+"-s2"); err != nil {
		return err
	}
	for i := range s.population.functions {
		f := &s.population.functions[i]
		s.loads = append(s.loads, &Load{
			Function: f.Name, Example: "upper", Tenant: f.Tenant, MemoryMB: f.MemoryMB, Suffix: "\n# " + f.Name,
			Settings: map[string]any{"timeout_ms": f.Timeout.Milliseconds()},
		})
	}
	for i := range s.leaders {
		s.client.gateways = append(s.client.gateways, s.schedulers(i)[0].url)
	}
	return s.client.deployAll(ctx, s.loads, "")
}

// schedulers returns those of the i-th zone that were not killed, a standby first.
func (s *swarm) schedulers(i int) []*child {
	all := []*child{s.leaders[i]}
	if i == 0 {
		all = []*child{s.standby, s.leaders[i]}
	}
	return slices.DeleteFunc(all, func(x *child) bool { return s.killed[x.cmd.Process.Pid] != usage{} })
}

// startNodes lets all nodes connect at once, when their caches are filled.
func (s *swarm) startNodes(ctx context.Context) (err error) {
	s.nodes, err = s.start("nodes", nil, "bench", "swarm", "--join", s.servers.NATSURL,
		"--siblings="+strconv.FormatBool(s.o.Siblings), "--for", s.o.PhaseDuration.String(),
		"--nodes", strconv.Itoa(s.o.Nodes), "--zones", strconv.Itoa(s.o.Zones),
		"--objects", strconv.Itoa(s.o.Objects), "--heartbeat", s.o.Heartbeat.String(),
		"--functions", strconv.Itoa(s.o.Functions), "--tenants", strconv.Itoa(s.o.Tenants),
		"--sandboxes", strconv.Itoa(s.o.Sandboxes), "--queue", strconv.Itoa(s.o.Queue), "--rate", fmt.Sprint(s.o.Rate))
	if err != nil {
		return err
	}
	if err := s.nodes.await(ctx, 10*time.Minute, func() error { return s.nodes.hasLogged(lightBegin) }); err != nil {
		return err
	}
	began := time.Now()
	for i := range s.leaders {
		if err := s.nodes.await(ctx, 2*time.Minute, func() error { return s.nodesKnown(ctx, i) }); err != nil {
			return err
		}
	}
	s.report.Add("known_after_s", time.Since(began).Seconds(), "s")
	return nil
}

// nodesKnown returns nil if the leader of the i-th zone has all its nodes.
func (s *swarm) nodesKnown(ctx context.Context, i int) error {
	want := float64((s.o.Nodes + s.o.Zones - 1 - i) / s.o.Zones)
	slots, err := s.metric(ctx, "rubato_zone_slots", s.schedulers(i)...)
	if err == nil && slots < want*lightSlots {
		err = fmt.Errorf("zone %s knows %.0f of %.0f nodes", swarmZone(i), slots/lightSlots, want)
	}
	return err
}

// settle waits until the first leader knows all caches, and until a failover loses no call: for that, the standby must
// have received heartbeats for a while, and the leaders of other zones must be able to report which calls they
// received.
func (s *swarm) settle(ctx context.Context) error {
	if s.o.Objects > 0 {
		began := time.Now()
		if err := s.nodes.await(ctx, 2*time.Minute, func() error { return s.cachesKnown(ctx) }); err != nil {
			return err
		}
		s.report.Add("caches_known_after_s", time.Since(began).Seconds(), "s")
	}
	wait := daemons.DefaultZoneConfig().Zone.Sched.NodeTimeout
	if s.o.Zones > 1 {
		wait = term.InheritFor
	}
	return Pause(ctx, max(wait-3*s.o.PhaseDuration, s.o.PhaseDuration/2)) // three phases come before the failover
}

func (s *swarm) cachesKnown(ctx context.Context) error {
	var nodes []zoneview.Node
	if err := s.client.get(ctx, 0, "default", "/v1/nodes", &nodes); err != nil {
		return err
	}
	for i := range nodes {
		if n := &nodes[i]; n.Objects != s.o.Objects {
			return fmt.Errorf("the leader knows %d of the %d objects of %s", n.Objects, s.o.Objects, n.Name)
		}
	}
	return nil
}

func (s *swarm) idle(ctx context.Context) error {
	return s.cost(ctx, "idle", func() error {
		busy, took, err := s.loopTime(ctx, func() { _ = Pause(ctx, s.o.PhaseDuration) }) // loopTime fails too
		s.idleLoop = busy.Seconds() / took.Seconds()
		return err
	})
}

// loopTime returns how long the first leader's loop was busy during run, and how long run took.
func (s *swarm) loopTime(ctx context.Context, run func()) (busy, took time.Duration, _ error) {
	const metric = "rubato_zone_loop_busy_seconds_total"
	began := time.Now()
	before, err := s.metric(ctx, metric, s.leaders[0])
	if err != nil {
		return 0, 0, err
	}
	run()
	after, err := s.metric(ctx, metric, s.leaders[0])
	return time.Duration((after - before) * float64(time.Second)), time.Since(began), err
}

func (s *swarm) calls(ctx context.Context) error {
	return s.cost(ctx, "calls", func() error {
		var calls []Call
		busy, took, err := s.loopTime(ctx, func() { calls = s.call(ctx, s.o.PhaseDuration) })
		if err != nil {
			return err
		}
		forCalls := max(busy.Seconds()-s.idleLoop*took.Seconds(), 0) / float64(max(len(calls)/s.o.Zones, 1))
		forNodes := s.idleLoop / float64(s.o.Nodes/s.o.Zones)
		s.report.Add("observed.loop_busy_share", busy.Seconds()/took.Seconds(), "")
		addLoopLimit(s.report, &s.o, forCalls, forNodes)
		s.reportCalls(ctx, "calls", calls)
		return ctx.Err()
	})
}

// viewInterval is a dashboard's polling interval.
const viewInterval = time.Second

// views makes calls while an operator polls the list of all nodes of the first zone.
func (s *swarm) views(ctx context.Context) error {
	return s.callDuring(ctx, "with_views", s.o.PhaseDuration, func() (err error) {
		var took []float64
		polling, stop := context.WithTimeout(ctx, s.o.PhaseDuration-viewInterval/2) // it ends before the calls
		defer stop()
		for more := true; more && err == nil; more = Pause(polling, viewInterval) == nil {
			began := time.Now()
			err = get(ctx, s.hc, s.standby.url+"/v1/nodes")
			took = append(took, msSince(began))
			err = errors.Join(err, get(ctx, s.hc, s.leaders[0].url+"/v1/doctor"))
		}
		s.report.Add("with_views.all_nodes_ms", stats.Quantile(took, .5), "ms")
		return err
	})
}

// failover counts spurious failovers so far, and then kills the leader of the first zone in the middle of calls.
func (s *swarm) failover(ctx context.Context) error {
	replaced, err := s.metric(ctx, "rubato_zone_leaders_replaced_total", s.standby)
	if err != nil {
		return err
	}
	leading, err := s.metric(ctx, "rubato_zone_leader", s.standby) // also if the leader's lease has expired
	if err != nil {
		return err
	}
	s.report.Add("healthy_leaders_replaced", max(replaced, leading), "")
	err = s.callDuring(ctx, "leader_killed", s.o.PhaseDuration, func() error { return s.kill(ctx, s.leaders[0]) })
	if err == nil && !s.o.Siblings { // a region's run counts them at its end
		_, err = s.reportLostNodes(ctx)
	}
	return err
}

// callDuring makes calls for periods of this length until event has returned. It reports them and the cluster's cost.
func (s *swarm) callDuring(ctx context.Context, phase string, length time.Duration, event func() error) error {
	done := make(chan error, 1)
	return s.cost(ctx, phase, func() error {
		go func() { done <- event() }()
		var calls []Call
		for more := true; more; more = len(done) == 0 && ctx.Err() == nil {
			calls = append(calls, s.call(ctx, length)...)
		}
		err := <-done // event may add to the report
		s.reportCalls(ctx, phase, calls)
		return err
	})
}

const lostNodesMetric = "rubato_zone_nodes_lost_total"

// kill kills a scheduler after half a phase, and keeps its last figures.
func (s *swarm) kill(ctx context.Context, x *child) error {
	_ = Pause(ctx, s.o.PhaseDuration/2) // metric fails too
	lost, err := s.metric(ctx, lostNodesMetric, x)
	if err != nil {
		return err
	}
	s.nodesLost += lost
	s.killed[x.cmd.Process.Pid], err = usageOf(x.cmd.Process.Pid)
	x.stop()
	return err
}

// reportLostNodes reports how often a scheduler has given up a node. That is always wrong, since no node fails.
func (s *swarm) reportLostNodes(ctx context.Context) (lost float64, err error) {
	lost = s.nodesLost
	for i := range s.leaders {
		n, failure := s.metric(ctx, lostNodesMetric, s.schedulers(i)...)
		lost += n
		err = errors.Join(err, failure)
	}
	s.report.Add("nodes_lost", lost, "")
	return lost, err
}

// coldCallers is enough to saturate a leader with calls of lightRun.
const coldCallers = 128

// coldStarts measures how many calls per second the first zone's leader completes if each needs a new sandbox. It comes
// last, because it saturates the machine.
func (s *swarm) coldStarts(ctx context.Context) error {
	load := Load{Function: coldFunction, Example: "upper", Tenant: "default", MemoryMB: 32}
	if err := s.client.deployAll(ctx, []*Load{&load}, ""); err != nil {
		return err
	}
	var cold, failed atomic.Int64
	var callers sync.WaitGroup
	began := time.Now()
	for range min(coldCallers, s.o.Nodes/s.o.Zones*lightSlots) {
		callers.Go(func() {
			for ctx.Err() == nil && time.Since(began) < s.o.PhaseDuration {
				switch c := s.client.Send(ctx, &Arrival{Load: &load}); {
				case !c.OK:
					failed.Add(1)
				case c.Start != "warm":
					cold.Add(1)
				}
			}
		})
	}
	callers.Wait()
	s.report.Add("cold_starts.per_s", float64(cold.Load())/time.Since(began).Seconds(), "1/s")
	s.report.Add("cold_starts.failed", float64(failed.Load()), "")
	return ctx.Err()
}

// call makes calls at the rate of the benchmark, at the zones in turn. A call's time counts from when it was due.
func (s *swarm) call(ctx context.Context, length time.Duration) []Call {
	backlog := 0
	if s.o.Queue > 0 { // these fill the slots and the queue at once, and the rate then replaces those that complete
		backlog = s.o.Nodes*lightSlots + s.o.Queue
	}
	arrivals := make([]Arrival, backlog+int(length.Seconds()*s.o.Rate))
	for i := range arrivals {
		at := time.Duration(float64(max(i-backlog, 0)) / s.o.Rate * float64(time.Second))
		arrivals[i] = Arrival{Load: s.loads[s.population.draw(s.rng)], At: at, zone: i % len(s.client.gateways)}
	}
	return s.client.Replay(ctx, arrivals, nil)
}

// reportCalls reports the calls of a phase, and keeps the reasons of those that should not have failed.
func (s *swarm) reportCalls(ctx context.Context, phase string, calls []Call) {
	if ctx.Err() != nil {
		return // some were never sent
	}
	slowest := 0.0
	for i := range calls {
		c := &calls[i]
		slowest = max(slowest, c.E2EMs)
		if !c.OK && !s.wasInLostZone(ctx, c) {
			s.failures = append(s.failures, phase+": "+c.Body)
		}
	}
	all := Summarise(calls, "all", func(c *Call) float64 { return c.E2EMs })
	s.report.Add(phase+".p50_ms", all.P50Ms, "ms")
	s.report.Add(phase+".p99_ms", all.P99Ms, "ms")
	s.report.Add(phase+".max_ms", slowest, "ms")
	s.report.Add(phase+".failed", float64(all.Calls-all.Succeeded), "")
}
