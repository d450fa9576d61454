package daemons

import (
	"context"
	"log/slog"

	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
)

// UnlessStopped returns the error of a start, or nil if ctx is done: a shutdown on request is no failure, whichever
// step it interrupts.
func UnlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// ZoneProgram is the command line of a scheduler.
func ZoneProgram() cmdline.Spec[ZoneConfig] {
	return cmdline.Spec[ZoneConfig]{
		Name: "rubato-zone", Prefix: "RUBATO_ZONE_", Short: "Run a zone scheduler and its gateway",
		Long: `Run a scheduler, which accepts calls over HTTP and decides where and when they
run. Run two or three per zone: one is the leader, and the others are standbys.
Requires NATS with JetStream, etcd and, for deployments, the coordinators.`,
		Default: DefaultZoneConfig(),
		Log:     func(c *ZoneConfig) (string, string) { return c.Log.Level, c.Log.Format },
		Run: func(ctx context.Context, cfg ZoneConfig, log *slog.Logger) error {
			z, err := NewZone(ctx, cfg, log, Hooks{})
			if err != nil {
				return UnlessStopped(ctx, err)
			}
			log.Info("gateway is listening", "zone", cfg.Zone.Zone, "address", z.Addr)
			return z.Run(ctx)
		},
	}
}

// NodeProgram is the command line of a node.
func NodeProgram() cmdline.Spec[NodeConfig] {
	return cmdline.Spec[NodeConfig]{
		Name: "rubato-node", Prefix: "RUBATO_NODE_", Short: "Run a node, which executes functions for a zone",
		Long: `Run a node, which executes the calls that the scheduler assigns to it and caches
sandboxes, artifacts and input objects. Run one per machine. Requires NATS with
JetStream.`,
		Default: DefaultNodeConfig(),
		Log:     func(c *NodeConfig) (string, string) { return c.Log.Level, c.Log.Format },
		Run: func(ctx context.Context, cfg NodeConfig, log *slog.Logger) error {
			if !cfg.Attach.Enabled() {
				defer AcquireCgroup(ctx, log)()
			}
			n, err := NewNode(ctx, cfg, log)
			if err != nil {
				return UnlessStopped(ctx, err)
			}
			return n.Run(ctx)
		},
	}
}

// GlobalProgram is the command line of a coordinator.
func GlobalProgram() cmdline.Spec[GlobalConfig] {
	return cmdline.Spec[GlobalConfig]{
		Name: "rubato-global", Prefix: "RUBATO_GLOBAL_", Short: "Run a coordinator",
		Long: `Run a coordinator. Coordinators store the function catalog, merge the zones'
models into a shared model, and plan how many calls each zone may forward. Calls
do not pass through them. Run three or five. Requires NATS with JetStream.`,
		Default: DefaultGlobalConfig(),
		Log:     func(c *GlobalConfig) (string, string) { return c.Log.Level, c.Log.Format },
		Run: func(ctx context.Context, cfg GlobalConfig, log *slog.Logger) error {
			g, err := NewGlobal(ctx, cfg, log, nil)
			if err != nil {
				return UnlessStopped(ctx, err)
			}
			return g.Run(ctx)
		},
	}
}
