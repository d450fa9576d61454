package backup

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// accessSources are what a restore knows of accounts, tokens and issuers.
type accessSources struct {
	saved, cluster savedResources
	// zones is a scheduler's copy. If the coordinators have lost their data, it has the changes since the backup.
	zones savedResources
	// owners are the tenants that have functions or objects in the cluster.
	owners map[string]bool
	now    time.Time
}

// accessPlan is what a restore does about accounts, tokens and issuers. It never grants what was denied later.
type accessPlan struct {
	write savedResources
	// late has the keys of revoked tokens that nobody here accepts. They are written after the functions: they may have
	// filled the catalog beyond its limits, which only tokens can do.
	late map[string]bool
	// gone are the tenants of which nothing is restored: they were deleted before the backup, or since.
	gone map[string]bool
	// spared are those of them that are suspended instead, because the cluster has data that may be a new tenant's.
	spared []string
	same   int
	others []string // as in restorePlan
	now    time.Time
}

// known returns the present state of a resource. It has no value if only the backup has it.
func (in *accessSources) known(key string) api.Resource {
	if r, ok := in.cluster[key]; ok {
		return r
	}
	return in.zones[key]
}

func planAccess(in *accessSources) *accessPlan {
	p := &accessPlan{write: savedResources{}, gone: map[string]bool{}, late: map[string]bool{}, now: in.now}
	all := savedResources{}
	for _, from := range []savedResources{in.zones, in.cluster, in.saved} {
		maps.Copy(all, from)
	}
	for key, r := range all {
		if r.Kind == api.KindAccount && deletedSince(in.saved[key].Account, in.known(key).Account) {
			p.gone[r.Tenant] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if !all[key].Kind.IsAccess() {
			continue
		}
		old, exists := in.cluster[key]
		_, saved := in.saved[key]
		r, wanted := p.target(in, key, all[key])
		switch {
		case !wanted:
			if exists && !saved && !p.gone[old.Tenant] && !denies(&old) {
				p.others = append(p.others, describe(&old))
			}
		case reflect.DeepEqual(r, old):
			p.same++
		default:
			known := in.known(key)
			isAccepted := known.Token != nil && !denies(&known)
			p.late[key] = r.Token != nil && denies(&r) && !isAccepted
			if p.write[key] = r; exists && r.Account != nil {
				p.others = append(p.others, describe(&old))
			}
		}
	}
	return p
}

// deletedSince reports whether a tenant is deleted in the backup or now, or was deleted in between. Each may be nil.
func deletedSince(saved, now *api.Account) bool {
	return saved.Gone() || now.Gone() || now != nil && now.DeletedMs > cmp.Or(saved, &api.Account{}).DeletedMs
}

// denies reports whether a resource only takes access away.
func denies(r *api.Resource) bool {
	return r.Account.Blocked() || r.Revocation != nil ||
		r.Token != nil && r.Token.RevokedMs != 0 || r.Issuer != nil && r.Issuer.RemovedMs != 0
}

// target returns what the cluster should have under a key. r is the backup's resource if it has one. wanted is false if
// the restore leaves the key alone.
func (p *accessPlan) target(in *accessSources, key string, r api.Resource) (_ api.Resource, wanted bool) {
	known := in.known(key)
	_, exists := in.cluster[key]
	if _, saved := in.saved[key]; !saved {
		return known, !exists && (denies(&known) || known.Account != nil && p.gone[known.Tenant])
	}
	switch r = r.Clone(); {
	case r.Account != nil:
		r.Account = p.account(r.Tenant, r.Account, known.Account, in.owners[r.Tenant])
	case denies(&known):
		r = known
	case r.Token != nil:
		return r, !p.gone[r.Tenant] || denies(&r)
	case exists: // an older issuer could have a rule that was removed, and an older site such a tenant
		r = known
	case r.Site != nil:
		if known.Site != nil {
			r = known.Clone()
		}
		tenants := slices.DeleteFunc(slices.Clone(r.Site.Tenants), func(tenant string) bool { return p.gone[tenant] })
		r.Site.Assign(tenants, p.now.UnixMilli())
	case r.Revocation != nil:
	default:
		if known.Issuer != nil {
			r = known.Clone()
		}
		for i := range r.Issuer.Rules {
			rule := &r.Issuer.Rules[i]
			rule.Disabled = rule.Disabled || p.gone[rule.Tenant]
		}
	}
	return r, true
}

// account merges a saved account, which it may change, with the present one, which may be nil.
func (p *accessPlan) account(tenant string, saved, now *api.Account, hasData bool) *api.Account {
	switch {
	case now == nil:
		if saved.Gone() && hasData {
			saved.State, p.spared = api.TenantSuspended, append(p.spared, tenant)
		}
	case p.gone[tenant]:
		return now
	case now.Blocked() || saved.State == now.State:
		saved.State, saved.SinceMs = now.State, now.SinceMs
	default:
		saved.SinceMs = max(p.now.UnixMilli(), now.SinceMs+1)
	}
	return saved
}

// describe names a resource in messages.
func describe(r *api.Resource) string {
	if r.Kind == api.KindAccount || r.Tenant == "" {
		return fmt.Sprintf("%s %s", r.Kind, r.Name)
	}
	return fmt.Sprintf("%s %s/%s", r.Kind, r.Tenant, r.Name)
}

// print lists every credential that becomes valid: it may have been revoked after the backup.
func (p *accessPlan) print(w io.Writer) {
	if len(p.write) > 0 {
		fmt.Fprintf(w, "also to write: tenants %d, tokens %d, issuers %d\n", p.write.count(api.KindAccount),
			p.write.count(api.KindToken), p.write.count(api.KindIssuer))
	}
	lockedOut := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(p.write)) {
		switch r := p.write[key]; {
		case r.Revocation != nil:
			lockedOut[cmp.Or(r.Revocation.Site, r.Revocation.Machine, "users from before a renewal")] = true
		case denies(&r):
		case r.Token != nil && (r.Token.ExpiresMs == 0 || r.Token.ExpiresMs > p.now.UnixMilli()):
			fmt.Fprintf(w, "activates token %s of tenant %s: %s, with the role %s\n", r.Name, r.Tenant, r.Token.Label,
				r.Token.Role)
		case r.Issuer != nil:
			fmt.Fprintf(w, "activates issuer %s: %q, with %d rules\n", r.Name, r.Issuer.URL, len(r.Issuer.Rules))
		}
	}
	if len(lockedOut) > 0 {
		fmt.Fprintf(w, "first revokes again: %s\n", abbreviate(slices.Sorted(maps.Keys(lockedOut))))
	}
	if len(p.gone) > 0 {
		fmt.Fprintf(w, "skipped: the data of deleted tenants: %s\n", abbreviate(slices.Sorted(maps.Keys(p.gone))))
	}
	if len(p.spared) > 0 {
		fmt.Fprintf(w, "warning: these tenants are deleted in the backup, but have data in the cluster, so they are only "+
			"suspended: %s. Delete or resume them with \"rubato tenant\"\n", strings.Join(p.spared, ", "))
	}
}

// goneTenants returns the tenants that are deleted, or being deleted.
func (c *savedCatalog) goneTenants() map[string]bool {
	gone := map[string]bool{}
	for _, r := range c.Resources {
		if r.Account.Gone() {
			gone[r.Tenant] = true
		}
	}
	return gone
}

// drop removes the functions, schedules, sources, secrets and policy settings of some tenants.
func (c *savedCatalog) drop(tenants map[string]bool) {
	c.Functions = slices.DeleteFunc(c.Functions, func(f savedFunction) bool { return tenants[f.Versions[0].Tenant] })
	maps.DeleteFunc(c.Resources, func(_ string, r api.Resource) bool { return tenants[r.Tenant] && !r.Kind.IsAccess() })
	maps.DeleteFunc(c.Policy, func(_, value string) bool { return tenants[catalog.SettingTenant(value)] })
}

// drop also removes their objects.
func (ix *index) drop(tenants map[string]bool) {
	ix.savedCatalog.drop(tenants)
	ix.Entries = slices.DeleteFunc(ix.Entries, func(e entry) bool {
		return e.Kind == kindObject && tenants[objectstore.TenantOf(e.Key)]
	})
}
