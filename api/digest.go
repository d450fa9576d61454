package api

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Limits of what zones report to the coordinator, and of its plan.
const (
	// MaxDigestClasses limits the classes of a digest. It names the busiest; the others count only in its totals.
	MaxDigestClasses = 64
	// MaxNodeKinds limits the kinds of nodes of a digest.
	MaxNodeKinds = 32
	// MaxDigestZones limits each list of other zones in a digest.
	MaxDigestZones = 64
	// MaxRegionZones limits the zones of all regions together, since each announcement lists them. It also limits a group
	// of siblings at the hub.
	MaxRegionZones = MaxDigestZones
	// MaxDigestLinks limits the links of a digest.
	MaxDigestLinks = 8
	// MaxZones limits the zones of one coordinator.
	MaxZones = 1024
	// MaxShares limits the rows of the shares table, so that it fits into one entry of the raft log.
	MaxShares = 1024
	// MaxPermille limits the sum of the shares of one class that one zone gives away.
	MaxPermille = 1000
	// maxDigestCount limits each counter of a digest, so that a sum over MaxZones zones cannot overflow.
	maxDigestCount = 1 << 30
)

// Classes of shares.
const (
	// AllClasses is for all classes that have no row of their own.
	AllClasses = "*"
	// InputsClass is only for calls with inputs that belong to the receiving zone's site.
	InputsClass = "inputs"
	// SiblingsClass makes the receiving zone a home of the sender's functions. It permits all other calls, too.
	SiblingsClass = "siblings"
)

// DefaultRegion is the region of a zone whose operator has named none.
const DefaultRegion = "local"

// ClassLoad is the load of one class in a zone.
type ClassLoad struct {
	// Class is a function id ("tenant/name") or a class name.
	Class    string  `msgpack:"c" json:"class"`
	RatePerS float64 `msgpack:"r" json:"rate_per_s"`
	MeanMs   float64 `msgpack:"m" json:"mean_ms"`
}

// ZoneSpeed is what a zone has measured of another one.
type ZoneSpeed struct {
	Zone string `msgpack:"z" json:"zone"`
	// GainPermille is the part of their time that calls save there, after the round trip, for the function that saves
	// most. It is 0 for a zone that is not faster.
	GainPermille int `msgpack:"g" json:"gain_permille"`
}

// NodeKind describes nodes with equal labels. MemoryMB is that of the largest one.
type NodeKind struct {
	Labels   Labels `msgpack:"l" json:"labels"`
	MemoryMB int    `msgpack:"m" json:"memory_mb"`
	// Excludes names the classes of functions that the nodes' Restrictions forbid.
	Excludes []string `msgpack:"ex,omitempty" json:"excludes,omitempty"`
}

// Covers reports whether every function that fits nodes of kind o also fits nodes of kind k.
func (k *NodeKind) Covers(o *NodeKind) bool {
	return k.MemoryMB >= o.MemoryMB && k.Labels.Meet(&o.Labels) && containsAll(o.Excludes, k.Excludes)
}

// Digest is a summary of a zone. Its leader sends one to the coordinator each second. The size is limited, so it
// has no list of nodes. Epoch and Seq order the digests of a zone, because messages may arrive in another order.
type Digest struct {
	Zone   string `msgpack:"z" json:"zone"`
	Tier   Tier   `msgpack:"t" json:"tier"`
	Region string `msgpack:"r" json:"region"`
	Site   string `msgpack:"st,omitempty" json:"site,omitempty"` // empty for the hub
	Epoch  Epoch  `msgpack:"e" json:"epoch"`
	Seq    uint64 `msgpack:"s" json:"seq"`
	// SiteRole is that of Site.
	SiteRole SiteRole `msgpack:"sro,omitempty" json:"site_role,omitempty"`
	// Slots is how many calls can run at once, Busy how many are running. Queued calls wait because no slot was free,
	// Delayed ones wait for a better node although a slot was free.
	Slots   int         `msgpack:"sl" json:"slots"`
	Busy    int         `msgpack:"b" json:"busy"`
	Queued  int         `msgpack:"q" json:"queued"`
	Delayed int         `msgpack:"d" json:"delayed"`
	Classes []ClassLoad `msgpack:"c" json:"classes,omitempty"`
	// Kinds are the kinds of nodes in service. A kind that another one covers is left out.
	Kinds []NodeKind `msgpack:"k,omitempty" json:"kinds,omitempty"`
	// Policy and Mode are the zone's current ones. Guarded means that a circuit breaker has stopped delays, because they
	// made calls slower. Distrusted means that averages replace the forest, because they predict better.
	Policy     string `msgpack:"po,omitempty" json:"policy,omitempty"`
	Mode       string `msgpack:"mo,omitempty" json:"mode,omitempty"`
	Guarded    bool   `msgpack:"gu,omitempty" json:"guarded,omitempty"`
	Distrusted bool   `msgpack:"ft,omitempty" json:"distrusted,omitempty"`
	// Trial means that a policy trial is running, and Policy is that of its current period.
	Trial bool `msgpack:"tl,omitempty" json:"trial,omitempty"`
	// Link is the load of the link between the zone's site and the hub. It is nil at the hub, and where it is not known.
	Link *LinkLoad `msgpack:"lk,omitempty" json:"link,omitempty"`
	// Links are the zone's estimates of its links to other zones. Budget is nil unless it has one.
	Links  []LinkEstimate `msgpack:"le,omitempty" json:"links,omitempty"`
	Budget *ForwardBudget `msgpack:"fb,omitempty" json:"forward_budget,omitempty"`
	// Copying is the number of functions that wait for their code to be copied to the zone's site.
	Copying int `msgpack:"cp,omitempty" json:"copying,omitempty"`
	// Pins are the other zones that functions are pinned to, the most recently needed first. Speeds are the zones that
	// this one has measured, the fastest first. Probing means that it has calls that are long enough to measure others.
	Pins    []string    `msgpack:"pi,omitempty" json:"pins,omitempty"`
	Speeds  []ZoneSpeed `msgpack:"sp,omitempty" json:"speeds,omitempty"`
	Probing bool        `msgpack:"pb,omitempty" json:"probing,omitempty"`
	// Regions are the other regions whose buckets the zone has read, the nearest first. An edge site exchanges calls
	// only with these.
	Regions []string `msgpack:"rgs,omitempty" json:"regions,omitempty"`
	// InputSites are the other sites that have inputs of recent calls. Zones of the hub do not report them.
	InputSites []string `msgpack:"ins,omitempty" json:"input_sites,omitempty"`
	// Drained means that an operator has taken the zone out of service.
	Drained bool `msgpack:"drn,omitempty" json:"drained,omitempty"`
	// Joined means that Site is a joined site. The hub's relay sets it.
	Joined bool `msgpack:"jn,omitempty" json:"joined,omitempty"`
	// Repeated marks a copy of the last one, which a relay makes while a metered link is up.
	Repeated bool `msgpack:"rpt,omitempty" json:"-"`
	// HomeZones is the leader's setting home_zones.
	HomeZones bool        `msgpack:"hz,omitempty" json:"home_zones,omitempty"`
	Health    *ZoneHealth `msgpack:"h,omitempty" json:"health,omitempty"`
	// Outages begins with the functions that have worked. Working are those of the announced failing functions that
	// succeed in this zone.
	Outages []Outage `msgpack:"out,omitempty" json:"outages,omitempty"`
	Working []string `msgpack:"wk,omitempty" json:"-"`
	// Release is that of the zone's leader.
	Release string `msgpack:"rel,omitempty" json:"release,omitempty"`
	// Leader is the name of the scheduler that leads the zone.
	Leader string `msgpack:"ldr,omitempty" json:"leader,omitempty"`
}

// LinkLoad is what a site receives from the hub and sends there: the bytes of messages, without their subjects.
type LinkLoad struct {
	InBytesPerS  float64 `msgpack:"i" json:"in_bytes_per_s"`
	OutBytesPerS float64 `msgpack:"o" json:"out_bytes_per_s"`
}

// SiblingGroup names the zones that can be homes of each other's functions, or returns "". Those are the core zones of
// one region, or zones of the hub with the same Region, unless that is the default. An edge zone has no siblings, since
// its functions may need a device.
func (d *Digest) SiblingGroup() string {
	switch {
	case d.Tier != TierCore:
		return ""
	case d.SiteRole == SiteRegion:
		return "region " + d.Site
	case d.Site == "" && d.Region != "" && d.Region != DefaultRegion:
		return "region " + d.Region + " of the hub"
	}
	return ""
}

// Newer reports whether d was made after o. Both must be of the same zone.
func (d *Digest) Newer(o *Digest) bool {
	if c := d.Epoch.Compare(o.Epoch); c != 0 {
		return c > 0
	}
	return d.Seq > o.Seq
}

// Validate reports all errors at once. The coordinator drops an invalid digest; the next one comes a second later.
func (d *Digest) Validate() error {
	var v Validator
	v.Add(CheckName("zone", d.Zone))
	if d.Leader != "" {
		v.Add(CheckName("leader", d.Leader))
	}
	v.Require(d.Tier <= TierEdge, "tier %d", d.Tier)
	v.Require(len(d.Region) <= MaxNameLen, "region of %d bytes: want at most %d", len(d.Region), MaxNameLen)
	v.Require(len(d.Site) <= MaxNameLen, "site of %d bytes: want at most %d", len(d.Site), MaxNameLen)
	v.Require(len(d.Release) <= maxText, "release of %d bytes: want at most %d", len(d.Release), maxText)
	v.Require(len(d.SiteRole) <= MaxNameLen, "site role of %d bytes: want at most %d", len(d.SiteRole), MaxNameLen)
	v.Require(len(d.Policy) <= MaxNameLen && len(d.Mode) <= MaxNameLen,
		"policy and mode of %d and %d bytes: want at most %d", len(d.Policy), len(d.Mode), MaxNameLen)
	for _, n := range [...]int{d.Slots, d.Busy, d.Queued, d.Delayed, d.Copying} {
		v.Require(n >= 0 && n <= maxDigestCount, "count %d: want 0-%d", n, maxDigestCount)
	}
	if l := d.Link; l != nil {
		v.Require(finite(l.InBytesPerS) && finite(l.OutBytesPerS),
			"load of the link %v: want finite numbers of at least 0", *l)
	}
	v.Add(d.validateZones(), d.validateLinks())
	v.Require(len(d.Outages) <= MaxOutages && len(d.Working) <= MaxFailing, "too many failing or working functions")
	v.Require(!slices.ContainsFunc(d.Outages, func(o Outage) bool { return len(o.Function) > 3*MaxNameLen }),
		"a failing function's name is too long")
	if len(d.Classes) > MaxDigestClasses {
		v.Require(false, "%d classes: want at most %d", len(d.Classes), MaxDigestClasses)
		return v.Err()
	}
	if len(d.Kinds) > MaxNodeKinds {
		v.Require(false, "%d kinds of nodes: want at most %d", len(d.Kinds), MaxNodeKinds)
		return v.Err()
	}
	for i := range d.Kinds {
		k := &d.Kinds[i]
		if err := k.Labels.Validate(); err != nil {
			v.Add(fmt.Errorf("kind of nodes: %w", err))
		}
		v.Require(k.MemoryMB >= 0, "nodes of %d MB: want at least 0", k.MemoryMB)
		v.Require(len(k.Excludes) <= MaxTags, "nodes with %d exclusions: want at most %d", len(k.Excludes), MaxTags)
	}
	for i := range d.Classes {
		c := &d.Classes[i]
		v.Require(len(c.Class) <= 2*MaxNameLen+1 && finite(c.RatePerS) && finite(c.MeanMs),
			"class %q: want a short name, and a finite rate and mean of at least 0", clip(c.Class))
	}
	return v.Err()
}

func (d *Digest) validateZones() error {
	if len(d.Pins) > MaxDigestZones || len(d.Speeds) > MaxDigestZones {
		return fmt.Errorf("%w: %d pins and %d speeds: want at most %d of each",
			ErrInvalid, len(d.Pins), len(d.Speeds), MaxDigestZones)
	}
	if len(d.Regions) > MaxDigestZones || len(d.InputSites) > MaxDigestZones {
		return fmt.Errorf("%w: %d regions and %d sites with inputs: want at most %d of each",
			ErrInvalid, len(d.Regions), len(d.InputSites), MaxDigestZones)
	}
	for _, zone := range slices.Concat(d.Pins, d.Regions, d.InputSites) {
		if len(zone) > MaxNameLen {
			return fmt.Errorf("%w: pin %q: want at most %d bytes", ErrInvalid, clip(zone), MaxNameLen)
		}
	}
	for _, s := range d.Speeds {
		if len(s.Zone) > MaxNameLen || s.GainPermille < 0 || s.GainPermille > MaxPermille {
			return fmt.Errorf("%w: speed of zone %q: want a short name and a gain of 0-%d",
				ErrInvalid, clip(s.Zone), MaxPermille)
		}
	}
	return nil
}

func finite(x float64) bool { return x >= 0 && !math.IsInf(x, 0) && !math.IsNaN(x) }

// Share is one row of the coordinator's plan: zone From may send work of Class to zone To. Permille is how much, in
// thousandths of what From's slots can do. It is an integer, because all replicas of the raft log must agree exactly.
type Share struct {
	Class    string `msgpack:"c" json:"class"`
	From     string `msgpack:"f" json:"from"`
	To       string `msgpack:"t" json:"to"`
	Permille int    `msgpack:"p" json:"permille"`
}

func (s Share) String() string { return fmt.Sprintf("%s:%s->%s=%d", s.Class, s.From, s.To, s.Permille) }

// Compare gives the order of the table of shares: by class, sender and receiver.
func (s Share) Compare(o Share) int {
	return cmp.Or(strings.Compare(s.Class, o.Class), strings.Compare(s.From, o.From), strings.Compare(s.To, o.To))
}
