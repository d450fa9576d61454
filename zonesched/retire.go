package zonesched

import (
	"strings"
	"time"
)

// retire tells n to terminate idle sandboxes of versions that were replaced or deleted. Busy ones follow with a later
// report. The node also removes the files of deleted functions. Those of replaced versions stay in its cache, since the
// new version may have the same artifact, or be rolled back.
func (fl *fleet) retire(now time.Time, n *node, out []Action) []Action {
	if !fl.term.Leads() || n.spec.server != nil { // a loaded model needs no function
		return out
	}
	purge := now.Sub(n.purgedAt) >= purgeInterval
	for i := range n.holdings {
		s := n.holdings[i].box()
		if s.idle == 0 && !purge || !fl.outdated(now, s.h) && !fl.barred(s.h) && !s.h.fn.lostMinWarm(now) {
			continue
		}
		id, _, _ := strings.Cut(s.h.key, "@")
		tenant, _, _ := strings.Cut(id, "/")
		deleted, blocked := fl.fns[id] == nil, fl.accounts[tenant].blocked()
		if s.idle > 0 || deleted || s.busy > 0 && (blocked || fl.barred(s.h)) { // idle connections keep a sandbox busy
			out = append(out, Action{Kind: ActRetire, ID: s.h.key, Node: n.name, Deleted: deleted, Blocked: blocked})
		}
	}
	if purge {
		n.purgedAt = now
	}
	return out
}

// barred reports whether the tenant of a version may run nothing here. The next call finds its files, but no sandbox.
func (fl *fleet) barred(h *holding) bool {
	f := h.fn
	return f != nil && !f.staged && (f.account.blocked() || !f.account.allowsZone(fl.cfg.Zone))
}

// purgeInterval is how often a node is told of deleted functions of which it has only files. A node that
// keeps these files would otherwise get a message for each version after every report.
const purgeInterval = 10 * time.Second

// outdated reports whether a version was replaced or deleted. An unknown version may be newer than this scheduler's
// catalog, so it is outdated only after catalogDelay.
func (fl *fleet) outdated(now time.Time, h *holding) bool {
	return h.fn == nil && (h.art != 0 || len(fl.fns) > 0 && fl.term.LedFor(now) >= catalogDelay)
}

// catalogDelay is how long a new leader waits for the coordinator's catalog before it counts unknown versions as
// outdated.
const catalogDelay = 10 * time.Second
