package backup

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func resources(all ...api.Resource) savedResources {
	s := savedResources{}
	s.apply(all)
	return s
}

func account(tenant string, state api.TenantState, deletedMs int64) api.Resource {
	return api.Resource{
		Kind: api.KindAccount, Tenant: tenant, Name: tenant, Account: &api.Account{State: state, DeletedMs: deletedMs},
	}
}

func token(name string, revokedMs int64) api.Resource {
	return api.Resource{
		Kind: api.KindToken, Tenant: "t", Name: name,
		Token: &api.Token{Label: "ci", Role: api.RoleDeploy, RevokedMs: revokedMs},
	}
}

func issuer(removedMs int64, tenants ...string) api.Resource {
	i := &api.Issuer{URL: "https://id.example", RemovedMs: removedMs}
	for _, tenant := range tenants {
		i.Rules = append(i.Rules, api.ClaimRule{Tenant: tenant})
	}
	return api.Resource{Kind: api.KindIssuer, Name: "i", Issuer: i}
}

// written describes the writes of a plan.
func written(p *accessPlan) string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(p.write)) {
		r := p.write[key]
		text := r.Name
		switch {
		case r.Account != nil:
			text += "=" + string(r.Account.State)
		case denies(&r):
			text += "=revoked"
		case r.Issuer != nil:
			for _, rule := range r.Issuer.Rules {
				if !rule.Disabled {
					text += "+" + rule.Tenant
				}
			}
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}

func TestRestoreGrantsNothingThatWasDeniedLater(t *testing.T) {
	t.Parallel()
	active, suspended := account("t", api.TenantActive, 0), account("t", api.TenantSuspended, 0)
	deleted, recreated := account("t", api.TenantDeleted, 5), account("t", api.TenantActive, 5)
	saved := resources(active, token("a", 0), issuer(0, "t", "u"))
	for name, c := range map[string]struct {
		in     accessSources
		want   string
		gone   bool
		others int
	}{
		"empty cluster": {in: accessSources{saved: saved}, want: "i+t+u t=active a"},
		"repeated":      {in: accessSources{saved: saved, cluster: saved}},
		"denied since":  {in: accessSources{saved: saved, cluster: resources(suspended, token("a", 1), issuer(1))}},
		"rule removed":  {in: accessSources{saved: saved, cluster: resources(active, token("a", 0), issuer(0, "u"))}},
		"only the zones know": {
			in:   accessSources{saved: saved, zones: resources(suspended, token("a", 1), token("b", 0), issuer(0, "u"))},
			want: "i+u t=suspended a=revoked",
		},
		"denied in the backup": {
			in:   accessSources{saved: resources(suspended, token("a", 1)), cluster: resources(active, token("a", 0))},
			want: "t=suspended a=revoked", others: 1,
		},
		"deleted since":   {in: accessSources{saved: saved, cluster: resources(deleted)}, want: "i+u", gone: true},
		"recreated since": {in: accessSources{saved: saved, cluster: resources(recreated)}, want: "i+u", gone: true},
		"recreated, without an account in the backup": {
			in: accessSources{zones: resources(recreated)}, want: "t=active", gone: true,
		},
		"recreated before": {in: accessSources{saved: resources(recreated, token("a", 0))}, want: "t=active a"},
		"deleted before":   {in: accessSources{saved: resources(deleted)}, want: "t=deleted", gone: true},
		"deleted before, and the name is in use": {
			in: accessSources{saved: resources(deleted), cluster: resources(recreated)}, gone: true,
		},
		"deleted before, but there is data": {
			in: accessSources{saved: resources(deleted), owners: map[string]bool{"t": true}}, want: "t=suspended", gone: true,
		},
		"only in the cluster": {in: accessSources{cluster: resources(active, token("a", 0), token("b", 1))}, others: 2},
	} {
		if p := planAccess(&c.in); written(p) != c.want || p.gone["t"] != c.gone || len(p.others) != c.others {
			t.Errorf("%s: writes %q, gone %v, others %q; want %q, %v, %d", name, written(p), p.gone, p.others, c.want,
				c.gone, c.others)
		}
	}
}

func TestRestoreListsTheTokensThatItActivates(t *testing.T) {
	t.Parallel()
	expired := token("expired", 0)
	expired.Token.ExpiresMs = 1
	in := accessSources{saved: resources(token("valid", 0), token("revoked", 1), expired), now: time.Now()}
	text := (&restorePlan{access: *planAccess(&in)}).String()
	const want = "activates token valid of tenant t: ci, with the role deploy"
	if strings.Count(text, "activates") != 1 || !strings.Contains(text, want) {
		t.Error(text)
	}
}
