// Package allinone runs all daemons of one machine in one process: a NATS server, etcd and a coordinator on the
// machines named as servers, and a scheduler and a node according to its roles. The daemons are those of package
// daemons. Package setup generates the machines' files.
package allinone

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// Program is the command `rubato site`.
func Program() cmdline.Spec[Config] {
	return cmdline.Spec[Config]{
		Name: "rubato-site", Prefix: "RUBATO_SITE_", Short: "Run all of this machine's daemons in one process",
		Long: `Run this machine's daemons in one process: NATS, etcd and a coordinator if the machine is one of the
servers, a scheduler and a node according to its roles, and a node for each model server in the setting attach. Three
such machines tolerate the loss of one. An edge site has dedicated NATS and etcd servers and no coordinator.
"rubato init" generates the configuration and certificates.

--print-config prints all settings. Each setting is also a flag.`,
		Default: DefaultConfig(),
		Log:     func(c *Config) (string, string) { return c.Log.Level, c.Log.Format },
		Run:     Run,
	}
}

// Run runs all parts of this machine until ctx ends.
func Run(ctx context.Context, cfg Config, log *slog.Logger) (err error) {
	lock, err := daemons.LockDir(cfg.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if cfg.Runs(RoleNode) {
		defer daemons.AcquireCgroup(ctx, log)()
	}
	if cfg.place().Confined() {
		if err := cfg.acceptRenewals(); err != nil { // a full disk must not keep the site from starting
			log.Warn("using the installed certificates, which cannot be renewed over the link until a restart", "err", err)
		}
	}
	cfg.watchSiteFiles()
	state := &health{stopping: ctx.Done()}
	if cfg.Ports.Health != 0 {
		stop, err := state.serve(at(cfg.Listen, cfg.Ports.Health), log)
		if err != nil {
			return err
		}
		defer stop()
	}
	var broken <-chan struct{}
	var disks servers.Disks
	fleet := &fleet{cfg: &cfg, log: log}
	cfg.Scheduler.Store.Inspect = servers.Config{Peers: cfg.Servers, Ports: cfg.Ports.Ports, TLS: cfg.TLS()}.Inspect
	if cfg.Serves() {
		sc := servers.Config{
			Dir: filepath.Join(cfg.Dir, "servers"), Listen: cfg.Listen, Name: cfg.Name, Peers: cfg.Servers,
			Ports: cfg.Ports.Ports, TLS: cfg.TLS(), Accounts: cfg.file(FileAccounts), Domain: cfg.Site,
			OnDamage: cfg.OnDamage, Waiting: func(reason string) { state.waiting.Store(&reason) },
		}
		if user := cfg.daemonUser(); user != nil {
			sc.Account = cmp.Or(user.IssuerAccount, user.Issuer)
		}
		if cfg.Site != "" {
			sc.Hub = cfg.hub()
			sc.Hub.Forwarding = func() bool {
				z := fleet.zone.Load()
				return z != nil && z.Daemon.Forwarding(ctx)
			}
		} else if cfg.Ports.Leaf != 0 {
			sc.Domain = api.HubName
		}
		var s *servers.Servers
		if s, err = servers.Start(ctx, sc, log); err != nil {
			return daemons.UnlessStopped(ctx, err)
		}
		defer s.Stop()
		fleet.servers = s
		if broken = s.Broken(); len(cfg.Servers) == 1 {
			disks = s.Disks
		}
		if len(cfg.Servers) == 1 && !cfg.place().Trusted() { // so it needs no address, clock or valid certificate
			cfg.Scheduler.Etcd.InProcess = s.EtcdClient
			cfg.Scheduler.Store.Inspect = s.Inspect
		}
		defer func() { err = errors.Join(s.Err(), err) }()
		for _, c := range []*natsbus.Config{&cfg.Coordinator.NATS, &cfg.Scheduler.NATS, &cfg.Node.NATS} {
			c.InProcess, c.URLs, c.TLS = s.NATS, nil, natsbus.TLSFiles{} // nothing leaves the process
		}
	}
	if disks == nil && cfg.Runs(RoleScheduler) {
		var stop func()
		if disks, stop, err = servers.PollDisks(cfg.Servers, cfg.Ports.Ports, cfg.TLS()); err != nil {
			return err
		}
		defer stop()
	}
	for _, store := range []*daemons.StoreConfig{&cfg.Coordinator.Store, &cfg.Scheduler.Store, &cfg.Node.Store} {
		store.Disks, store.Credentials = disks, fleet.credentials
	}
	if !cfg.Express { // also in a file from --print-config, which has the derived setting
		cfg.Node.Node.Node.Express = false
	}
	defer tasks.Background(context.WithoutCancel(ctx), fleet.run)() // the parts need the link while they drain
	parts := cfg.parts(log, fleet)
	state.parts.Store(&parts)
	drain := max(cfg.Scheduler.Zone.DrainTimeout, cfg.Node.Node.DrainTimeout)
	drain += max(cfg.Node.Node.HandOver-cfg.freeHandOver(), 0)
	return runParts(ctx, broken, parts, cfg.Scheduler.HTTP.Linger+drain+stopMargin, log)
}

// stopMargin is the time that a shutdown may take beyond http.linger and the longest drain timeout. It covers a
// leader's handover, and web servers that ignore SIGTERM.
const stopMargin = 15 * time.Second

// freeHandOver is the part of stopMargin in which the node hands over. A pool's machine has no leader that needs it.
func (c *Config) freeHandOver() time.Duration {
	if c.Node.Ephemeral && !c.Runs(RoleScheduler) {
		return 10 * time.Second
	}
	return 0
}

// parts returns the daemons in the order of their start. They stop in the opposite order: the scheduler before the
// node, which still has to run its queued calls.
func (c *Config) parts(log *slog.Logger, fleet *fleet) []*part {
	var out []*part
	if c.Coordinates() {
		out = append(out, &part{name: "coordinator", start: func(ctx context.Context) (*instance, error) {
			g, err := daemons.NewGlobal(ctx, c.Coordinator, log, nil)
			if err != nil {
				return nil, err
			}
			fleet.coordinator.Store(g)
			return &instance{run: g.Run, ready: g.Daemon.Ready, metrics: g.Metrics()}, nil
		}})
	} else if c.Serves() && c.Runs(RoleScheduler) {
		out = append(out, &part{name: "buckets", start: func(ctx context.Context) (*instance, error) {
			return &instance{run: func(ctx context.Context) error {
				<-ctx.Done()
				return nil
			}}, daemons.MakeBuckets(ctx, c.Scheduler, log)
		}})
	}
	if c.Runs(RoleNode) {
		out = append(out, nodePart("node", c.Node, log))
	}
	if len(c.Attach) > 0 {
		out = append(out, c.attachedPart(log))
	}
	if c.Runs(RoleScheduler) {
		out = append(out, &part{name: "scheduler", takesCalls: true, start: func(ctx context.Context) (*instance, error) {
			z, err := daemons.NewZone(ctx, c.Scheduler, log, daemons.Hooks{})
			if err != nil {
				return nil, err
			}
			fleet.zone.Store(z)
			log.Info("gateway is listening", "zone", c.Zone, "url", "https://"+at(c.Address, c.Ports.Gateway))
			return &instance{run: z.Run, ready: z.Ready, metrics: z.Metrics(), released: z.Released()}, nil
		}})
	}
	return out
}

func nodePart(name string, cfg daemons.NodeConfig, log *slog.Logger) *part {
	return &part{name: name, takesCalls: true, start: func(ctx context.Context) (*instance, error) {
		n, err := daemons.NewNode(ctx, cfg, log)
		if err != nil {
			return nil, err
		}
		return &instance{run: n.Run, ready: n.Ready, metrics: n.Metrics()}, nil
	}}
}
