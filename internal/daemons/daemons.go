package daemons

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
	"github.com/rubato-faas/rubato/internal/base/hwclass"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/health"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/lambda"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/membership/etcdreg"
	"github.com/rubato-faas/rubato/internal/nodeagent/noded"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/wasm"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/zoned"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// Zone is a scheduler with its gateway.
type Zone struct {
	host
	Daemon *zoned.Daemon
	// Addr is the address of the gateway.
	Addr string

	cfg      ZoneConfig
	etcd     *clientv3.Client
	elector  *etcdreg.Registry
	handler  http.Handler
	starting atomic.Bool // the rest of its embedded cluster is not up yet
	leaving  atomic.Bool
	traces   *traces
	released chan struct{}
	// startGrace limits how long a starting gateway leaves connections in its listener's backlog.
	startGrace time.Duration
}

// Hooks let tests and benchmarks change daemons. They are empty in production.
type Hooks struct {
	Zone func(zoned.Deps) zoned.Deps
	// Objects wraps the object store of gateways.
	Objects func(objectstore.Store) objectstore.Store
}

// NewZone connects a scheduler and begins to listen for HTTP. Run serves.
func NewZone(ctx context.Context, cfg ZoneConfig, log *slog.Logger, hooks Hooks) (*Zone, error) {
	cfg.Gateway.Models, cfg.Zone.ModelTenant = cfg.Models, cfg.Models.Tenant
	z := &Zone{host: newHost(log), cfg: cfg, released: make(chan struct{}), startGrace: time.Second}
	var err error
	defer func() {
		if err != nil {
			z.close()
		}
	}()
	name := "zone-" + cfg.Zone.Zone + "-" + cfg.Zone.Name
	silence := min(max(cfg.Zone.LeaderTimeout*3/4, schedulerSilenceTimeout), silenceTimeout)
	if err = z.connect(ctx, leaveSilentServer(cfg.NATS, silence), name, cfg.Store.at(cfg.Site)); err != nil {
		return nil, err
	}
	if err = z.serveCertificates(ctx); err != nil {
		return nil, err
	}
	remote := newSites(z.conn, &cfg)
	objects := remote.store(z.conn.objects, wire.BucketObjects)
	z.conn.health = health.New(cfg.Zone.Dir, cfg.tlsFiles()...)
	z.conn.health.Watch(tokensFileName, func() error {
		_, err := z.cfg.Gateway.TokensHash()
		return err
	})
	z.watchCredentials(cfg.NATS, cfg.Store)
	if err = checkResults(z.conn.results.TTL(), cfg.Async.Keep); err != nil { // an existing bucket may have another TTL
		return nil, err
	}
	cfg.Zone.Sched.SiteRole = cfg.SiteRole
	cfg.Zone.Sched.Site, cfg.Zone.Sched.CopiesFor = cfg.Site, cmp.Or(z.conn.results.TTL(), time.Hour)/4
	deps, err := z.deps(ctx)
	if err != nil {
		return nil, err
	}
	deps.Store, deps.Objects = remote.store(z.conn.models, wire.BucketModels), z.conn.objects
	deps.ObjectsAt, deps.ResultsAt = remote.at(wire.BucketObjects), remote.at(wire.BucketResults)
	if deps.Brokers, err = z.brokers(); err != nil {
		return nil, err
	}
	if !cfg.place().IsHub() {
		deps.Fetch = objects.Fetch
	}
	if hooks.Zone != nil {
		deps = hooks.Zone(deps)
	}
	if z.lock, err = LockDir(cfg.Zone.Dir); err != nil {
		return nil, err
	}
	if z.Daemon, err = zoned.New(cfg.Zone, deps); err != nil {
		return nil, err
	}
	remote.isRegion = z.Daemon.IsRegion
	remote.isJoined = func(site string) bool {
		_, joined := z.Daemon.Catalog.Resource(api.KindSite, "", site)
		return joined
	}
	register(z.reg, prometheus.Labels{"zone": cfg.Zone.Zone, "scheduler": cfg.Zone.Name}, func(m metrics) {
		z.collect(m)
		m.followUps(&deps.Async.Counters)
	})
	if err = z.listen(cfg.HTTP); err != nil {
		return nil, err
	}
	z.traces = newTraces(ctx, cfg.Zone.Name, log)
	at, tcp := z.ln.Addr().(*net.TCPAddr)
	var stored objectstore.Store = objects
	if hooks.Objects != nil {
		stored = hooks.Objects(objects)
	}
	resources := struct {
		*catalogcache.Index
		catalogcache.Deployer
	}{&z.Daemon.Catalog.Index, z.Daemon.Catalog.Deployer()}
	gw, err := gateway.New(cfg.Gateway, gateway.Deps{
		Zone: cfg.Zone.Zone, Invoker: z.Daemon.Sessions, Catalog: z.Daemon.Catalog, Admin: z.Daemon.Admin,
		Objects: stored, Results: z.conn.results, Log: log, Registry: z.reg,
		OperatorMetrics: tenantMetrics(z.Daemon.Sources.Statuses, z.Daemon.Catalog.EachRollout,
			cfg.Zone.Zone, z.Daemon.Stats),
		Linked: z.conn.linked(&cfg), CheckSpace: z.conn.checkSpace,
		Loopback: tcp && at.IP.IsLoopback(), Tracer: z.traces.tracer(), Access: resources, HubKey: z.Daemon.HubKey.Sealing,
		FindCall: z.Daemon.FindCall, Copying: z.Daemon.Catalog.Copying, Place: cfg.place(), Backlogs: z.Daemon.Backlogs,
		AdmitAsync: func(ctx context.Context, inv *api.Invocation) error {
			return deps.Async.Admit(ctx, z.Daemon.Catalog, inv)
		},
	})
	if err == nil {
		err = z.addCertificates(gw)
	}
	if err != nil {
		return nil, errors.Join(err, z.ln.Close())
	}
	management := manage.Register(gw, manage.Deps{
		Deployer: resources, Limiter: resources, Controller: resources, Schedules: resources, Sources: resources,
		Async: resources, RecordAction: resources.RecordAction, Vault: z.Daemon.Vault, DeadLetters: deps.Async.Letters,
		Report: z.report, Ledgers: remote.ledgers(),
	})
	deps.Async.Attempted = gw.AsyncAttempted
	z.Daemon.OnCanceled(gw.ExecutionCanceled)
	z.Daemon.HandleNested(lambda.Nested(gw))
	z.Daemon.HandleBatches(gw.Calls.RunBatch)
	z.handler = split(lambda.Handler(management), z.stateHandler(), gw.IsFunctionHost)
	z.limits.Grace = cfg.Zone.DrainTimeout
	z.Addr = z.ln.Addr().String()
	return z, nil
}

// addCertificates makes the listener use gateway.certificates for the host names of functions. The API keeps the
// certificate of http.tls, which the cluster's own clients trust.
func (z *Zone) addCertificates(gw *gateway.Gateway) error {
	certs, err := ops.LoadCertificates(z.cfg.Gateway.Certificates)
	if err == nil && z.limits.TLS != nil {
		certs.AddTo(z.limits.TLS, gw.IsFunctionHost)
	}
	return err
}

// deps connects to etcd and opens the queue of asynchronous calls.
func (z *Zone) deps(ctx context.Context) (zoned.Deps, error) {
	var err error
	if z.etcd, err = etcdClient(ctx, z.cfg.Etcd); err != nil {
		return zoned.Deps{}, err
	}
	elect := etcdreg.DefaultConfig()
	elect.Zone, elect.Candidate, elect.Log = z.cfg.Zone.Zone, z.cfg.Zone.Name, z.log
	elect.TTL, elect.Generation = z.cfg.Etcd.TTL, z.cfg.Etcd.Generation
	if z.cfg.place().Confined() { // z.Daemon exists before the election runs
		elect.NextGeneration = func(ctx context.Context) (uint64, error) { return z.Daemon.Admin.NextGeneration(ctx) }
	}
	if z.elector, err = etcdreg.New(z.etcd, elect); err != nil {
		return zoned.Deps{}, err
	}
	async := z.cfg.Async
	async.Zone = z.cfg.Zone.Zone
	var queue *asyncq.Queue
	if err := openWithRetry(ctx, z.log, "the queue of asynchronous calls", func(ctx context.Context) (err error) {
		queue, err = asyncq.Open(ctx, z.conn.js, z.conn.objects, async, z.log)
		return err
	}); err != nil {
		return zoned.Deps{}, err
	}
	load, err := z.metered()
	if err != nil {
		return zoned.Deps{}, err
	}
	return zoned.Deps{
		Bus: z.conn.messages(z.cfg.Near), Connected: z.conn.bus.Conn().IsConnected, Cuts: z.conn.bus.Cuts,
		Results: z.conn.results, Linked: z.conn.linked(&z.cfg), LinkLoad: load, HealthCheck: z.conn.health.Result,
		Elector: z.elector, Candidates: z.elector.Candidates, Lease: elect.TTL, Async: queue, Log: z.log,
		Credentials: z.cfg.Store.Credentials, Joined: z.cfg.Joined,
	}, nil
}

// statePaths are the paths of health checks and metrics.
var statePaths = []string{"/healthz", "/readyz", "/servingz", "/metrics"}

// split serves health and metrics by state, except at the host names of functions, and all else by api. It does not use
// http.ServeMux, which would redirect "a//b" to "a/b", and that may be another object.
func split(api, state http.Handler, isFunctionHost func(string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(statePaths, r.URL.Path) && !isFunctionHost(r.Host) {
			state.ServeHTTP(w, r)
			return
		}
		api.ServeHTTP(w, r)
	})
}

// Ready fails without a connection to NATS, because the scheduler then reaches neither nodes nor a leader.
// It waits for nodes only in an embedded cluster: other zones may have none, and still forward and queue calls.
func (z *Zone) Ready() error {
	if z.starting.Load() {
		return fmt.Errorf("%w: the cluster is starting, and not all nodes have registered", api.ErrUnavailable)
	}
	return errors.Join(z.conn.connected(), z.Daemon.Ready())
}

// Run serves until ctx ends, and then stops in these steps:
//  1. /readyz returns 503, for http.linger. A leader resigns if there is a standby.
//  2. The gateway closes and finishes its requests, for at most zone.drain_timeout.
//  3. A leader without a standby finishes its calls, for at most as long again.
func (z *Zone) Run(ctx context.Context) error {
	defer z.close()
	return z.conn.serve(ctx, z.log, z.run)
}

// lingering returns the handler. While the scheduler lingers, it closes each connection after the response. Otherwise a
// caller could send its next request just when the gateway closes. A drained zone does the same, since DNS and TCP load
// balancers move only callers that connect again.
func (z *Zone) lingering() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		movesCallers := z.Daemon.Drained() && r.Header.Get("Upgrade") == "" // a WebSocket needs its connection
		if z.leaving.Load() || movesCallers {
			w.Header().Set("Connection", "close")
		}
		z.handler.ServeHTTP(w, r)
	})
}

func (z *Zone) run(ctx context.Context) error {
	daemonCtx, stopDaemon := context.WithCancel(context.WithoutCancel(ctx))
	defer stopDaemon()
	gatewayCtx, closeGateway := context.WithCancel(context.WithoutCancel(ctx))
	defer closeGateway()
	served := make(chan error, 1)
	go func() {
		z.awaitStart(ctx)
		err := ops.Serve(gatewayCtx, z.ln, z.lingering(), z.limits)
		if errors.Is(err, context.DeadlineExceeded) { // streams may never end by themselves
			z.log.Warn("closing the requests that are still open after zone.drain_timeout", "err", err)
			err = nil
		}
		stopDaemon()
		served <- err
	}()
	go func() {
		select {
		case <-ctx.Done():
			z.leaving.Store(true)
			z.Daemon.HandOver(gatewayCtx)
			tasks.Sleep(gatewayCtx, z.cfg.HTTP.Linger)
		case <-gatewayCtx.Done():
		}
		closeGateway()
		z.awaitEmptyQueue(daemonCtx)
	}()
	err := z.Daemon.Run(daemonCtx)
	closeGateway()
	return errors.Join(err, <-served)
}

// awaitStart waits until the scheduler can serve calls, or for startGrace. A restarted scheduler usually learns its
// leader within 0.1 s. It would reject calls until then, and a caller without health checks would see them fail.
func (z *Zone) awaitStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, z.startGrace)
	defer cancel()
	for range tasks.Poll(ctx, 5*time.Millisecond) {
		if z.Daemon.Ready() == nil {
			return
		}
	}
}

// Released is closed during a shutdown, when requests are still open but no call here waits for a node any more.
func (z *Zone) Released() <-chan struct{} { return z.released }

// lastRequestsGrace is how long a closed gateway's last requests may still become calls.
const lastRequestsGrace = time.Second

func (z *Zone) awaitEmptyQueue(ctx context.Context) {
	z.Daemon.StopFetching()
	if !tasks.Sleep(ctx, lastRequestsGrace) {
		return
	}
	for range tasks.Poll(ctx, 50*time.Millisecond) {
		if load := z.Daemon.Stats().Load; load.Queued+load.Delayed == 0 {
			close(z.released)
			return
		}
	}
}

func (z *Zone) close() {
	z.traces.stop()
	if z.etcd != nil {
		z.release("close etcd client", z.etcd)
	}
	z.host.close()
}

// Node is the daemon of a worker machine.
type Node struct {
	host
	Daemon   *noded.Daemon
	runtimes []sandbox.Runtime
}

// NewNode connects a node. Run serves.
func NewNode(ctx context.Context, cfg NodeConfig, log *slog.Logger) (*Node, error) {
	n := &Node{host: newHost(log)}
	var err error
	defer func() {
		if err != nil {
			n.close()
		}
	}()
	if n.lock, err = LockDir(cfg.Node.Dir); err != nil {
		return nil, err
	}
	name := "node-" + cfg.Node.Zone + "-" + cfg.Node.Name
	if err = n.connect(ctx, leaveSilentServer(cfg.NATS, silenceTimeout), name, cfg.Store.at(cfg.Site)); err != nil {
		return nil, err
	}
	n.conn.health = health.New(cfg.Node.Dir, cfg.HTTP.TLS, ops.TLSFiles(cfg.NATS.TLS))
	n.watchCredentials(cfg.NATS, cfg.Store)
	n.conn.health.Ephemeral = cfg.Ephemeral
	n.conn.health.ProbeDisk = !cfg.NoDiskProbe && !cfg.Attach.Enabled()
	deps := noded.Deps{
		Bus: n.conn.messages(cfg.Near), Store: n.conn.objects, Results: n.conn.results, Log: log,
		HealthCheck: n.conn.health.Result, Output: os.Stderr,
	}
	if store := cfg.Store.Certificates; store != nil {
		deps.Certificates = store.reply
	}
	deps.Host, _, _ = net.SplitHostPort(n.conn.bus.Conn().LocalAddr()) // empty for a server in this process
	if cfg.Attach.Enabled() {
		keepAlive, _ := cfg.Node.Node.ExplicitKeepAlive()
		deps.Server, err = attached.New(cfg.Attach, keepAlive, log.With("node", cfg.Node.Name))
	} else {
		cfg.Node.Node.Cores = cmp.Or(cfg.Node.Node.Cores, min(process.Cores(), float64(cfg.Node.Node.Slots)))
		cfg.Node.Node.Class = cmp.Or(cfg.Node.Node.Class, derivedClass(cfg.Node.Node.Accelerator))
		cfg.Node.Node.GVisor = cfg.GVisor != ""
		cfg.Node.Node.Restrictions = cfg.restrictions()
		err = n.startRuntimes(&cfg, &deps)
	}
	if err != nil {
		return nil, err
	}
	if cfg.Hook != nil {
		deps = cfg.Hook(deps)
	}
	if n.Daemon, err = noded.New(cfg.Node, deps); err != nil {
		return nil, err
	}
	n.reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rubato_node_busy_seconds_total", Help: "Time weighted by the share of slots or memory that calls take.",
	}, func() float64 { return n.Daemon.Busy().Seconds() }))
	n.reg.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rubato_node_output_dropped_lines_total", Help: "Lines of functions that log_output did not write.",
	}, func() float64 { return float64(n.Daemon.DroppedOutput()) }))
	if cfg.HTTP.Listen != "" {
		if err = n.listen(cfg.HTTP); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// derivedClass returns this machine's hardware class, or "" if it is unknown.
func derivedClass(accelerator string) string {
	cpuinfo, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return ""
	}
	return hwclass.Derive(string(cpuinfo), accelerator, process.Cores())
}

// acceleratorRemarks says what keeps CUDA from starting on a node. It is only advice, since functions may not use CUDA.
func (c *NodeConfig) acceleratorRemarks(isolation string, root fs.FS) (out []wire.Remark) {
	if c.Node.Node.Accelerator == "" {
		return nil
	}
	advise := func(problem, fix string) { out = append(out, wire.Remark{Advice: true, Problem: problem, Fix: fix}) }
	if strings.HasPrefix(isolation, api.IsolationLandlock) {
		advise("Landlock denies a write to /proc that CUDA needs with NVIDIA's drivers from 570 on",
			`Let the node create namespaces, or give its pool another profile. See "GPUs" in docs/guides/nodes.md.`)
	}
	_, driverErr := fs.Stat(root, "proc/driver/nvidia")
	_, deviceErr := fs.Stat(root, "dev/nvidia-uvm")
	if driverErr == nil && deviceErr != nil {
		advise("started without /dev/nvidia-uvm, which CUDA needs and functions cannot create",
			`Run "nvidia-modprobe -u -c=0" as root before the node starts. See "GPUs" in docs/guides/nodes.md.`)
	}
	return out
}

// startRuntimes sets up the runtimes of a node that runs functions, and adds them to deps.
func (n *Node) startRuntimes(cfg *NodeConfig, deps *noded.Deps) error {
	pc := cfg.process(n.log)
	pc.Env = []string{"RUBATO_CURRENT_ZONE=" + cfg.Node.Zone, "RUBATO_CURRENT_SITE=" + cmp.Or(cfg.Site, api.HubName)}
	if cfg.Dev {
		pc.Env = append(pc.Env, "RUBATO_DEV=1")
	}
	p, err := process.New(pc)
	if err != nil {
		return err
	}
	n.runtimes = append(n.runtimes, p)
	n.conn.health.Static = append(health.SandboxRemarks(p), cfg.acceleratorRemarks(p.Isolation(), os.DirFS("/"))...)
	if why := p.BelowFloor(); why != nil {
		cfg.Node.Node.Restrictions.BelowFloor = true
		remark := health.FloorRemark(why)
		n.conn.health.Static = append(n.conn.health.Static, remark)
		n.log.Error("this node "+remark.Problem, "fix", remark.Fix)
	} else if !cfg.NoPrestart {
		p.Prestart("python3") // takes little memory, and the first call of many functions needs it
	}
	deps.Runtimes = map[api.Runtime]sandbox.Runtime{api.RuntimeProcess: p}
	deps.Deny, deps.S3Stores = p.DenyModelServers, cfg.S3Stores
	if !cfg.Wasm {
		return nil
	}
	wc := wasm.DefaultConfig()
	wc.Dir, wc.Log = filepath.Join(cfg.Node.Dir, "wasm"), n.log
	wc.CompileWorkers, wc.MaxKept = cfg.CompileWorkers, cmp.Or(cfg.Node.Node.Artifacts, wc.MaxKept)
	wc.Env = pc.Env
	w, err := wasm.New(wc)
	if err != nil {
		return err
	}
	n.runtimes, deps.Runtimes[api.RuntimeWasm] = append(n.runtimes, w), w
	return nil
}

// Run serves until ctx ends, and then finishes the running calls.
func (n *Node) Run(ctx context.Context) error {
	defer n.close()
	return n.serve(ctx, n.Ready, n.Daemon.Run)
}

// Ready fails without a connection to NATS, because the node then gets no calls and cannot send results.
func (n *Node) Ready() error { return errors.Join(n.conn.connected(), n.Daemon.Ready()) }

func (n *Node) close() {
	for _, rt := range n.runtimes {
		n.release("close runtime", rt)
	}
	n.host.close()
}

// Global is a coordinator.
type Global struct {
	host
	Daemon *globald.Daemon
}

// NewGlobal connects a coordinator and opens its raft log. Run serves. If raftLn is not nil, it replaces raft.bind.
func NewGlobal(ctx context.Context, cfg GlobalConfig, log *slog.Logger, raftLn net.Listener) (*Global, error) {
	g := &Global{host: newHost(log)}
	var err error
	defer func() {
		if err != nil {
			g.close()
		}
	}()
	if err = g.connect(ctx, leaveSilentServer(cfg.NATS, silenceTimeout), "global-"+cfg.Raft.ID, cfg.Store); err != nil {
		return nil, err
	}
	g.conn.health = health.New(cfg.Raft.Dir, cfg.HTTP.TLS, cfg.Raft.TLS, ops.TLSFiles(cfg.NATS.TLS))
	g.watchCredentials(cfg.NATS, cfg.Store)
	dc := cfg.daemon()
	if cfg.Raft.TLS.Enabled() {
		if dc.Raft.TLS, err = cfg.Raft.TLS.Server(); err != nil {
			return nil, err
		}
		dc.Raft.TLS.RootCAs = dc.Raft.TLS.ClientCAs // coordinators are also clients of each other
	}
	deps := globald.Deps{
		Bus: g.conn.bus, Models: g.conn.models, Artifacts: g.conn.objects, Log: log, Raft: raftlog.Deps{Listener: raftLn},
		Connected: func() bool { return g.conn.connected() == nil }, HealthCheck: g.conn.health.Result,
	}
	if g.Daemon, err = globald.New(dc, deps); err != nil {
		return nil, err
	}
	register(g.reg, prometheus.Labels{"replica": g.Daemon.ID()}, g.collect)
	if cfg.HTTP.Listen != "" {
		if err = g.listen(cfg.HTTP); err != nil {
			return nil, err
		}
	}
	return g, nil
}

// Run serves until ctx ends.
func (g *Global) Run(ctx context.Context) error {
	defer g.close()
	return g.serve(ctx, g.Daemon.Ready, g.Daemon.Run)
}
