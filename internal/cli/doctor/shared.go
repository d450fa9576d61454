package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// redundant reports whether there are several NATS servers. With only one, the operator has chosen to have no failover.
// If most servers are down, streams do not tell where they are, but the configuration still wants replicas.
func redundant(r *report.Report) bool {
	return slices.ContainsFunc(r.Streams, func(s report.Stream) bool {
		return len(s.Servers) > 0 || s.WantReplicas > 1 || s.Error != ""
	})
}

// shared checks what all zones use: coordinators, etcd, and the streams of NATS. Any zone's report will do, but one
// zone may reach what another does not.
func (c *checker) shared(zones map[string]*gatewayResponse) {
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		g := zones[name]
		for _, s := range g.Report.Etcd {
			where := c.part("etcd server", s.Endpoint)
			if s.Error != "" {
				c.add(severityProblem, where, silentProblem, silentFix)
			}
		}
		c.servers(g.Report.Streams)
		for _, machine := range slices.Sorted(maps.Keys(g.Report.NATSRemarks)) {
			c.remarks(c.part("NATS server", machine), g.Report.NATSRemarks[machine]...)
		}
		for i := range g.Report.Streams {
			if s := &g.Report.Streams[i]; !seen[s.Name] {
				seen[s.Name] = s.Error == ""
				c.stream(s)
			}
		}
		if g.Report.Errors["link"] != "" {
			c.add(severityProblem, "site "+g.Report.Site, "has no link to the hub",
				"Calls still run, but deployments at this site fail. If the link should be up, check the logs of the "+
					"site's servers. They connect to the addresses in their hub setting; the hub's servers listen "+
					"there only if ports.sites is set.")
		} else if !seen["coordinators"] {
			seen["coordinators"] = c.coordinators(g)
		}
		if !seen["siblings"] && len(g.Report.Zones) > 0 {
			seen["siblings"] = true
			c.siblings(g.Report.Zones)
		}
		c.fleet(g.Report, zones)
	}
	hub := slices.DeleteFunc(slices.Collect(maps.Values(zones)), func(g *gatewayResponse) bool {
		return g.Report.Site != "" // a small site has a single machine, and others go on without it
	})
	if len(hub) > 0 && !slices.ContainsFunc(hub, func(g *gatewayResponse) bool { return redundant(g.Report) }) {
		c.add(severityNote, "cluster", "has a single NATS server, which is a single point of failure",
			"For production, use three machines: rubato init a=ADDRESS b=ADDRESS c=ADDRESS")
	}
}

// coordinators checks the coordinators as one zone sees them. It returns false if that zone cannot say.
func (c *checker) coordinators(g *gatewayResponse) bool {
	if why := g.Report.Errors["coordinators"]; why != "" {
		c.add(severityProblem, "coordinators", "no leader responds: "+why,
			"Start a majority of them. Calls still run, but deployments and changes of settings fail.")
		return false
	}
	if g.Report.Place().Confined() {
		return false
	}
	for _, replica := range g.Report.Coordinators {
		where := c.part("coordinator", replica.Name)
		switch {
		case replica.HealthCheck == nil:
			c.add(severityProblem, where, silentProblem, silentFix)
		case replica.HealthCheck.LogVersion < wire.OldestLogVersion:
			c.tooOld(where)
		default:
			c.daemon(where, replica.HealthCheck, g.Ahead)
		}
	}
	return true
}

// servers checks the NATS servers, as the leaders of streams see them. One leader may notice a loss before another.
func (c *checker) servers(streams []report.Stream) {
	offline := map[string]bool{}
	for _, s := range streams {
		for _, name := range s.Servers {
			c.part("NATS server", name)
		}
		for _, name := range s.Offline {
			offline[name] = true
			c.add(severityProblem, c.part("NATS server", name), silentProblem, silentFix)
		}
	}
	for _, s := range streams {
		for _, name := range s.Behind {
			if !offline[name] {
				c.add(severityWarning, c.part("NATS server", name), "lags behind the other replicas",
					"Allow a few minutes after a restart. If this persists, check its log and its disk.")
			}
		}
	}
}

// Thresholds of a stream's usage, in percent.
const (
	streamWarning = 80
	streamFull    = 95
)

func (c *checker) stream(s *report.Stream) {
	where := c.part("stream", s.Name)
	if s.Error != "" {
		c.add(severityProblem, where, "does not respond: "+s.Error,
			"Wait a few seconds if a NATS server has just failed. "+
				"If this persists, check that a majority of them are running and can reach each other.")
		return
	}
	used := int64(0)
	if s.MaxBytes > 0 {
		used = 100 * s.Bytes / s.MaxBytes
	}
	if used >= streamWarning {
		full := fmt.Sprintf("is %d %% full", used)
		if s.DropsOldest {
			c.add(severityNote, where, full+"; when full, it drops the oldest results early",
				"If callers need those results, raise its limit: nats stream edit STREAM --max-bytes=BYTES")
		} else {
			severity := severityWarning
			if used >= streamFull {
				severity = severityProblem
			}
			c.add(severity, where, full+"; when full, it rejects writes",
				"Delete unused objects (rubato objects, rubato rm), or raise its limit: "+
					"nats stream edit STREAM --max-bytes=BYTES")
		}
	}
	if want := max(s.WantReplicas, 1); s.Replicas < want {
		c.add(severityWarning, where, fmt.Sprintf("has %d of %d replicas", s.Replicas, want),
			fmt.Sprintf("nats stream edit STREAM --replicas=%d", want))
	} else if len(s.Servers) > 0 && s.Replicas == 1 {
		c.add(severityWarning, where, "has one replica, so it is unavailable if one NATS server fails",
			"nats stream edit STREAM --replicas=3, and set store.*.replicas and async.replicas to 3 in all "+
				"configuration files.")
	}
	if s.MaxBytes > 0 && s.MaxBytes < s.WantMaxBytes {
		c.add(severityNote, where, "is smaller than configured",
			"The configured size applies only to new streams: nats stream edit STREAM --max-bytes=BYTES")
	}
}

// sync says whether NATS writes each message to disk before it acknowledges it.
func (c *checker) sync(zones map[string]*gatewayResponse, nats []natsResponse) {
	for _, n := range nats {
		where := c.part("NATS server", n.URL)
		if n.Err != nil {
			c.add(severityWarning, where, "does not report whether it syncs each write: "+n.Err.Error(),
				"Correct the URL in --nats, or set http_port in nats.conf.")
		} else if !n.SyncAlways {
			c.add(severityProblem, where, "does not sync each write, so a power failure can lose accepted calls",
				"Set sync_interval: always in the jetstream block of nats.conf, and restart the server.")
		}
	}
	embedded := slices.ContainsFunc(slices.Collect(maps.Values(zones)), func(g *gatewayResponse) bool {
		return g.Report.Embedded
	})
	if len(nats) == 0 && len(zones) > 0 && !embedded {
		c.skipped("whether NATS syncs each write. \"rubato site\" always does. For other servers, pass their " +
			"monitoring URLs with --nats, or check for sync_interval: always in nats.conf.")
	}
}
