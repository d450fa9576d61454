package coordinator

import (
	"fmt"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// EventKind is the type of an Event.
type EventKind uint8

// The kinds of events.
const (
	// Tick: time has passed. Send one at each Wake.
	Tick EventKind = iota + 1
	// LeaderChanged: Leading tells whether this replica leads now.
	LeaderChanged
	// ZonesChanged: Zones has all zones of the catalog, Pinned those that its pins name, and Joined those of joined sites.
	ZonesChanged
	// SharesChanged: Shares is the current table with its unstored links, in the catalog's order.
	SharesChanged
	// DigestArrived: a zone sent Digest.
	DigestArrived
	// ModelOffered: a zone sent Update.
	ModelOffered
	// MergeDone: merge MergeID has completed. OK tells whether its result was committed.
	MergeDone
)

// Event is an input of the planner. It is one struct for all kinds, passed by pointer.
// Kind decides which fields are used. The planner keeps no pointer to it, but may keep its slices.
type Event struct {
	Kind    EventKind
	Leading bool
	OK      bool
	MergeID uint64
	Digest  api.Digest
	Update  ModelUpdate
	Zones   []string
	Pinned  []string
	Joined  []string
	Shares  []api.Share
}

func (e *Event) String() string {
	switch e.Kind {
	case Tick:
		return "tick"
	case LeaderChanged:
		return fmt.Sprintf("leader-changed leading=%v", e.Leading)
	case ZonesChanged:
		return "zones-changed " + strings.Join(e.Zones, " ")
	case SharesChanged:
		return "shares-changed" + shareList(e.Shares)
	case DigestArrived:
		d := &e.Digest
		return fmt.Sprintf("digest %s epoch=%v seq=%d slots=%d busy=%d queued=%d",
			d.Zone, d.Epoch, d.Seq, d.Slots, d.Busy, d.Queued)
	case ModelOffered:
		return fmt.Sprintf("model-offered %v", e.Update)
	case MergeDone:
		return fmt.Sprintf("merge-done %d ok=%v", e.MergeID, e.OK)
	}
	return fmt.Sprintf("event(%d)", e.Kind)
}

// ModelUpdate is a zone's offer: digests of trees that it exported, of the scorecard that evaluates them, and of its
// averages. The planner does not read them.
type ModelUpdate struct {
	Zone string
	// Epoch and Seq give the order of a zone's updates.
	Epoch     api.Epoch
	Seq       uint64
	Trees     []string
	Scorecard string
	Averages  string // empty if the zone offers none
}

func (u ModelUpdate) String() string {
	return fmt.Sprintf("%s#%v/%d(%d trees)", u.Zone, u.Epoch, u.Seq, len(u.Trees))
}

func (u *ModelUpdate) newer(o *ModelUpdate) bool {
	if c := u.Epoch.Compare(o.Epoch); c != 0 {
		return c > 0
	}
	return u.Seq > o.Seq
}

func (u *ModelUpdate) valid() bool {
	if len(u.Trees) == 0 || len(u.Trees) > MaxUpdateTrees || max(len(u.Scorecard), len(u.Averages)) > maxDigestLen {
		return false
	}
	for _, d := range u.Trees {
		if len(d) == 0 || len(d) > maxDigestLen {
			return false
		}
	}
	return true
}

// ActionKind is the type of an Action.
type ActionKind uint8

// The kinds of actions.
const (
	// ProposeShares asks to commit Shares as the new table. It needs no reply: SharesChanged follows if it succeeds,
	// and otherwise the next plan proposes again. Zones must get the links in Unstored with that table.
	ProposeShares ActionKind = iota + 1
	// Merge asks to merge Updates into the shared model, commit it, and reply with MergeDone for MergeID.
	Merge
	// Wake asks for a Tick after the time After. It replaces earlier ones.
	Wake
	// ForgetZone asks to remove Zone from the catalog. It needs no reply: ZonesChanged follows if it succeeds.
	ForgetZone
)

// Action is something that the planner asks the shell to do.
type Action struct {
	Kind     ActionKind
	MergeID  uint64
	Shares   []api.Share
	Unstored []api.Share
	Updates  []ModelUpdate
	Zone     string
	// After is a duration, so that transcripts do not depend on the time of day.
	After time.Duration
}

func (a Action) String() string {
	switch a.Kind {
	case ProposeShares:
		return "propose-shares" + shareList(SortedShares(a.Shares, a.Unstored))
	case Merge:
		var b strings.Builder
		fmt.Fprintf(&b, "merge %d", a.MergeID)
		for _, u := range a.Updates {
			fmt.Fprintf(&b, " %v", u)
		}
		return b.String()
	case Wake:
		return fmt.Sprintf("wake in %v", a.After)
	case ForgetZone:
		return "forget-zone " + a.Zone
	}
	return fmt.Sprintf("action(%d)", a.Kind)
}

func shareList(rows []api.Share) string {
	if len(rows) == 0 {
		return " none"
	}
	var b strings.Builder
	for _, s := range rows {
		fmt.Fprintf(&b, " %v", s)
	}
	return b.String()
}
