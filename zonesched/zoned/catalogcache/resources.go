package catalogcache

import (
	"cmp"
	"slices"
	"sync"

	"github.com/rubato-faas/rubato/api"
)

// resourceKinds have a map each, so that listing schedules does not read all tokens. Other kinds share one.
var resourceKinds = [...]api.ResourceKind{
	api.KindSchedule, api.KindSecret, api.KindAccount, api.KindToken, api.KindIssuer, api.KindSource, api.KindSite,
	api.KindRevocation,
}

func (x *Index) ofKind(kind api.ResourceKind) *sync.Map {
	return &x.resources[slices.Index(resourceKinds[:], kind)+1]
}

// Resource returns one resource. Do not modify its value.
func (x *Index) Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool) {
	r, ok := x.ofKind(kind).Load(api.ResourceKey(kind, tenant, name))
	if !ok {
		return api.Resource{}, false
	}
	return *r.(*api.Resource), true
}

// Resources returns the resources of a kind and a tenant, sorted by key. An empty argument means all.
func (x *Index) Resources(kind api.ResourceKind, tenant string) []api.Resource {
	return x.sorted(kind, func(_ string, r *api.Resource) bool { return tenant == "" || r.Tenant == tenant })
}

// sorted returns the resources of a kind, or with "" of all kinds, that match. They are sorted by key.
func (x *Index) sorted(kind api.ResourceKind, match func(key string, r *api.Resource) bool) (out []api.Resource) {
	type keyed struct {
		key string
		r   *api.Resource
	}
	var found []keyed
	for i := range x.resources {
		if kind != "" && &x.resources[i] != x.ofKind(kind) {
			continue
		}
		for key, v := range x.resources[i].Range {
			if k := (keyed{key.(string), v.(*api.Resource)}); (kind == "" || k.r.Kind == kind) && match(k.key, k.r) {
				found = append(found, k)
			}
		}
	}
	slices.SortFunc(found, func(a, b keyed) int { return cmp.Compare(a.key, b.key) })
	out = slices.Grow(out, len(found))
	for _, k := range found {
		out = append(out, *k.r)
	}
	return out
}

func (c *Cache) changeResources(changed []api.Resource) {
	for _, r := range changed {
		c.indexAccess(r)
		if old, ok := c.Resource(r.Kind, r.Tenant, r.Name); ok {
			c.accessSum.Add(&old, -1)
		}
		c.accessSum.Add(&r, 1)
		if r.Deleted() {
			c.ofKind(r.Kind).Delete(r.Key())
		} else {
			c.ofKind(r.Kind).Store(r.Key(), &r)
		}
	}
	if len(changed) > 0 {
		c.deps.Listener.ResourcesChanged(changed)
	}
}
