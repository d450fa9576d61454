// Package coordinator plans for all zones together: which part of a zone's calls may run in which other zone, and when
// the trees that zones offer are merged. It is the pure core of the coordinator, a state machine without goroutines,
// clock or I/O. globald runs it on one goroutine and executes its actions. The simulator does the same in virtual time.
//
// The planner decides nothing about single calls, knows no nodes, and keeps no durable state:
// decisions are in the catalog, and come back as events. See DESIGN.md.
//
// Every replica feeds its planner, so that a new leader knows the zones at once. Only the leader's planner acts.
// Shares are in thousandths. A planner is not safe for concurrent use.
package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
)

// Limits.
const (
	// MaxPending limits the updates of one zone that wait for a merge. The newest replaces the oldest,
	// since it was trained on the same data and more.
	MaxPending = 4
	// MaxUpdateTrees limits the trees of one update, and maxDigestLen the length of a digest (SHA-256 in hex).
	MaxUpdateTrees = 256
	maxDigestLen   = 64
	// MaxTargets limits the zones that one zone may send to. Few are enough: a zone draws two and takes the better
	// one.
	MaxTargets = 8
	// ForgetAfter is how long a zone must be silent, while others report, until it is removed from the catalog. If it
	// was only partitioned, it registers again with its next digest.
	ForgetAfter = 24 * time.Hour
)

// Config sets how often the planner acts.
type Config struct {
	// PlanInterval is the time between two plans of the table of shares (default 2s; 100ms-1m).
	// Each changed table is an entry in the log. Zones need some seconds to act on a table before the next one makes
	// sense.
	PlanInterval time.Duration
	// StaleAfter is the age from which a digest is ignored (default 5s; above PlanInterval).
	StaleAfter time.Duration
	// MergeInterval is the minimum time between the starts of two merges (default 20s; 10ms-1h). Trees age by merges.
	// Most zones should have evaluated a tree, which they do every 30 s, before it ages.
	MergeInterval time.Duration
	// MergeTimeout is how long a merge may take. After that its updates wait for the next merge (default 30s).
	MergeTimeout time.Duration
	// MinChange is the change of a share, in thousandths, that is worth a log entry (default 100; 1-1000).
	MinChange int
}

// DefaultConfig returns the values for production.
func DefaultConfig() Config {
	return Config{
		PlanInterval: 2 * time.Second, StaleAfter: 5 * time.Second, MergeInterval: 20 * time.Second,
		MergeTimeout: 30 * time.Second, MinChange: 100,
	}
}

// Validate reports all errors.
func (c *Config) Validate() error {
	var v api.Validator
	v.Require(c.PlanInterval >= 100*time.Millisecond && c.PlanInterval <= time.Minute,
		"plan interval %v: want 100ms-1m", c.PlanInterval)
	v.Require(c.StaleAfter > c.PlanInterval,
		"stale after %v: want more than the plan interval %v", c.StaleAfter, c.PlanInterval)
	v.Require(c.MergeInterval >= 10*time.Millisecond && c.MergeInterval <= time.Hour,
		"merge interval %v: want 10ms-1h", c.MergeInterval)
	v.Require(c.MergeTimeout >= c.MergeInterval,
		"merge timeout %v: want at least the merge interval %v", c.MergeTimeout, c.MergeInterval)
	v.Require(c.MinChange >= 1 && c.MinChange <= api.MaxPermille,
		"minimum change %d: want 1-%d permille", c.MinChange, api.MaxPermille)
	return v.Err()
}

// zone is what the planner knows about one zone of the catalog.
type zone struct {
	name     string
	digest   api.Digest
	digestAt time.Time // when digest arrived, by this replica's clock; zero if none did
	known    time.Time // when this replica learned of the zone
	pending  []ModelUpdate
	newest   ModelUpdate // highest (epoch, seq) so far, without its trees
	// clonedUntil is when ZoneStatus.Cloned expires.
	clonedUntil time.Time
}

// Planner is the state machine. Create it with New.
type Planner struct {
	cfg            Config
	leading        bool
	zones          []*zone     // in order of name
	shares         []api.Share // the current table, and its unstored links
	pinned, joined []string    // see Event
	planned        []string    // zones in the last proposal

	ledSince  time.Time
	nextPlan  time.Time
	gotDigest bool // a digest arrived since the last plan
	nextMerge time.Time
	merge     struct {
		id      uint64 // of the running merge, or the last one
		running bool
		until   time.Time
		updates []ModelUpdate
	}
	wakeAt  time.Time // time of the last Wake action
	dropped uint64
}

// New returns a planner that does not lead and knows no zones.
func New(cfg Config) (*Planner, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("coordinator new: %w", err)
	}
	return &Planner{cfg: cfg}, nil
}

// Step handles one event, and appends the actions to out. now must be monotonic. A planner that does not lead handles
// all events, but returns no actions.
func (p *Planner) Step(now time.Time, ev *Event, out []Action) []Action {
	switch ev.Kind {
	case LeaderChanged:
		p.lead(now, ev.Leading)
	case ZonesChanged:
		p.setZones(now, ev.Zones)
		p.pinned = ev.Pinned
		p.joined = ev.Joined
	case SharesChanged:
		p.shares = ev.Shares
	case DigestArrived:
		p.onDigest(now, &ev.Digest)
	case ModelOffered:
		p.offer(&ev.Update)
	case MergeDone:
		p.mergeDone(ev.MergeID, ev.OK)
	}
	if !p.leading {
		return out
	}
	out = p.mergeIfDue(now, out)
	out = p.planIfDue(now, out)
	return p.wake(now, out)
}

// lead starts or ends leadership. A new leader waits PlanInterval before its first plan, so that it has digests from
// all zones. Merges of an earlier leadership are forgotten: the catalog rejects their result if the shared model has
// changed since.
func (p *Planner) lead(now time.Time, leading bool) {
	if leading == p.leading {
		return
	}
	p.leading = leading
	if p.merge.running {
		p.requeueMerge()
	}
	if leading {
		p.ledSince = now
		p.nextPlan, p.nextMerge, p.wakeAt, p.planned = now.Add(p.cfg.PlanInterval), now, time.Time{}, nil
	}
}

func (p *Planner) setZones(now time.Time, names []string) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > api.MaxZones {
		p.dropped += uint64(len(names) - api.MaxZones)
		names = names[:api.MaxZones]
	}
	next := make([]*zone, 0, len(names))
	for _, n := range names {
		z := p.zone(n)
		if z == nil {
			z = &zone{name: n, known: now}
		}
		next = append(next, z)
	}
	p.zones = next
}

func (p *Planner) zone(name string) *zone { return find(p.zones, name) }

// find returns the named zone, or nil. zones are in order of name.
func find(zones []*zone, name string) *zone {
	i, ok := slices.BinarySearchFunc(zones, name, func(z *zone, name string) int { return cmp.Compare(z.name, name) })
	if ok {
		return zones[i]
	}
	return nil
}

// onDigest stores a digest. It ignores digests that are invalid, older than the last one, or from zones that are not in
// the catalog.
func (p *Planner) onDigest(now time.Time, d *api.Digest) {
	z := p.zone(d.Zone)
	if z == nil || d.Validate() != nil {
		p.dropped++
		return
	}
	z.detectClone(now, d)
	confirmsLast := d.Repeated && d.Epoch == z.digest.Epoch && d.Seq == z.digest.Seq
	if !z.digestAt.IsZero() && !d.Newer(&z.digest) && !confirmsLast {
		return
	}
	z.digest, z.digestAt, p.gotDigest = *d, now, true
}

// detectClone compares a joined site's digest with the last one. Two machines with one join file have different
// generations, and copies of one disk have conflicting marks. A new disk clears the finding until the old one reports.
func (z *zone) detectClone(now time.Time, d *api.Digest) {
	switch last := &z.digest; {
	case !places.Of(d).Confined() || d.Repeated:
	case d.Epoch.Generation > last.Epoch.Generation:
		z.clonedUntil = time.Time{}
	case d.Epoch.Generation < last.Epoch.Generation,
		d.Health != nil && last.Health != nil && d.Health.Disk.IsCopyOf(last.Health.Disk):
		z.clonedUntil = now.Add(ForgetAfter)
	}
}

func (p *Planner) fresh(now time.Time, z *zone) bool {
	return !z.digestAt.IsZero() && now.Sub(z.digestAt) <= p.cfg.StaleAfter
}

// wake asks for a tick at the next time when something is due. It asks once for each time.
func (p *Planner) wake(now time.Time, out []Action) []Action {
	due := p.nextPlan
	if p.merge.running && p.merge.until.Before(due) {
		due = p.merge.until
	}
	if !p.merge.running && p.pendingUpdates() && p.nextMerge.Before(due) {
		due = p.nextMerge
	}
	if due.Equal(p.wakeAt) {
		return out
	}
	p.wakeAt = due
	return append(out, Action{Kind: Wake, After: due.Sub(now)})
}

// forget asks to remove zones that were silent for ForgetAfter. It repeats that until the catalog has removed them.
// A joined site stays until it is revoked: it may be closed for the winter, and a new disk needs its last generation.
func (p *Planner) forget(now time.Time, out []Action) []Action {
	for _, z := range p.zones {
		if min(now.Sub(z.digestAt), now.Sub(z.known)) > ForgetAfter && !slices.Contains(p.joined, z.name) {
			out = append(out, Action{Kind: ForgetZone, Zone: z.name})
		}
	}
	return out
}

// ZoneStatus is what this replica knows about a zone.
type ZoneStatus struct {
	Name string
	// State is ZoneLive, ZoneSilent or ZoneUnheard.
	State string
	// Age is that of the digest, if there is one. Stale: it is too old to be used.
	HasDigest bool `json:"Heard"`
	Stale     bool
	Age       time.Duration
	Digest    api.Digest
	// Pending is the number of the zone's updates that wait for a merge.
	Pending int
	// Silence is Age, or without a digest the time since this replica has learned of the zone.
	Silence time.Duration `json:",omitempty"`
	// Cloned means that two machines have reported as this joined site within ForgetAfter.
	Cloned bool `json:",omitempty"`

	// The shell adds the rest from the catalog. Generation is that of catalog.Zone, and JoinedSite is empty for other
	// places. Behind means that the zone is known to lack a deployment, or another change by a user.
	Generation uint64 `json:",omitempty"`
	JoinedSite string `json:",omitempty"`
	Behind     bool   `json:",omitempty"`
	// Stalled is api.CatalogProgress.Stalled.
	Stalled bool `json:",omitempty"`
}

// Has reports whether the zone is known to have a revision of the catalog, with all code.
func (z *ZoneStatus) Has(revision uint64) bool {
	return z.Digest.Health != nil && z.Digest.Health.Revision >= revision && z.Digest.Copying == 0
}

// Place returns the name of the zone's place, or "" if that is not known.
func (z *ZoneStatus) Place() string {
	if z.HasDigest || z.Digest.Site != "" {
		return places.Of(&z.Digest).Name()
	}
	return z.JoinedSite
}

// States of a zone.
const (
	ZoneLive     = "live"
	ZoneSilent   = "silent"   // for Age; its last digest no longer counts
	ZoneUnheard  = "unheard"  // no digest since this replica started
	ZoneUnlinked = "unlinked" // of a joined site that has never reported; the planner does not know it
)

// Status lists all zones of the catalog, in order of name. It works on every replica.
func (p *Planner) Status(now time.Time) []ZoneStatus {
	out := make([]ZoneStatus, 0, len(p.zones))
	for _, z := range p.zones {
		s := ZoneStatus{
			Name: z.name, State: ZoneUnheard, HasDigest: !z.digestAt.IsZero(), Stale: !p.fresh(now, z),
			Digest: p.judgeOutages(now, z.digest), Pending: len(z.pending),
			Silence: min(now.Sub(z.digestAt), now.Sub(z.known)), Cloned: now.Before(z.clonedUntil),
		}
		if s.HasDigest {
			s.Age, s.State = now.Sub(z.digestAt), ZoneLive
			if s.Stale {
				s.State = ZoneSilent
			}
		}
		out = append(out, s)
	}
	return out
}

// Dropped counts ignored digests and updates: invalid ones, and those of zones that are not in the catalog.
func (p *Planner) Dropped() uint64 { return p.dropped }
