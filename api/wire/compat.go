package wire

import (
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// A rolling upgrade is supported from the previous release only. Each TooOld method recognizes the daemons of earlier
// releases by something that the previous release always sends. The hellos and heartbeats of 0.4.0 to 0.9.0 are like
// those of 0.10.0, so only their schedulers and coordinators are recognized, by the log version that they read.
// Those of 0.9.0 read the same version as 0.10.0, and are not recognized.

const (
	// OldestRelease is the oldest release whose daemons work in one cluster with this one.
	OldestRelease = "0.10.0"
	// OldestLogVersion is the catalog.LogVersion of OldestRelease.
	OldestLogVersion = 9
	// OldestSiteLogVersion is that of 0.7.0, the oldest release whose joined sites a hub serves. Operators cannot reach
	// all sites of a fleet for each upgrade.
	OldestSiteLogVersion = 7

	tooOldProblem = "runs a release older than " + OldestRelease + ", which cannot share a cluster with this one"
	tooOldFix     = "Upgrade all daemons to " + OldestRelease + " first, or stop them all and upgrade them together."
)

// TooOldError returns the error that rejects a daemon, such as "node n1".
func TooOldError(daemon string) error {
	return fmt.Errorf("%w: %s %s. %s", api.ErrInvalid, daemon, tooOldProblem, tooOldFix)
}

// TooOldRemark is TooOldError for a health check. daemon is empty for the daemon that the check is about.
func TooOldRemark(daemon string) Remark {
	return Remark{Urgent: true, Problem: strings.TrimSpace(daemon + " " + tooOldProblem), Fix: tooOldFix}
}

// TooOld reports whether a leader older than 0.4.0 has sent h.
func (h *Hello) TooOld() bool { return !h.Check && !h.Hints }

// TooOld reports whether the node is older than 0.4.0.
func (h *Heartbeat) TooOld() bool { return !h.HTTP }

// TooOld reports whether a scheduler of an unsupported release has sent p. Commands of any release may make backups.
func (p *CatalogPull) TooOld() bool { return p.Zone != "" && p.Reads < oldestReader(p.Site != "") }

// TooOld reports whether a scheduler of an unsupported release has sent c. Commands of any release may restore backups.
func (c *Control) TooOld() bool {
	fromSite := strings.HasPrefix(c.Author, SiteAuthor)
	return c.Reads < oldestReader(fromSite) && !c.IsRestore()
}

// SiteAuthor begins the Control.Author that the hub's relay sets for a joined site. The site's name follows.
const SiteAuthor = "site "

func oldestReader(atJoinedSite bool) int {
	if atJoinedSite {
		return OldestSiteLogVersion
	}
	return OldestLogVersion
}

// IsRestore reports whether "rubato restore" has sent c.
func (c *Control) IsRestore() bool { return strings.HasPrefix(c.RequestID, "restore-") }
