package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/cluster"
)

// servers checks the NATS servers, as the leaders of streams see them. One leader may notice a loss before another.
func (c *checker) servers(streams []cluster.StreamReport) {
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
				c.add(severityWarning, c.part("NATS server", name), "has not caught up with the others",
					"Wait some minutes after a restart. If this stays, look at its log and its disk.")
			}
		}
	}
}

// Shares of a stream that may be in use, in percent.
const (
	streamFilled = 80
	streamFull   = 95
)

func (c *checker) stream(s *cluster.StreamReport) {
	where := c.part("stream", s.Name)
	if s.Error != "" {
		c.add(severityProblem, where, "does not answer: "+s.Error,
			"Wait some seconds if a NATS server was just lost. If this stays, check that most of them run and reach each other.")
		return
	}
	used := int64(0)
	if s.MaxBytes > 0 {
		used = 100 * s.Bytes / s.MaxBytes
	}
	if used >= streamFilled {
		full := fmt.Sprintf("is %d %% full", used)
		if s.DropsOldest {
			c.add(severityNote, where, full+", and then drops the oldest results early",
				"If callers miss results, raise its limit: nats stream edit STREAM --max-bytes=BYTES")
		} else {
			severity := severityWarning
			if used >= streamFull {
				severity = severityProblem
			}
			c.add(severity, where, full+", and then refuses new data",
				"Delete what nobody needs (rubato objects, rubato rm), or raise its limit: "+
					"nats stream edit STREAM --max-bytes=BYTES")
		}
	}
	if want := max(s.WantReplicas, 1); s.Replicas < want {
		c.add(severityWarning, where, fmt.Sprintf("has %d of %d replicas", s.Replicas, want),
			fmt.Sprintf("nats stream edit STREAM --replicas=%d", want))
	} else if len(s.Servers) > 0 && s.Replicas == 1 {
		c.add(severityWarning, where, "has one replica, so it stops when one NATS server fails",
			"nats stream edit STREAM --replicas=3, and set store.*.replicas and async.replicas to 3 in all files.")
	}
	if s.MaxBytes > 0 && s.MaxBytes < s.WantMaxBytes {
		c.add(severityNote, where, "is smaller than configured",
			"The configuration counts only for new streams: nats stream edit STREAM --max-bytes=BYTES")
	}
}

// sync says whether NATS writes each message to disk before it acknowledges it.
func (c *checker) sync(zones map[string]*gatewayResponse, nats []natsResponse) {
	for _, n := range nats {
		where := c.part("NATS server", n.URL)
		if n.Err != nil {
			c.add(severityWarning, where, "does not say whether it syncs each write: "+n.Err.Error(),
				"Correct the URL in --nats, or set http_port in nats.conf.")
		} else if !n.SyncAlways {
			c.add(severityProblem, where, "does not sync each write, so a power failure can lose accepted calls",
				"Set sync_interval: always in the section jetstream of nats.conf, and restart it.")
		}
	}
	embedded := slices.ContainsFunc(slices.Collect(maps.Values(zones)), func(g *gatewayResponse) bool {
		return g.Report.Embedded
	})
	if len(nats) == 0 && len(zones) > 0 && !embedded {
		c.skipped("whether NATS syncs each write. \"rubato site\" always does. For other servers, name their monitoring " +
			"ports with --nats, or look for sync_interval: always in nats.conf.")
	}
}
