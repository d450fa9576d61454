package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons"
)

// stretched returns a timeout that is as much longer than its default as the heartbeats' interval is.
func (o *SwarmOptions) stretched(timeout time.Duration) time.Duration {
	return timeout * max(o.Heartbeat/DefaultSwarmOptions().Heartbeat, 1)
}

// daemonFlags returns the settings of a region's daemons. With default phases, merges have their default intervals.
func (o *SwarmOptions) daemonFlags() map[string][]string {
	if !o.Siblings {
		return nil
	}
	defaults := daemons.DefaultZoneConfig()
	return map[string][]string{"global": {"--merge_every=" + (2 * o.PhaseDuration).String()}, "zone": {
		"--zone.region=swarm", "--zone.scheduler.home_zones=true", "--zone.model_every=" + (3 * o.PhaseDuration).String(),
		"--zone.scheduler.node_timeout=" + o.stretched(defaults.Zone.Sched.NodeTimeout).String(),
		"--zone.leader_timeout=" + o.stretched(defaults.Zone.LeaderTimeout).String(),
		"--etcd.ttl=" + o.stretched(defaults.Etcd.TTL).String(),
	}}
}

// operate times a deployment until every zone has the function, and then an operator's commands.
func (s *swarm) operate(ctx context.Context) error {
	return s.callDuring(ctx, "operator", s.o.PhaseDuration, func() error {
		began := time.Now()
		load := Load{Function: "new", Example: "upper", Tenant: "default", MemoryMB: lightMemoryMB}
		if err := s.client.deployAll(ctx, []*Load{&load}, ""); err != nil {
			return err
		}
		s.report.Add("operator.deployment_ms", msSince(began), "ms")
		for _, args := range [][]string{{"invoke", load.Function}, {"zones"}, {"nodes"}, {"functions"}, {"doctor"}} {
			began = time.Now()
			cmd := exec.CommandContext(ctx, s.program, append(args, "--server", s.standby.url)...)
			cmd.Env = []string{"HOME=" + s.dir} // without the user's settings and token
			if output, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("rubato %s: %w: %s", args[0], err, clip(string(output)))
			}
			s.report.Add("operator."+args[0]+"_ms", msSince(began), "ms")
		}
		return nil
	})
}

// merge lasts until the coordinator has merged the zones' models again, and every zone uses the result.
func (s *swarm) merge(ctx context.Context) error {
	const metric = "rubato_model_version"
	before, err := s.metric(ctx, metric, s.leaders[0])
	if err != nil {
		return err
	}
	want := max(before+1, 2) // the first merge waits for no second zone
	return s.callDuring(ctx, "merge", s.o.PhaseDuration, func() error {
		waiting := s.leaders
		return s.coordinator.await(ctx, mergeTimeout+6*s.o.PhaseDuration, func() error {
			_ = Pause(ctx, viewInterval) // frequent scrapes would load the leader
			for ; len(waiting) > 0; waiting = waiting[1:] {
				if version, err := s.metric(ctx, metric, waiting[0]); version < want {
					return errors.Join(fmt.Errorf("%s lacks version %.0f of the shared model", waiting[0].name, want), err)
				}
			}
			return nil
		})
	})
}

// loseZone kills the only scheduler of the last zone, whose gateway the callers leave first. Calls then continue for as
// long as it takes to lose a node.
func (s *swarm) loseZone(ctx context.Context) error {
	last := s.o.Zones - 1
	s.lostZone = swarmZone(last)
	s.client.gateways = s.client.gateways[:last]
	length := s.o.PhaseDuration/2 + s.o.stretched(daemons.DefaultZoneConfig().Zone.Sched.NodeTimeout)
	err := s.callDuring(ctx, "zone_lost", length, func() error { return s.kill(ctx, s.leaders[last]) })
	for i := range last {
		err = errors.Join(err, s.nodesKnown(ctx, i))
	}
	return err
}

// wasInLostZone reports whether the record of a call shows that the lost zone was sent it, and did not return it.
func (s *swarm) wasInLostZone(ctx context.Context, c *Call) bool {
	if s.lostZone == "" {
		return false
	}
	e, err := s.client.explain(ctx, c)
	return err == nil && e.Forward.Zone == s.lostZone && !e.Forward.Back
}

// judge returns an error if the region has lost a node, or a call that it should have served.
func (s *swarm) judge(ctx context.Context) error {
	lost, err := s.reportLostNodes(ctx)
	if lost > 0 {
		err = errors.Join(err, fmt.Errorf("%.0f nodes were wrongly lost", lost))
	}
	s.report.Add("calls_wrongly_failed", float64(len(s.failures)), "")
	if len(s.failures) > 0 {
		err = errors.Join(err, fmt.Errorf("%d calls failed, the first in the phase %s", len(s.failures), s.failures[0]))
	}
	return err
}
