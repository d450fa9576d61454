package wire

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Schedulers, coordinators and backups state the version of the log that they read. Nodes state their release.

const (
	// OldestRelease is the oldest release whose daemons and commands work with this one.
	OldestRelease = "0.11.0"
	oldestMinor   = 11
	// OldestLogVersion is the catalog.LogVersion of OldestRelease.
	OldestLogVersion = 10

	tooOldProblem = "runs a release older than " + OldestRelease + ", which cannot work with this one"
	tooOldFix     = "Upgrade it. Its stored data is kept."
)

// TooOldError returns the error that rejects a daemon, such as "node n1".
func TooOldError(daemon string) error {
	return fmt.Errorf("%w: %s %s. %s", api.ErrInvalid, daemon, tooOldProblem, tooOldFix)
}

// TooOldRemark is TooOldError for a health check. daemon is empty for the daemon that the check is about.
func TooOldRemark(daemon string) Remark {
	return Remark{Urgent: true, Problem: strings.TrimSpace(daemon + " " + tooOldProblem), Fix: tooOldFix}
}

// IsTooOld reports whether a version names an unsupported release. A suffix such as "-dev" does not count.
func IsTooOld(version string) bool {
	rest, isEarly := strings.CutPrefix(strings.TrimPrefix(version, "v"), "0.")
	text, _, _ := strings.Cut(rest, ".")
	minor, err := strconv.Atoi(text)
	return isEarly && err == nil && minor > 0 && minor < oldestMinor // Go gives 0.0.0 to a build without a release
}

// TooOld reports whether the node names an unsupported release.
func (h *Heartbeat) TooOld() bool { return h.HealthCheck != nil && IsTooOld(h.HealthCheck.Version) }

// TooOld reports whether a scheduler or a backup of an unsupported release has sent p.
func (p *CatalogPull) TooOld() bool { return p.Reads < OldestLogVersion }

// TooOld reports whether a scheduler or a restore of an unsupported release has sent c.
func (c *Control) TooOld() bool { return c.Reads < OldestLogVersion }

// SiteAuthor begins the Control.Author that the hub's relay sets for a joined site. The site's name follows.
const SiteAuthor = "site "

// IsRestore reports whether "rubato restore" has sent c.
func (c *Control) IsRestore() bool { return strings.HasPrefix(c.RequestID, "restore-") }
