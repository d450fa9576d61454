package catalog

import (
	"cmp"
	"maps"

	"github.com/rubato-faas/rubato/api"
)

// Usage is what functions use of the catalog: one, those of a tenant, or all.
type Usage struct {
	Functions int `json:"functions"`
	// Names also counts deleted functions, and resources: see MaxFunctions.
	Names    int `json:"names"`
	Versions int `json:"versions"`
	Bytes    int `json:"settings_bytes"` // of the versions' settings, not of their code
}

// Plus returns the sum.
func (u Usage) Plus(o Usage) Usage { return u.add(o, 1) }

// Minus returns the difference.
func (u Usage) Minus(o Usage) Usage { return u.add(o, -1) }

func (u Usage) add(o Usage, by int) Usage {
	return Usage{
		Functions: u.Functions + by*o.Functions, Names: u.Names + by*o.Names, Versions: u.Versions + by*o.Versions,
		Bytes: u.Bytes + by*o.Bytes,
	}
}

// usage is zero for a name that was never used.
func (f *FunctionVersions) usage() Usage {
	if f.Last == 0 {
		return Usage{}
	}
	return Usage{Functions: min(len(f.Versions), 1), Names: 1, Versions: len(f.WithCandidate()), Bytes: f.size()}
}

// Usage returns what a tenant has. With an empty tenant it returns what all have.
func (c *Catalog) Usage(tenant string) Usage {
	if tenant != "" {
		return c.usage[tenant]
	}
	return Usage{
		Functions: c.live[FunctionEntry], Names: c.names[FunctionEntry] + c.names[ResourceEntry],
		Versions: c.versions, Bytes: c.bytes,
	}
}

// InheritedNames returns how many of a tenant's Usage.Names are left from a deleted tenant with its name. Those are the
// deleted entries and revoked tokens from before its first deployment, which adds its TenantEntry again.
func (c *Catalog) InheritedNames(tenant string) (names int) {
	account := c.get(ResourceEntry, api.ResourceKey(api.KindAccount, tenant, tenant))
	if account == nil || account.Resource.Account.DeletedMs == 0 {
		return 0
	}
	since := cmp.Or(c.get(TenantEntry, tenant), account).Rev
	for e := range c.entriesOf(tenant) {
		r := e.Resource
		isRevoked := r != nil && r.Token != nil && r.Token.RevokedMs != 0
		if e.Kind != TenantEntry && e.Rev < since && (e.Deleted || isRevoked) {
			names++
		}
	}
	return names
}

// Usages returns what each tenant has.
func (c *Catalog) Usages() map[string]Usage {
	all := maps.Clone(c.usage)
	delete(all, "") // issuers, sites and revocations
	return all
}

// Growth returns what a command adds to its tenant's usage if the limits allow it. That is nothing if the command is
// invalid, or is a retry of an applied one. Parts that shrink are negative.
func (c *Catalog) Growth(cmd *Command) (tenant string, by Usage) {
	if cmd.Validate() != nil {
		return "", Usage{}
	}
	if _, repeated := c.requests.find(requestKey(cmd)); repeated && cmd.RequestID != "" {
		return "", Usage{}
	}
	switch cmd.Kind {
	case PutFunction:
		old := c.anyFunction(cmd.Function.ID())
		return cmd.Function.Tenant, old.deployed(cmd).usage().Minus(old.usage())
	case SetResource:
		return cmd.Resource.Tenant, c.resourceGrowth(cmd.Resource)
	case PublishVersion, PutAlias:
		if old := c.Function(cmd.Tenant, cmd.Name); old != nil {
			if next, r := old.changed(cmd); r.Code == api.CodeOK {
				return cmd.Tenant, next.usage().Minus(old.usage())
			}
		}
	}
	return "", Usage{}
}
