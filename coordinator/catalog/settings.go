package catalog

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// singleKey is the key of the shared model, the shares and the policy settings: each of them is one entry.
const singleKey = "*"

// SketchSecret is the key of the secret from which gateways derive the tenants' salts. It is stored among the policy
// settings, because daemons of all releases already replicate, copy and back these up, and no API lists them. Its value
// is one word, so no scheduler takes it for a setting of its zone.
const SketchSecret = "sketch-secret"

func (c *Catalog) putZone(index uint64, z Zone) Result {
	old := c.entries[entryID{ZoneEntry, z.Name}]
	switch {
	case old == nil && c.names[ZoneEntry] >= MaxZoneNames:
		return reject(api.CodeOverloaded, "the catalog has %d zone names, which is its limit", MaxZoneNames)
	case old != nil && !old.Deleted && *old.Zone == z:
		return Result{Rev: old.Rev}
	case (old == nil || old.Deleted) && c.live[ZoneEntry] >= api.MaxZones:
		return reject(api.CodeOverloaded, "the catalog has %d zones, which is its limit", api.MaxZones)
	}
	c.set(&Entry{Rev: index, Kind: ZoneEntry, Key: z.Name, Zone: &z})
	return Result{Rev: index}
}

func (c *Catalog) putTenant(index uint64, name string) Result {
	old := c.entries[entryID{TenantEntry, name}]
	if old != nil && !old.Deleted {
		return Result{Rev: old.Rev}
	}
	if old == nil && c.names[TenantEntry] >= MaxTenants && c.Account(name) == nil {
		return reject(api.CodeOverloaded, `the catalog has %d tenants: further ones need "rubato tenant create"`, MaxTenants)
	}
	c.set(&Entry{Rev: index, Kind: TenantEntry, Key: name, Tenant: &Tenant{Name: name}})
	return Result{Rev: index}
}

// remove leaves a tombstone, so a zone learns of the deletion however late it pulls.
func (c *Catalog) remove(index uint64, id entryID) Result {
	if c.get(id.kind, id.key) == nil {
		return reject(api.CodeNotFound, "%v %s", id.kind, id.key)
	}
	c.set(&Entry{Rev: index, Kind: id.kind, Key: id.key, Deleted: true})
	return Result{Rev: index}
}

// Pools returns the shared models that are kept. The last one is in use. Do not modify them.
func (c *Catalog) Pools() []*Pool { return c.pools }

// Pool returns the shared model in use, or nil before the first one.
func (c *Catalog) Pool() *Pool {
	if len(c.pools) == 0 {
		return nil
	}
	return c.pools[len(c.pools)-1]
}

// PoolVersion returns the version of the shared model in use, or 0 before the first one.
func (c *Catalog) PoolVersion() uint64 {
	if p := c.Pool(); p != nil {
		return p.Version
	}
	return 0
}

// putPool replaces the shared model if its parent is the one in use. A leader that was replaced meanwhile has merged
// from an older one. It is rejected, and must merge again.
func (c *Catalog) putPool(index uint64, p Pool) Result {
	if now := c.PoolVersion(); p.Parent != now {
		return reject(api.CodeExists, "pool parent %d, but version %d is in use", p.Parent, now)
	}
	p.Manifest = slices.Clone(p.Manifest)
	return c.forcePool(index, &p)
}

func (c *Catalog) rollbackPool(index, parent, target uint64) Result {
	if now := c.PoolVersion(); parent != now {
		return reject(api.CodeExists, "pool parent %d, but version %d is in use", parent, now)
	}
	for _, p := range c.pools {
		if p.Version == target {
			return c.forcePool(index, &Pool{Parent: parent, RollbackOf: target, Digest: p.Digest, Manifest: p.Manifest})
		}
	}
	return reject(api.CodeNotFound, "pool version %d is not among the last %d", target, KeepPools)
}

func (c *Catalog) forcePool(index uint64, p *Pool) Result {
	p.Version = c.PoolVersion() + 1
	c.pools = append(slices.Clone(c.pools[max(0, len(c.pools)+1-KeepPools):]), p)
	c.set(&Entry{Rev: index, Kind: PoolEntry, Key: singleKey, Pool: p})
	return Result{Rev: index, Version: p.Version}
}

func (c *Catalog) putShares(index uint64, rows []api.Share) Result {
	for _, s := range rows {
		if c.get(ZoneEntry, s.From) == nil || c.get(ZoneEntry, s.To) == nil {
			return reject(api.CodeInvalid, "share %v names a zone that is not in the catalog", s)
		}
	}
	c.set(&Entry{Rev: index, Kind: SharesEntry, Key: singleKey, Shares: slices.Clone(rows)})
	return Result{Rev: index}
}

func (c *Catalog) putPolicy(index uint64, set map[string]string) Result {
	next := map[string]string{}
	maps.Copy(next, c.Policy())
	for _, k := range slices.Sorted(maps.Keys(set)) {
		if set[k] == "" {
			delete(next, k)
		} else {
			next[k] = set[k]
		}
	}
	if len(next) > MaxPolicyKeys {
		return reject(api.CodeOverloaded, "%d policy settings: want at most %d", len(next), MaxPolicyKeys)
	}
	c.set(&Entry{Rev: index, Kind: PolicyEntry, Key: singleKey, Policy: next})
	return Result{Rev: index}
}

// Shares returns the table of shares, in order of class, from and to. A row can name a zone that was deleted since.
func (c *Catalog) Shares() []api.Share {
	if e := c.get(SharesEntry, singleKey); e != nil {
		return e.Shares
	}
	return nil
}

// Policy returns the policy settings.
func (c *Catalog) Policy() map[string]string {
	if e := c.get(PolicyEntry, singleKey); e != nil {
		return e.Policy
	}
	return nil
}

// Zones lists the zones, in order of name.
func (c *Catalog) Zones() []Zone {
	var out []Zone
	for _, e := range sortedOfKind(maps.Values(c.zones), ZoneEntry) {
		out = append(out, *e.Zone)
	}
	return out
}

// DeletedZones lists the names of the zones that were deleted and are not retired, in order.
func (c *Catalog) DeletedZones() (names []string) {
	for _, e := range c.zones {
		if e.Deleted && !e.Retired {
			names = append(names, e.Key)
		}
	}
	slices.Sort(names)
	return names
}

// Tenants lists the tenants, in order of name.
func (c *Catalog) Tenants() []Tenant {
	var out []Tenant
	for _, e := range sortedOfKind(maps.Values(c.entries), TenantEntry) {
		out = append(out, *e.Tenant)
	}
	return out
}

// SettingKey returns the key of a policy setting, given all its words but the last, such as "mode edge t/f".
func SettingKey(about []string) string {
	return about[0] + "-" + strconv.FormatUint(api.Hash(strings.Join(about, " ")), 16)
}
