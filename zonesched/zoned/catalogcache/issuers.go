package catalogcache

import (
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// issuerKey is what an ID token says about its issuer.
type issuerKey struct{ url, audience string }

// Issuer returns the issuer with a URL and an audience; nil if there is none, or it was removed. Concurrent changes can
// give both to two issuers: then it returns the first by name. Do not modify it.
func (x *Index) Issuer(url, audience string) *api.Resource {
	if all := x.issuersOf(issuerKey{url, audience}); len(all) > 0 {
		return all[0]
	}
	return nil
}

func (x *Index) issuersOf(key issuerKey) []*api.Resource {
	v, _ := x.issuers.Load(key)
	all, _ := v.([]*api.Resource)
	return all
}

// indexIssuer adds r before it removes the previous value, so that an issuer is never missing while its rules change.
func (x *Index) indexIssuer(r *api.Resource) {
	others := func(key issuerKey) []*api.Resource {
		return slices.DeleteFunc(slices.Clone(x.issuersOf(key)), func(o *api.Resource) bool { return o.Name == r.Name })
	}
	var key issuerKey
	if i := r.Issuer; i != nil && i.RemovedMs == 0 {
		key = issuerKey{i.URL, i.Audience}
		all := append(others(key), r)
		slices.SortFunc(all, func(a, b *api.Resource) int { return strings.Compare(a.Name, b.Name) })
		x.issuers.Store(key, all)
	}
	old, ok := x.Resource(r.Kind, r.Tenant, r.Name)
	if !ok {
		return
	}
	previous := issuerKey{old.Issuer.URL, old.Issuer.Audience}
	switch rest := others(previous); {
	case previous == key:
	case len(rest) == 0:
		x.issuers.Delete(previous)
	default:
		x.issuers.Store(previous, rest)
	}
}
