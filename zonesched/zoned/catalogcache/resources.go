package catalogcache

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Resource returns one resource. Do not modify its value.
func (x *Index) Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool) {
	r, ok := x.resources.Load(api.ResourceKey(kind, tenant, name))
	if !ok {
		return api.Resource{}, false
	}
	return r.(api.Resource), true
}

// Resources returns the resources of a kind and a tenant, sorted by key. An empty argument means all.
func (x *Index) Resources(kind api.ResourceKind, tenant string) []api.Resource {
	var out []api.Resource
	for _, v := range x.resources.Range {
		if r := v.(api.Resource); (kind == "" || r.Kind == kind) && (tenant == "" || r.Tenant == tenant) {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b api.Resource) int { return cmp.Compare(a.Key(), b.Key()) })
	return out
}

func (c *Cache) changeResources(changed []api.Resource) {
	for _, r := range changed {
		c.indexAccess(r)
		if r.Deleted() {
			c.resources.Delete(r.Key())
		} else {
			c.resources.Store(r.Key(), r)
		}
	}
	if len(changed) > 0 {
		c.deps.Listener.ResourcesChanged(changed)
	}
}
