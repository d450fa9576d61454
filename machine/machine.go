// Package machine runs in one process what one machine of a cluster needs: a NATS server, etcd and a coordinator on the
// machines named as servers, and a scheduler and a node as its roles say. The daemons are those of package cluster.
// Package machine/setup makes the files of the machines.
package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/cluster/servers"
	"github.com/rubato-faas/rubato/internal/daemon"
	"github.com/rubato-faas/rubato/internal/tasks"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// Program is the command `rubato site`.
func Program() daemon.Spec[Config] {
	return daemon.Spec[Config]{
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

// part is a daemon of this machine.
type part struct {
	name string
	// start connects the daemon. run serves until its context ends.
	start func(context.Context) (run func(context.Context) error, err error)
}

// Run runs all parts of this machine until ctx ends.
func Run(ctx context.Context, cfg Config, log *slog.Logger) (err error) {
	lock, err := cluster.LockDir(cfg.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	var broken <-chan struct{}
	if cfg.Serves() {
		sc := servers.Config{
			Dir: filepath.Join(cfg.Dir, "servers"), Listen: cfg.Listen, Name: cfg.Name, Peers: cfg.Servers,
			Ports: cfg.Ports.Ports, TLS: cfg.TLS(), Accounts: cfg.file(FileAccounts), Domain: cfg.Site,
		}
		if cfg.Site != "" {
			sc.Hub = servers.Hub{Addresses: cfg.Hub, Credentials: cfg.file(FileHub)}
		} else if cfg.Ports.Leaf != 0 {
			sc.Domain = api.HubName
		}
		s, err := servers.Start(ctx, sc, log)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		defer s.Stop()
		broken = s.Broken()
		defer func() { err = errors.Join(s.Err(), err) }()
		for _, c := range []*natsbus.Config{&cfg.Coordinator.NATS, &cfg.Scheduler.NATS, &cfg.Node.NATS} {
			c.InProcess, c.URLs, c.TLS = s.NATS, nil, natsbus.TLSFiles{} // nothing leaves the process
		}
	}
	return runParts(ctx, broken, cfg.parts(log), log)
}

// parts returns the daemons in the order of their start. They stop in the opposite order: the scheduler before the
// node, which still has to finish its calls.
func (c *Config) parts(log *slog.Logger) []part {
	var out []part
	if c.Coordinates() {
		out = append(out, part{"coordinator", func(ctx context.Context) (func(context.Context) error, error) {
			g, err := cluster.NewGlobal(ctx, c.Coordinator, log, nil, cluster.Hooks{})
			return g.Run, err
		}})
	} else if c.Serves() && c.Runs(RoleScheduler) {
		out = append(out, part{"buckets", func(ctx context.Context) (func(context.Context) error, error) {
			return func(ctx context.Context) error {
				<-ctx.Done()
				return nil
			}, cluster.MakeBuckets(ctx, c.Scheduler, log)
		}})
	}
	if c.Runs(RoleNode) {
		out = append(out, nodePart("node", c.Node, log))
	}
	if len(c.Attach) > 0 {
		out = append(out, c.attachedPart(log))
	}
	if c.Runs(RoleScheduler) {
		out = append(out, part{"scheduler", func(ctx context.Context) (func(context.Context) error, error) {
			z, err := cluster.NewZone(ctx, c.Scheduler, log, cluster.Hooks{})
			if err != nil {
				return nil, err
			}
			log.Info("gateway is listening", "zone", c.Zone, "url", "https://"+at(c.Address, c.Ports.Gateway))
			return z.Run, nil
		}})
	}
	return out
}

func nodePart(name string, cfg cluster.NodeConfig, log *slog.Logger) part {
	return part{name, func(ctx context.Context) (func(context.Context) error, error) {
		n, err := cluster.NewNode(ctx, cfg, log)
		return n.Run, err
	}}
}

// runParts starts the parts one after another, because a node needs what a coordinator creates. It stops them in the
// opposite order when ctx ends, broken is closed, or a part cannot start.
func runParts(ctx context.Context, broken <-chan struct{}, parts []part, log *slog.Logger) (err error) {
	ctx, cancel := tasks.CancelOn(ctx, broken)
	defer cancel()
	for _, p := range parts {
		own, stop := context.WithCancel(context.WithoutCancel(ctx))
		started, done := make(chan struct{}), make(chan error, 1)
		go func() {
			done <- runPart(own, p, log, sync.OnceFunc(func() { close(started) }))
			cancel() // it was stopped, or cannot start
		}()
		defer func() {
			stop()
			err = errors.Join(err, <-done)
		}()
		select {
		case <-started:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
	}
	<-ctx.Done()
	return nil
}

// pause is the time before a part starts again.
const pause = 2 * time.Second

// runPart runs a part until ctx ends. After an error it starts the part again, because the cause may be on another
// machine. It gives up if the part never ran and the cause is on this machine.
func runPart(ctx context.Context, p part, log *slog.Logger, started func()) error {
	ran := false
	for {
		run, err := p.start(ctx)
		if err == nil {
			ran = true
			started()
			err = run(ctx)
		}
		if ctx.Err() != nil {
			if err != nil && ran {
				log.Warn("stopped with an error", "part", p.name, "err", err)
			}
			return nil
		}
		if err != nil && !ran && ours(err) {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		log.Warn("starting again", "part", p.name, "in", pause, "err", err)
		tasks.Sleep(ctx, pause)
	}
}

// ours reports whether only somebody at this machine can remove the cause of an error.
func ours(err error) bool {
	for _, e := range []error{api.ErrInvalid, syscall.EADDRINUSE, syscall.EADDRNOTAVAIL, fs.ErrPermission} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}
