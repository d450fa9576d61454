package catalogcache

import (
	"iter"

	"github.com/rubato-faas/rubato/api"
)

// Resource returns one resource. Do not modify its value.
func (x *Index) Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool) {
	r, ok := x.resources.Load(api.ResourceKey(kind, tenant, name))
	if !ok {
		return api.Resource{}, false
	}
	return *r.(*api.Resource), true
}

// Resources returns the resources of a kind and a tenant, sorted by key. An empty argument means all.
func (x *Index) Resources(kind api.ResourceKind, tenant string) (out []api.Resource) {
	for r := range x.EachResource(kind, tenant) {
		out = append(out, *r)
	}
	return out
}

// HasResource reports whether Resources would return any.
func (x *Index) HasResource(kind api.ResourceKind, tenant string) bool {
	for range x.EachResource(kind, tenant) {
		return true
	}
	return false
}

// EachResource is Resources without copies. The caller must not modify them.
func (x *Index) EachResource(kind api.ResourceKind, tenant string) iter.Seq[*api.Resource] {
	return x.resourcesAfter(kind, tenant, "")
}

// resourcesAfter is EachResource for those whose keys come after the given one.
func (x *Index) resourcesAfter(kind api.ResourceKind, tenant, after string) iter.Seq[*api.Resource] {
	prefix := ""
	switch {
	case kind != "" && tenant != "":
		prefix = api.ResourceKey(kind, tenant, "")
	case kind != "":
		prefix = string(kind) + "/"
	}
	return func(yield func(*api.Resource) bool) {
		for key := range x.resourceKeys.each(prefix, after) {
			v, _ := x.resources.Load(key)
			r, exists := v.(*api.Resource)
			matches := exists && (tenant == "" || r.Tenant == tenant)
			if matches && !yield(r) {
				return
			}
		}
	}
}

func (c *Cache) changeResources(changed []api.Resource) {
	for _, r := range changed {
		c.indexAccess(r)
		if old, ok := c.Resource(r.Kind, r.Tenant, r.Name); ok {
			c.accessSum.Add(&old, -1)
		}
		c.accessSum.Add(&r, 1)
		if key := r.Key(); r.Deleted() {
			c.resources.Delete(key)
			c.resourceKeys.remove(key)
		} else {
			c.resources.Store(key, &r)
			c.resourceKeys.add(key)
		}
	}
	if len(changed) > 0 {
		c.file.noteChange()
		c.deps.Listener.ResourcesChanged(changed)
	}
}
