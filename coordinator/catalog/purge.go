package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// A deletion has no state beside the catalog, so any leader can continue it. It begins when an account becomes
// api.TenantDeleting, and nothing of the tenant can be added from then on. The coordinators' leader commits PurgeSteps,
// and each zone commits ConfirmPurge.

// setAccount replaces the account old, which may be nil, and keeps track of its deletion.
func (c *Catalog) setAccount(index uint64, r api.Resource, old *api.Account) Result {
	a := r.Account
	if a.Purging = nil; old != nil {
		a.DeletedMs, a.Purging = max(a.DeletedMs, old.DeletedMs), old.Purging
	}
	switch deleting := old != nil && old.State == api.TenantDeleting; {
	case a.Gone() && !old.Gone():
		if old != nil || a.DeletedMs == 0 { // otherwise it comes from a backup
			a.DeletedMs = max(a.DeletedMs+1, a.SinceMs)
		}
		if old != nil || a.State == api.TenantDeleting {
			a.Purging = c.zonesWithData(r.Name)
		}
	case deleting && !a.Gone():
		return reject(api.CodeInvalid, "tenant %s is being deleted, which cannot be undone", r.Name)
	case deleting:
		a.DeletedMs = old.DeletedMs
	}
	if a.State != api.TenantDeleted {
		return c.setResource(index, r)
	}
	if len(a.Purging) > 0 || c.usage[r.Name].Functions > 0 {
		return reject(api.CodeInvalid, "the deletion of tenant %s is not complete", r.Name)
	}
	c.requests.forget(r.Name) // the next tenant with this name may choose the same request IDs
	return c.setResource(index, r)
}

// zonesWithData lists the zones that a deletion waits for, sorted. They include those that were removed for their
// silence: a site that is offline still has its data.
func (c *Catalog) zonesWithData(tenant string) (names []string) {
	without := c.zonesWithout(tenant)
	for name, e := range c.zones {
		if !e.Retired && !without[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (c *Catalog) confirmPurge(index uint64, tenant, zone string, deletedMs int64) Result {
	e := c.get(ResourceEntry, api.ResourceKey(api.KindAccount, tenant, tenant))
	if e == nil || e.Resource.Account.DeletedMs != deletedMs || deletedMs == 0 {
		return reject(api.CodeNotFound, "deletion %d of tenant %s", deletedMs, tenant)
	}
	i, waits := slices.BinarySearch(e.Resource.Account.Purging, zone)
	if !waits {
		return Result{Rev: e.Rev}
	}
	r := e.Resource.Clone()
	if r.Account.Purging = slices.Delete(r.Account.Purging, i, i+1); len(r.Account.Purging) == 0 {
		r.Account.Purging = nil // as after a snapshot
	}
	return c.storeResource(index, r)
}

func (c *Catalog) retireZone(index uint64, name string) Result {
	switch e := c.entries[entryID{ZoneEntry, name}]; {
	case e == nil:
		return reject(api.CodeNotFound, "zone %s", name)
	case e.Retired:
		return Result{Rev: e.Rev}
	}
	c.set(&Entry{Rev: index, Kind: ZoneEntry, Key: name, Deleted: true, Retired: true})
	return Result{Rev: index}
}

// checkGone rejects a command that adds or changes something of a tenant that is deleted, or being deleted.
func (c *Catalog) checkGone(cmd *Command) Result {
	for _, tenant := range cmd.beneficiaries() {
		if c.Account(tenant).Gone() {
			return reject(api.CodeInvalid, "tenant %s is deleted, or being deleted", tenant)
		}
	}
	return Result{}
}

// beneficiaries returns the tenants that get something from the command.
func (c *Command) beneficiaries() (tenants []string) {
	switch c.Kind {
	case PutFunction:
		return []string{c.Function.Tenant}
	case PutTenant, PublishVersion, PutAlias, SetMaxRunning, SetAsync, SetPrivate, Restart, ResumeSchedule, ResumeSource,
		SetEagerForwarding, SetMark:
		return []string{c.Tenant}
	case SetResource, SetAccess:
		return beneficiaries(c.Resource)
	}
	return nil
}

// beneficiaries returns the tenants whose deletion must change a resource.
func beneficiaries(r *api.Resource) (tenants []string) {
	switch {
	case r.Schedule != nil, r.Source != nil, r.Secret != nil, r.Token != nil && r.Token.RevokedMs == 0:
		return []string{r.Tenant}
	case r.Issuer != nil && r.Issuer.RemovedMs == 0:
		for _, rule := range r.Issuer.Rules {
			if !rule.Disabled {
				tenants = append(tenants, rule.Tenant)
			}
		}
	}
	return tenants
}

// Deleting returns the number of tenants that are being deleted.
func (c *Catalog) Deleting() int { return len(c.deleting) }

// PurgeSteps returns the next commands, at most limit, for the tenants that are being deleted. Commit them, and ask
// again. There are none while the deletions only wait for zones.
func (c *Catalog) PurgeSteps(nowMs int64, limit int) (steps []Command) {
	deleting := slices.Sorted(maps.Keys(c.deleting))
	entries := slices.Collect(c.entriesOf("")) // the issuers and the settings can name a tenant
	for _, tenant := range deleting {
		entries = slices.AppendSeq(entries, c.entriesOf(tenant))
	}
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Compare(a.Rev, b.Rev) })
	for _, e := range entries {
		cmd, needed := c.purgeStep(e, c.deleting, nowMs)
		if needed && !e.Deleted {
			steps = append(steps, cmd)
		}
	}
	slices.SortStableFunc(steps, func(a, b Command) int { return purgeOrder(a.Kind) - purgeOrder(b.Kind) })
	if len(steps) == 0 {
		for _, tenant := range deleting {
			account := c.get(ResourceEntry, api.ResourceKey(api.KindAccount, tenant, tenant))
			steps = append(steps, c.lastSteps(account.Resource, nowMs)...)
		}
	}
	return steps[:min(len(steps), limit)]
}

// purgeOrder puts credentials first, and a tenant's entry after its functions.
func purgeOrder(k Kind) int {
	return slices.Index([]Kind{SetAccess, DeleteFunction, SetResource, PutPolicy, DeleteTenant}, k)
}

// purgeStep returns the command that removes the deleting tenants from an entry.
func (c *Catalog) purgeStep(e *Entry, deleting map[string]bool, nowMs int64) (cmd Command, needed bool) {
	switch e.Kind {
	case FunctionEntry:
		return Command{Kind: DeleteFunction, Tenant: e.Function.Tenant, Name: e.Function.Name}, deleting[e.Function.Tenant]
	case TenantEntry:
		return Command{Kind: DeleteTenant, Tenant: e.Key}, deleting[e.Key]
	case PolicyEntry:
		cmd = Command{Kind: PutPolicy, Policy: map[string]string{}}
		for key, value := range e.Policy {
			if deleting[SettingTenant(value)] {
				cmd.Policy[key] = ""
			}
		}
		return cmd, len(cmd.Policy) > 0
	case ResourceEntry:
		if slices.ContainsFunc(beneficiaries(e.Resource), func(tenant string) bool { return deleting[tenant] }) {
			return c.withdraw(e.Resource.Clone(), nowMs), true
		}
	}
	return cmd, false
}

// SettingTenant returns the tenant of a policy setting for one function, "mode ZONE TENANT/FUNCTION MODE", or else "".
func SettingTenant(value string) (tenant string) {
	if w := strings.Fields(value); len(w) == 4 && w[0] == "mode" {
		tenant, _, _ = strings.Cut(w[2], "/")
	}
	return tenant
}

// withdraw returns the command that revokes a token, disables an issuer's rules, or deletes any other resource.
func (c *Catalog) withdraw(r api.Resource, nowMs int64) Command {
	switch {
	case r.Token != nil:
		r.Token.RevokedMs, r.Token.AWS = nowMs, nil
	case r.Issuer != nil:
		for i := range r.Issuer.Rules {
			rule := &r.Issuer.Rules[i]
			rule.Disabled = rule.Disabled || c.Account(rule.Tenant).Gone()
		}
	default:
		r.Schedule, r.Source, r.Secret = nil, nil, nil
		return Command{Kind: SetResource, Tenant: r.Tenant, Resource: &r}
	}
	return Command{Kind: SetAccess, Tenant: r.Tenant, Resource: &r}
}

// lastSteps stops the wait for retired and revoked zones, or completes a deletion that waits for no zone.
func (c *Catalog) lastSteps(account *api.Resource, nowMs int64) (steps []Command) {
	a := account.Account
	if len(a.Purging) == 0 {
		r := account.Clone()
		r.Account = &api.Account{State: api.TenantDeleted, SinceMs: nowMs, DeletedMs: a.DeletedMs}
		return append(c.unassign(r.Name, nowMs), Command{Kind: SetAccess, Tenant: r.Name, Resource: &r})
	}
	without := c.zonesWithout(account.Name)
	for _, zone := range a.Purging {
		if e := c.entries[entryID{ZoneEntry, zone}]; e != nil && e.Retired || without[zone] {
			steps = append(steps, Command{Kind: ConfirmPurge, Tenant: account.Name, Name: zone, Target: uint64(a.DeletedMs)})
		}
	}
	return steps
}
