package doctor

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// maxPending limits the pending functions of a zone that get a finding each.
const maxPending = 10

const untilCopied = "Until then, the site runs the previous version, if there is one."

// pending reports the functions whose code has not reached a site.
func (c *checker) pending(r *report.Report) {
	for _, p := range r.Pending[:min(len(r.Pending), maxPending)] {
		what := fmt.Sprintf("version %d of function %s has been pending for %v", p.Version, p.Function,
			(time.Duration(p.WaitedMs) * time.Millisecond).Round(time.Second))
		if r.Leader == r.Scheduler {
			what += fmt.Sprintf(": %s of %s copied from the hub", console.Size(p.CopiedBytes), console.Size(p.Bytes))
		}
		if p.Error == "" {
			c.add(severityNote, "zone "+r.Zone, what, "Wait for the copy to complete. "+untilCopied)
		} else {
			c.add(severityWarning, "zone "+r.Zone, what+"; the last attempt failed: "+p.Error,
				"The scheduler retries. If this persists, check the link to the hub and the free space of the site's "+
					"object store, and see \"Slow links\" in docs/guides/edge.md. "+untilCopied)
		}
	}
	if more := len(r.Pending) - maxPending; more > 0 {
		c.skipped("%d more pending functions of zone %s.", more, r.Zone)
	}
}

// pendingElsewhere is pending for a zone whose gateways were not asked.
func (c *checker) pendingElsewhere(z *coordinator.ZoneStatus) {
	if n := z.Digest.Copying; n > 0 {
		c.add(severityNote, "zone "+z.Name, fmt.Sprintf("functions whose code is still being copied to its site: %d", n),
			"For their names and progress, add one of its gateways to --server.")
	}
}
