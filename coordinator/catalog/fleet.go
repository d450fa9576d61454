package catalog

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Fleet returns the sites and revocations, sorted by key. Do not modify their values.
func (c *Catalog) Fleet() []api.Resource {
	all := make([]api.Resource, 0, len(c.fleet))
	for _, key := range slices.Sorted(maps.Keys(c.fleet)) {
		all = append(all, *c.fleet[key])
	}
	return all
}

// countForFleet updates the indexes of this file for a resource that is added, or with by = -1 removed.
func (c *Catalog) countForFleet(r *api.Resource, by int) {
	switch {
	case r.Kind.IsFleet() && by > 0: // they are replaced, but never deleted
		c.fleet[r.Key()] = r
	case r.Account != nil, r.Issuer != nil, r.Token != nil && r.Token.Role.AtJoinedSites():
		sum := c.siteSums[r.Tenant]
		sum.Add(r, by)
		c.siteSums[r.Tenant] = sum
	}
}

// SiteView describes the part of the catalog that a joined site gets.
type SiteView struct {
	// Rev is that of the site's resource, or 0 if there is none.
	Rev uint64
	// ID changes when entries join or leave that part without a new revision: with the site's tenants, and the issuers.
	ID uint64
	// AccessSum covers its accounts and tokens.
	AccessSum AccessSum
}

// SiteView returns the view of a joined site.
func (c *Catalog) SiteView(name string) (v SiteView) {
	r := c.fleet[api.ResourceKey(api.KindSite, "", name)]
	if r == nil {
		return v
	}
	v.Rev, v.ID = r.Rev, api.Hash(fmt.Sprint(r.Rev+c.offset, r.Site.Tenants, c.siteSums[""]))|1
	for _, tenant := range r.Site.Tenants {
		v.AccessSum += c.siteSums[tenant]
	}
	return v
}

// concernsSite returns a filter for the entries that a joined site may need: the settings, the shares, the issuers, and
// what belongs to its present and former tenants. It only saves round trips. The relay decides what the site gets.
func (c *Catalog) concernsSite(name string) func(*Entry) bool {
	r := c.fleet[api.ResourceKey(api.KindSite, "", name)]
	if r == nil {
		return func(*Entry) bool { return true }
	}
	hosted := map[string]bool{"": true}
	for _, tenant := range r.Site.Tenants {
		hosted[tenant] = true
	}
	for _, former := range r.Site.Former {
		hosted[former.Name] = true
	}
	return func(e *Entry) bool {
		isFleet := e.Kind == ZoneEntry || e.Kind == ResourceEntry && e.Resource.Kind.IsFleet()
		return !isFleet && hosted[e.tenant()]
	}
}

// checkSite rejects a site that has the link or a zone of another one.
func (c *Catalog) checkSite(r *api.Resource) Result {
	for _, other := range c.Fleet() {
		if other.Site == nil || other.Name == r.Name {
			continue
		}
		if slices.ContainsFunc(other.Site.Zones, r.Site.HasZone) || other.Site.Account == r.Site.Account {
			return reject(api.CodeInvalid, "site %s has a zone or the account of site %s", r.Name, other.Name)
		}
	}
	return Result{}
}

// zonesWithout returns the zones that no deletion of a tenant waits for: those of joined sites that never had it, and
// revoked ones.
func (c *Catalog) zonesWithout(tenant string) map[string]bool {
	without := map[string]bool{}
	for _, r := range c.fleet {
		var zones []string
		if r.Revocation != nil {
			zones = r.Revocation.Zones
		} else if !r.Site.EverHosted(tenant) {
			zones = r.Site.Zones
		}
		for _, zone := range zones {
			without[zone] = true
		}
	}
	return without
}

// unassign returns the commands that remove a tenant from all sites. The next tenant with its name is somebody else.
func (c *Catalog) unassign(tenant string, nowMs int64) (steps []Command) {
	for _, r := range c.Fleet() {
		if r.Site != nil && r.Site.Hosts(tenant) {
			r = r.Clone()
			others := slices.DeleteFunc(slices.Clone(r.Site.Tenants), func(name string) bool { return name == tenant })
			r.Site.Assign(others, nowMs)
			steps = append(steps, Command{Kind: SetAccess, Resource: &r})
		}
	}
	return steps
}

// JoinedZones returns the site of each zone that belongs to a joined site, unless it is revoked or was given up.
func (c *Catalog) JoinedZones() map[string]string {
	revoked, siteOf := map[string]bool{}, map[string]string{}
	for _, r := range c.fleet {
		if r.Revocation != nil {
			revoked[r.Revocation.Site] = true
		}
	}
	for _, r := range c.fleet {
		if r.Site == nil || revoked[r.Name] {
			continue
		}
		for _, zone := range r.Site.Zones {
			if e := c.entries[entryID{ZoneEntry, zone}]; e == nil || !e.Retired {
				siteOf[zone] = r.Name
			}
		}
	}
	return siteOf
}
