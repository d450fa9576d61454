package daemons

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/messaging/nearbus"
)

// ZoneSpec describes a zone of an embedded cluster.
type ZoneSpec struct {
	Name   string
	Tier   string
	Region string
}

// Options describe an embedded cluster.
type Options struct {
	Dir   string
	Zones []ZoneSpec
	// Nodes and Schedulers are for each zone. Coordinators is 1, 3 or 5.
	Nodes, Schedulers, Coordinators int
	// Attach are model servers. Each gets one more node in the first zone.
	Attach []Attachment
	// Site makes this the part of a cluster at a site: it has no coordinators, and connects to the hub. Leaves is the
	// port at which a hub accepts sites; 0: none.
	Site   string
	Hub    servers.Hub
	Leaves int
	// Links are the accounts of joined sites: all at the hub, and its own at such a site.
	Links []string
	// Node, Zone and Global are the configurations of the daemons. Up sets names, directories and addresses.
	Node   NodeConfig
	Zone   ZoneConfig
	Global GlobalConfig
	// AdjustZone and AdjustNode, unless nil, change the configuration of one scheduler, or of a zone's i-th node.
	AdjustZone func(cfg *ZoneConfig)
	AdjustNode func(i int, cfg *NodeConfig)
	// Listen is the address of the first gateway. The others get free ports. If it is empty, all get free ports.
	Listen string
	Log    *slog.Logger
	Hooks  Hooks
}

// DefaultOptions are those of `rubato up`: an edge zone and a core zone in two regions. All daemons share one
// process, and one machine with the functions. While WASM modules are compiled, a message can take a second. So the
// timeouts are longer than between machines. Otherwise leaders would be replaced only because they wait for CPU
// time.
func DefaultOptions(dir string, log *slog.Logger) Options {
	o := Options{
		Dir: dir, Zones: []ZoneSpec{{"edge", "edge", "city"}, {"core", "core", "valley"}},
		Nodes: 4, Schedulers: 2, Coordinators: 3,
		Node: DefaultNodeConfig(), Zone: DefaultZoneConfig(), Global: DefaultGlobalConfig(), Log: log,
	}
	o.Zone.Etcd.TTL = 10 * time.Second
	o.Zone.Zone.Sched.NodeTimeout = 15 * time.Second
	o.Global.MergeInterval = 2 * time.Second // short, because there are few zones
	o.Node.CompileWorkers = 1
	o.Node.MinIsolation = api.IsolationProcess // its user owns the machine, which may be any container
	o.Node.Node.Node.Express = true
	o.Node.Node.Node.ByUse = true // all its daemons understand it
	// Payloads stay in memory until they are stored. The default of 1 GiB is for a gateway that has the machine to
	// itself.
	o.Zone.Gateway.MaxBodyBytes = 256 << 20
	return o
}

// Cluster is a whole cluster in one process.
type Cluster struct {
	Servers *servers.Servers
	Globals []*Global
	Zones   []*Zone // schedulers, ordered by zone
	Nodes   []*Node

	log     *slog.Logger
	lock    io.Closer // on the directory
	parts   []*part
	stopped bool
}

// part is a running daemon.
type part struct {
	name string
	stop context.CancelFunc
	done chan struct{}
	err  error
}

// Up starts a cluster. It returns when every zone has a leader that knows all its nodes, and the models of
// attached servers can be called. A server that is down is no error. Until then, /readyz of its gateways fails.
func Up(ctx context.Context, o Options) (_ *Cluster, err error) {
	if o.Attach, err = NameAttachments(o.Attach, "localhost"); err != nil {
		return nil, err
	}
	lock, err := LockDir(o.Dir)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(o.ensureSecretsKey(), o.ensureHubKey()); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	c := &Cluster{log: o.Log, lock: lock}
	if c.Servers, err = servers.Start(ctx, o.servers(), o.Log); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	starting, stop := tasks.CancelOn(ctx, c.Broken()) // when a server fails, do not wait for timeouts
	defer stop()
	if err = c.start(starting, o); err == nil {
		err = c.ready(starting, o)
	}
	if err == nil {
		c.awaitModels(starting, o)
		for _, z := range c.Zones {
			z.starting.Store(false)
		}
		return c, nil
	}
	down := c.Down()
	if f := c.Err(); f != nil { // the cause of all other errors
		return nil, f
	}
	return nil, errors.Join(err, down)
}

func (o *Options) servers() servers.Config {
	cfg := servers.Loopback(o.Dir)
	cfg.Domain, cfg.Hub, cfg.Ports.Leaf = o.Site, o.Hub, o.Leaves
	cfg.Links = o.Links
	if o.Leaves != 0 {
		cfg.Domain = api.HubName
	}
	return cfg
}

// Broken is closed when an embedded server has a fatal error. Err then has the reason, and the caller should call Down.
func (c *Cluster) Broken() <-chan struct{} { return c.Servers.Broken() }

// Err returns the fatal error of an embedded server, or nil.
func (c *Cluster) Err() error { return c.Servers.Err() }

func (c *Cluster) start(ctx context.Context, o Options) error {
	o.Global.Store.Disks, o.Zone.Store.Disks, o.Node.Store.Disks = c.Servers.Disks, c.Servers.Disks, c.Servers.Disks
	o.Zone.Store.Inspect = c.Servers.Inspect
	if err := c.startGlobals(ctx, o); err != nil {
		return err
	}
	hub := new(nearbus.Hub)
	listen := o.Listen
	for zi, z := range o.Zones {
		for i := range o.Schedulers {
			cfg := o.Zone
			cfg.Site = o.Site
			cfg.NATS.InProcess, cfg.Near, cfg.Etcd.Endpoints = c.Servers.NATS, hub, []string{c.Servers.EtcdURL}
			cfg.Servers = hostPorts([]string{c.Servers.NATSURL}, natsPort)
			cfg.Zone.Zone, cfg.Zone.Tier, cfg.Zone.Region = z.Name, z.Tier, z.Region
			cfg.Zone.Name = fmt.Sprintf("%s-s%d", z.Name, i+1)
			cfg.Zone.Dir = filepath.Join(o.Dir, "zones", cfg.Zone.Name)
			if cfg.HTTP.Listen = "127.0.0.1:0"; listen != "" {
				cfg.HTTP.Listen, listen = listen, ""
			}
			if o.AdjustZone != nil {
				o.AdjustZone(&cfg)
			}
			s, err := NewZone(ctx, cfg, o.Log, o.Hooks)
			if err != nil {
				return err
			}
			s.starting.Store(true)
			c.Zones = append(c.Zones, s)
			c.run("zone "+cfg.Zone.Name, s.Run)
			if i == 0 && o.Schedulers > 1 {
				s.awaitLeadership(ctx)
			}
		}
		base := o.Node
		base.NoDiskProbe = true
		base.Site, base.Node.Zone = o.Site, z.Name
		base.NATS.InProcess, base.Near, base.HTTP.Listen = c.Servers.NATS, hub, ""
		for _, cfg := range o.nodes(base, zi == 0) {
			n, err := NewNode(ctx, cfg, o.Log)
			if err != nil {
				return fmt.Errorf("node %s: %w", cfg.Node.Name, err)
			}
			c.Nodes = append(c.Nodes, n)
			c.run("node "+cfg.Node.Name, n.Run)
		}
	}
	if len(o.Links) > 0 {
		return c.startRelay(&o)
	}
	return nil
}

// nodes returns the configurations of the nodes of base's zone.
func (o *Options) nodes(base NodeConfig, attach bool) (nodes []NodeConfig) {
	for i := range o.Nodes {
		cfg := base
		cfg.Node.Name = fmt.Sprintf("%s-n%d", base.Node.Zone, i+1)
		cfg.Node.Dir = filepath.Join(o.Dir, "nodes", cfg.Node.Name)
		if o.AdjustNode != nil {
			o.AdjustNode(i, &cfg)
		}
		nodes = append(nodes, cfg)
	}
	if attach {
		for _, a := range o.Attach {
			nodes = append(nodes, a.Node(base, o.Dir))
		}
	}
	return nodes
}

func (c *Cluster) startGlobals(ctx context.Context, o Options) error {
	peers, lns := map[string]string{}, []net.Listener{}
	defer func() {
		for _, ln := range lns[len(c.Globals):] { // of coordinators that did not start
			_ = ln.Close()
		}
	}()
	for i := range o.Coordinators {
		// After a restart, the coordinators need their old addresses, because the raft log has them.
		ln, addr, err := raftListener(filepath.Join(o.Dir, "global", fmt.Sprintf("g%d", i+1)))
		if err != nil {
			return err
		}
		lns = append(lns, ln)
		peers[fmt.Sprintf("g%d", i+1)] = addr
	}
	for i, ln := range lns {
		cfg := o.Global
		cfg.NATS.InProcess, cfg.HTTP.Listen = c.Servers.NATS, ""
		cfg.Raft.ID, cfg.Raft.Peers = fmt.Sprintf("g%d", i+1), peers
		cfg.Raft.Bind, cfg.Raft.Dir = ln.Addr().String(), filepath.Join(o.Dir, "global", cfg.Raft.ID)
		g, err := NewGlobal(ctx, cfg, o.Log, ln)
		if err != nil {
			return err
		}
		c.Globals = append(c.Globals, g)
		c.run("global "+cfg.Raft.ID, g.Run)
	}
	return nil
}

func (c *Cluster) run(name string, run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	p := &part{name: name, stop: stop, done: make(chan struct{})}
	c.parts = append(c.parts, p)
	go func() {
		defer close(p.done)
		if p.err = run(ctx); p.err != nil {
			c.log.Error("daemon exited", "daemon", name, "err", p.err)
		}
	}()
}

// Down stops all daemons: first the schedulers, so that the nodes can still finish accepted calls.
func (c *Cluster) Down() error {
	if c.stopped {
		return nil
	}
	c.stopped = true
	for _, g := range c.Globals {
		g.Daemon.ExpectFullStop()
	}
	var errs []error
	for _, kind := range []string{"zone", "node", "relay", "global"} {
		var group []*part
		for _, p := range c.parts {
			if strings.HasPrefix(p.name, kind) {
				group = append(group, p)
				p.stop()
			}
		}
		for _, p := range group {
			<-p.done
			if p.err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", p.name, p.err))
			}
		}
	}
	c.Servers.Stop()
	return errors.Join(append(errs, c.lock.Close())...)
}

// GatewayURLs returns the base URLs of all gateways, ordered by zone.
func (c *Cluster) GatewayURLs() []string {
	var out []string
	for _, z := range c.Zones {
		out = append(out, "http://"+z.Addr)
	}
	return out
}

// GatewayURL returns the base URL of a zone's first gateway.
func (c *Cluster) GatewayURL(zone string) string {
	for _, z := range c.Zones {
		if z.Daemon.Zone() == zone {
			return "http://" + z.Addr
		}
	}
	return ""
}

// Leader returns the scheduler that leads a zone, or nil if there is none.
func (c *Cluster) Leader(zone string) *Zone {
	for _, z := range c.Zones {
		if _, _, mine := z.Daemon.Leader(); mine && z.Daemon.Zone() == zone {
			return z
		}
	}
	return nil
}

// raftListener listens on the address that a coordinator had before, because the raft log of the others has it. A new
// coordinator takes a free port and stores the address in dir.
func raftListener(dir string) (net.Listener, string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, "", fmt.Errorf("cluster raft dir: %w", err)
	}
	file := filepath.Join(dir, "address")
	b, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, "", fmt.Errorf("cluster raft address: %w", err)
	}
	addr := strings.TrimSpace(string(b))
	var ln net.Listener
	if addr == "" {
		ln, err = freeport.Listen()
	} else {
		ln, err = net.Listen("tcp", addr)
	}
	if err != nil {
		return nil, "", fmt.Errorf("cluster raft listen (on the address in %s): %w", file, err)
	}
	addr = ln.Addr().String()
	if err := os.WriteFile(file, []byte(addr+"\n"), 0o600); err != nil {
		return nil, "", errors.Join(fmt.Errorf("cluster raft address: %w", err), ln.Close())
	}
	return ln, addr, nil
}
