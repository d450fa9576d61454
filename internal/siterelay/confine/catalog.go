package confine

import (
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func announce(s *Scope, _ *Message, a *wire.Announce) bool {
	a.Shares, a.PullShares = nil, true // its own rows come with the catalog
	a.Failing = slices.DeleteFunc(a.Failing, func(id string) bool { return !s.owns(id) })
	return a.Ask == ""
}

func digest(s *Scope, _ *Message, d *api.Digest) bool {
	d.Site, d.Region, d.SiteRole, d.Tier, d.Joined, d.Link = s.Name, s.Name, "", api.TierEdge, true, s.Load
	d.Classes = slices.DeleteFunc(d.Classes, func(c api.ClassLoad) bool { return !s.owns(c.Class) })
	d.Outages = slices.DeleteFunc(d.Outages, func(o api.Outage) bool { return !s.owns(o.Function) })
	d.Working = slices.DeleteFunc(d.Working, func(id string) bool { return !s.owns(id) })
	return s.isOwnZone(d.Zone)
}

// control lets a site confirm deletions, and store the settings of its zones.
func control(s *Scope, _ *Message, c *wire.Control) bool {
	asked, err := catalog.DecodeCommand(c.Command)
	cmd := catalog.Command{Kind: asked.Kind} // both kinds are idempotent without a request ID
	switch {
	case err != nil:
		return false
	case asked.Kind == catalog.ConfirmPurge && s.HasZone(asked.Name) && s.EverHosted(asked.Tenant):
		cmd.Tenant, cmd.Name, cmd.Target = asked.Tenant, asked.Name, asked.Target
	case asked.Kind == catalog.PutPolicy && s.ownsSettings(asked.Policy):
		cmd.Policy = asked.Policy
	default:
		return false
	}
	*c = wire.Control{Reads: c.Reads, Author: wire.SiteAuthor + s.Name}
	c.Command, err = catalog.EncodeCommand(cmd)
	return err == nil
}

// ownsSettings reports whether all settings are those of whole zones of the site. With those of single functions, it
// could fill the table that all zones share.
func (s *Scope) ownsSettings(settings map[string]string) bool {
	own := 0
	for _, zone := range s.Zones {
		for _, kind := range []string{"policy", "mode", "trial", "drain"} {
			value, set := settings[catalog.SettingKey([]string{kind, zone})]
			w := strings.Fields(value)
			removed := set && value == ""
			matchesKey := len(w) == 3 && w[0] == kind && w[1] == zone
			if removed || matchesKey {
				own++
			}
		}
	}
	return own == len(settings)
}

func catalogPull(s *Scope, _ *Message, p *wire.CatalogPull) bool {
	p.Site = s.Name
	return s.isOwnZone(p.Zone)
}

// catalogChanges cuts a page down to the site's tenants. It denies the page while the leader has other tenants for the
// site than this replica: the site would never ask for those entries again.
func catalogChanges(s *Scope, _ *Message, ch *wire.CatalogChanges) bool {
	ch.Functions = slices.DeleteFunc(ch.Functions, func(f api.Function) bool { return !s.Hosts(f.Tenant) })
	ch.Deleted = slices.DeleteFunc(ch.Deleted, func(id string) bool { return !s.owns(id) })
	maps.DeleteFunc(ch.Published, func(id string, _ api.Published) bool { return !s.owns(id) })
	maps.DeleteFunc(ch.Policy, func(key, value string) bool {
		w := strings.Fields(value)
		return key != catalog.SketchSecret && (len(w) != 3 || !s.HasZone(w[1]))
	})
	all := ch.Resources
	ch.Resources = nil
	for _, former := range s.Former {
		if ch.Reset {
			ch.Resources = append(ch.Resources, erased(former))
		}
	}
	for _, r := range all {
		if s.cutResource(&r) {
			ch.Resources = append(ch.Resources, r)
		}
	}
	return ch.SiteRev == s.Rev
}

// erased returns the account that makes a site erase a former tenant. Without a revision, it is in no checksum.
func erased(former api.FormerTenant) api.Resource {
	account := &api.Account{State: api.TenantDeleted, DeletedMs: former.RemovedMs}
	return api.Resource{Kind: api.KindAccount, Tenant: former.Name, Name: former.Name, Account: account}
}

// cutResource removes from a resource what the site must not get, and reports whether it gets the rest.
func (s *Scope) cutResource(r *api.Resource) bool {
	switch {
	case r.Issuer != nil:
		return s.cutIssuer(r)
	case r.Account != nil:
		return s.cutAccount(r)
	case !s.Hosts(r.Tenant):
		return false
	case r.Token != nil:
		r.Token.AWS = nil
		return r.Token.Role.AtJoinedSites()
	case r.Secret != nil:
		id, sealed, err := s.Secrets.Reseal(s.Account, r.Secret.KeyID, r.Tenant, r.Name, r.Secret.Ciphertext)
		if err == nil { // otherwise the site reports the key that is missing
			r.Secret.KeyID, r.Secret.Ciphertext = id, sealed
		}
	}
	return r.Kind == api.KindSecret || r.Kind == api.KindSchedule || r.Kind == api.KindSource
}

// cutAccount leaves of a former tenant only its deletion, which the site must confirm.
func (s *Scope) cutAccount(r *api.Resource) bool {
	a := r.Account
	a.Purging = slices.DeleteFunc(a.Purging, func(zone string) bool { return !s.HasZone(zone) })
	if s.Hosts(r.Tenant) {
		return true
	}
	r.Rev, r.Account = 0, &api.Account{State: a.State, DeletedMs: a.DeletedMs, Purging: a.Purging}
	return a.Gone() && s.EverHosted(r.Tenant)
}

// cutIssuer keeps the rules of the site's tenants. Those for other roles than calling and reading reject.
func (s *Scope) cutIssuer(r *api.Resource) bool {
	rules := slices.DeleteFunc(r.Issuer.Rules, func(rule api.ClaimRule) bool { return !s.Hosts(rule.Tenant) })
	for i := range rules {
		rules[i].Disabled = rules[i].Disabled || !rules[i].Role.AtJoinedSites()
	}
	r.Rev, r.Issuer.Rules = 0, rules // see catalog.SiteView
	return len(rules) > 0
}
