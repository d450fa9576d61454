package catalog

import (
	"reflect"

	"github.com/rubato-faas/rubato/api"
)

// resourceUsage counts a deleted resource as a name, like a deleted function: its entry stays.
func resourceUsage(r *api.Resource) Usage {
	u := Usage{Names: 1}
	if s := r.Schedule; s != nil {
		u.Bytes = 256 + len(s.Cron) + len(s.Function) + len(s.Payload) + len(s.Path)
	}
	if s := r.Secret; s != nil {
		u.Bytes = 256 + len(s.Ciphertext)
	}
	switch {
	case r.Source != nil:
		u.Bytes = sourceBytes(r.Source)
	case r.Account != nil:
		u.Bytes = 256 + (len(r.Account.Limits.Zones)+len(r.Account.Purging))*api.MaxNameLen
	case r.Token != nil:
		u.Bytes = 512
	case r.Issuer != nil:
		u.Bytes = 256 + r.Issuer.Bytes()
	case r.Site != nil:
		u.Bytes = 256 + (len(r.Site.Zones)+len(r.Site.Tenants)+len(r.Site.Former))*api.MaxNameLen
	case r.Revocation != nil:
		u.Bytes = 256 + (len(r.Revocation.Zones)+len(r.Revocation.Keys))*api.MaxNameLen
	}
	return u
}

// resourceGrowth returns what r adds to its tenant's usage.
func (c *Catalog) resourceGrowth(r *api.Resource) Usage {
	if old := c.entries[entryID{ResourceEntry, r.Key()}]; old != nil {
		return resourceUsage(r).Minus(resourceUsage(old.Resource))
	}
	return resourceUsage(r)
}

// setResource adds, changes or deletes a resource.
func (c *Catalog) setResource(index uint64, r api.Resource) Result {
	old := c.get(ResourceEntry, r.Key())
	if old == nil && r.Deleted() {
		return reject(api.CodeNotFound, "%s %s", r.Kind, r.Name)
	}
	if old != nil {
		if r.Schedule != nil && old.Resource.Schedule != nil && old.Resource.Schedule.Paused {
			r = r.Clone()
			r.Schedule.Paused = true
		}
		if was := old.Resource.Source; r.Source != nil {
			if err := CheckReplacement(r.Name, was, r.Source); err != nil {
				return reject(api.CodeInvalid, "%v", err)
			}
			r.Source.ID, r.Source.Paused = was.ID, r.Source.Paused || was.Paused
		}
		if r.Rev = old.Rev; reflect.DeepEqual(old.Resource, &r) {
			return Result{Rev: old.Rev}
		}
	}
	used, adds := c.Usage(""), c.resourceGrowth(&r)
	limits := limitsOf(c.raised, reserveOf(&r))
	if c.exceeds(used.Names, adds.Names, limits.Names) || c.exceeds(used.Bytes, adds.Bytes, limits.Bytes) {
		return reject(api.CodeOverloaded, "the catalog is full: it holds %d names and %d bytes", limits.Names, limits.Bytes)
	}
	return c.storeResource(index, r)
}

// setPaused pauses a schedule, or resumes it at sinceMs.
func (c *Catalog) setPaused(index uint64, tenant, name string, paused bool, sinceMs int64) Result {
	old := c.get(ResourceEntry, api.ResourceKey(api.KindSchedule, tenant, name))
	if old == nil {
		return reject(api.CodeNotFound, "schedule %s", name)
	}
	if old.Resource.Schedule.Paused == paused {
		return Result{Rev: old.Rev}
	}
	r := old.Resource.Clone()
	if r.Schedule.Paused = paused; !paused {
		r.Schedule.SinceMs = sinceMs
	}
	return c.storeResource(index, r)
}

func (c *Catalog) storeResource(index uint64, r api.Resource) Result {
	r.Rev = index
	c.set(&Entry{Rev: index, Kind: ResourceEntry, Key: r.Key(), Deleted: r.Deleted(), Resource: &r})
	return Result{Rev: index}
}
