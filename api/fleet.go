package api

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// The kinds of resources that decide which machines belong to the cluster. They have no tenant.
const (
	// KindSite has the name of a joined site.
	KindSite ResourceKind = "site"
	// KindRevocation is named by Revocation.ID.
	KindRevocation ResourceKind = "revocation"
)

// IsFleet reports whether the kind is KindSite or KindRevocation.
func (k ResourceKind) IsFleet() bool { return k == KindSite || k == KindRevocation }

// Limits of sites and revocations. They are part of the log's format.
const (
	// MaxSiteTenants limits the present and the former tenants of a site together.
	MaxSiteTenants = 256
	// MaxRevokedKeys limits the keys of one Revocation.
	MaxRevokedKeys = 256
)

// Site is a joined site: an edge site that is confined to some tenants. Its lists are sorted.
type Site struct {
	// Account is the public key of the NATS account that has nothing but the site's link.
	Account string   `msgpack:"a" json:"account"`
	Zones   []string `msgpack:"z" json:"zones"`
	Tenants []string `msgpack:"t,omitempty" json:"tenants,omitempty"`
	// Former are the tenants that were removed from it.
	Former []FormerTenant `msgpack:"f,omitempty" json:"former,omitempty"`
}

// FormerTenant is a tenant whose data a site must erase, and whose usage it may still report.
type FormerTenant struct {
	Name      string `msgpack:"n" json:"name"`
	RemovedMs int64  `msgpack:"r" json:"removed_ms"`
}

// HasZone reports whether a zone is at the site.
func (s *Site) HasZone(zone string) bool { return slices.Contains(s.Zones, zone) }

// Hosts reports whether a tenant is assigned to the site.
func (s *Site) Hosts(tenant string) bool { return slices.Contains(s.Tenants, tenant) }

// EverHosted reports whether a tenant is assigned to the site, or was.
func (s *Site) EverHosted(tenant string) bool {
	return s.Hosts(tenant) || slices.ContainsFunc(s.Former, func(f FormerTenant) bool { return f.Name == tenant })
}

// Assign replaces the tenants, and records those that leave.
func (s *Site) Assign(tenants []string, nowMs int64) {
	removed := map[string]int64{}
	for _, f := range s.Former {
		removed[f.Name] = f.RemovedMs
	}
	for _, name := range s.Tenants {
		removed[name] = nowMs
	}
	s.Tenants, s.Former = slices.Compact(slices.Sorted(slices.Values(tenants))), nil
	for _, name := range slices.Sorted(maps.Keys(removed)) {
		if !s.Hosts(name) {
			s.Former = append(s.Former, FormerTenant{name, removed[name]})
		}
	}
}

func (s *Site) clone() *Site {
	if s == nil {
		return nil
	}
	return &Site{s.Account, slices.Clone(s.Zones), slices.Clone(s.Tenants), slices.Clone(s.Former)}
}

// natsKey matches the public key of a NATS account or user.
var natsKey = regexp.MustCompile(`^[AU][A-Z2-7]{55}$`)

func (s *Site) validate(v *Validator, name string) {
	v.Add(CheckName("site", name))
	v.Require(name != HubName, "site %q: the hub has this name", name)
	v.Require(natsKey.MatchString(s.Account) && s.Account[0] == 'A',
		"account %q: want the public key of a NATS account", clip(s.Account))
	v.Require(len(s.Zones) > 0 && len(s.Zones) <= MaxDigestZones, "%d zones: want 1-%d", len(s.Zones), MaxDigestZones)
	v.Require(len(s.Tenants)+len(s.Former) <= MaxSiteTenants, "%d present and former tenants: want at most %d",
		len(s.Tenants)+len(s.Former), MaxSiteTenants)
	for _, zone := range s.Zones[:min(len(s.Zones), MaxDigestZones)] {
		v.Add(CheckName("zone", zone))
	}
	for _, tenant := range s.Tenants[:min(len(s.Tenants), MaxSiteTenants)] {
		v.Add(CheckName("tenant", tenant))
	}
}

// AtJoinedSites reports whether joined sites accept the catalog's credentials of this role. A site sees those that
// its callers present.
func (r Role) AtJoinedSites() bool { return r == RoleCall || r == RoleRead }

// Revocation locks NATS users out of the cluster, for good.
type Revocation struct {
	// Machine, or Site with its Zones, had the keys.
	Machine string   `msgpack:"m,omitempty" json:"machine,omitempty"`
	Site    string   `msgpack:"s,omitempty" json:"site,omitempty"`
	Zones   []string `msgpack:"z,omitempty" json:"zones,omitempty"`
	// Keys are public keys of users, or a Site.Account.
	Keys []string `msgpack:"k,omitempty" json:"keys,omitempty"`
	// BeforeMs revokes all users that were issued before this Unix time, rounded down to a second.
	BeforeMs int64 `msgpack:"b,omitempty" json:"before_ms,omitempty"`
}

// ID is a hash of the content, so no revocation can replace another.
func (r *Revocation) ID() string {
	return hashOf(slices.Concat([]string{r.Machine, r.Site, strconv.FormatInt(r.BeforeMs, 10)}, r.Zones, r.Keys)...)
}

func (r *Revocation) clone() *Revocation {
	if r == nil {
		return nil
	}
	return &Revocation{r.Machine, r.Site, slices.Clone(r.Zones), slices.Clone(r.Keys), r.BeforeMs}
}

func (r *Revocation) validate(v *Validator, name string) {
	v.Require(name == r.ID(), "revocation %q: its name is not its hash", clip(name))
	v.Require(len(r.Keys) > 0 || r.BeforeMs > 0, "a revocation needs keys or a time")
	v.Require(len(r.Keys) <= MaxRevokedKeys && len(r.Zones) <= MaxDigestZones,
		"%d keys and %d zones: want at most %d and %d", len(r.Keys), len(r.Zones), MaxRevokedKeys, MaxDigestZones)
	tooLong := func(name string) bool { return len(name) > 2*MaxNameLen }
	v.Require(!slices.ContainsFunc(append([]string{r.Machine, r.Site}, r.Zones...), tooLong), "a name is too long")
	for _, key := range r.Keys[:min(len(r.Keys), MaxRevokedKeys)] {
		v.Require(natsKey.MatchString(key), "key %q: want the public key of a NATS user or account", clip(key))
	}
}

// Credentials is what a machine reports of NATS users.
type Credentials struct {
	// IssuedMs is the Unix time at which the user in its file was issued.
	IssuedMs int64 `msgpack:"i,omitempty" json:"issued_ms,omitempty"`
	// Enforced is the revision of the last revocation that its NATS server enforces and has saved.
	Enforced uint64 `msgpack:"e,omitempty" json:"enforced,omitempty"`
}

// Machine is a machine that reports to the cluster.
type Machine struct {
	Name string `json:"name"`
	// Zone is that of the reporting daemon. It is empty for a coordinator.
	Zone string `json:"zone,omitempty"`
	// Credentials are nil if it does not run "rubato site".
	Credentials *Credentials `json:"credentials,omitempty"`
}

// Certificates are those of a machine in PEM format, by the names of their files. They are no secrets.
type Certificates map[string]string

// ErrConfined is the error of whatever may not cross the link of a joined site.
var ErrConfined = fmt.Errorf("%w: a joined site has only its own zones and tenants. For deployments, other changes "+
	"and the audit log, use a gateway of the hub or of a region", ErrDenied)
