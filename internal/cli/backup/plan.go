package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// restorePlan is what a restore will write.
type restorePlan struct {
	objects   map[*entry]bool // those that the cluster lacks
	bytes     int64
	functions []savedFunction
	replaced  map[string]uint64 // the newest versions of functions that exist with other code or settings
	resources savedResources
	access    accessPlan
	policy    map[string]string
	pool      bool
	same      int      // objects, functions and resources that are there already
	others    []string // what the cluster has besides, or with other content
	skipped   []string // sites that are left out
	// keptSources are left out because the cluster has other sources with their names.
	keptSources []string
	undone      string // see warnOfUndone
}

func (r *restorePlan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b,
		"to write: functions %d, objects and model parts %d (%s), policy settings %d; already present: %d\n",
		len(r.functions), len(r.objects), console.Size(r.bytes), countSettings(r.policy), r.same)
	if len(r.resources) > 0 {
		fmt.Fprintf(&b, "also to write: schedules %d, which fire no past ticks; secrets %d\n",
			r.resources.count(api.KindSchedule), r.resources.count(api.KindSecret))
	}
	r.printSources(&b)
	r.access.print(&b)
	if len(r.others) > 0 {
		fmt.Fprintf(&b, "only in the cluster, or different there: %s\n", abbreviate(r.others))
	}
	warnUnisolated(&b, r.functions)
	if len(r.skipped) > 0 {
		fmt.Fprintf(&b, "skipped: the objects of %s\n", strings.Join(r.skipped, ", "))
	}
	return b.String() + r.undone
}

// abbreviate lists the first few of many things.
func abbreviate(all []string) string {
	const limit = 5
	if n := len(all) - limit; n > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:limit], ", "), n)
	}
	return strings.Join(all, ", ")
}

// compare finds out what a restore will write, and what the cluster has that is not the same in the backup. It
// removes the data of deleted tenants from ix.
func (all sites) compare(ctx context.Context, ix *index, without []string) (*restorePlan, error) {
	now, err := all.hub().functions(ctx)
	if err != nil {
		return nil, err
	}
	objects := map[*site][]objectstore.Info{}
	for _, s := range all {
		if objects[s], err = s.list(ctx); err != nil {
			return nil, err
		}
	}
	access, err := all.hub().compareAccess(ctx, ix, now, objects)
	if err != nil {
		return nil, err
	}
	ix.drop(access.gone)
	plan := &restorePlan{
		objects: map[*entry]bool{}, replaced: map[string]uint64{}, policy: map[string]string{}, skipped: without,
		access: *access, same: access.same,
		undone: all.warnOfUndone(ctx, &savedCatalog{Functions: ix.Functions, Resources: ix.Resources}, now),
	}
	if err := plan.compareObjects(ctx, all, ix, objects); err != nil {
		return nil, err
	}
	err = plan.compareFunctions(ctx, all.hub(), ix, now)
	plan.others = append(plan.others, access.others...)
	return plan, err
}

func (r *restorePlan) compareObjects(ctx context.Context, all sites, ix *index,
	existing map[*site][]objectstore.Info) error {
	entries := map[[2]string]*entry{} // by site and key
	for i := range ix.Entries {
		e := &ix.Entries[i]
		if e.Kind == kindFile || e.Kind == kindUsage || slices.Contains(r.skipped, e.Site) {
			continue
		}
		if all.at(e.Site) == nil {
			return fmt.Errorf("%w: the backup contains objects of edge site %s, which is unreachable: add the "+
				"site first, or skip it with --without %[2]s", api.ErrNotFound, e.Site)
		}
		entries[[2]string{e.Site, e.Key}] = e
		r.objects[e] = true
	}
	for _, s := range all {
		for _, i := range existing[s] {
			e := entries[[2]string{s.name, i.Key}]
			if e == nil && s != all.hub() { // sites keep working while the hub is lost
				continue
			}
			if e != nil && e.Digest == i.Digest {
				delete(r.objects, e)
				r.same++
			} else if !objectstore.IsArtifact(i.Key) && !objectstore.Expires(i.Key) { // these are deleted in time
				r.others = append(r.others, "object "+strings.Replace(strings.TrimPrefix(i.Key, "t/"), "/o/", "/", 1))
			}
		}
	}
	for e := range r.objects {
		if e.Kind == kindModel {
			if _, err := all.hub().models.Stat(ctx, e.Key); err == nil { // its key is its digest
				delete(r.objects, e)
				r.same++
				continue
			}
		}
		r.bytes += e.Bytes
	}
	return nil
}

func (r *restorePlan) compareFunctions(ctx context.Context, hub *site, ix *index, now *savedCatalog) error {
	existing := map[string]*savedFunction{}
	for i := range now.Functions {
		existing[now.Functions[i].id()] = &now.Functions[i]
	}
	for i := range ix.Functions {
		f := &ix.Functions[i]
		old := existing[f.id()]
		delete(existing, f.id())
		if old != nil && old.equal(f) {
			r.same++
			continue
		}
		r.functions = append(r.functions, *f)
		if old != nil {
			r.replaced[f.id()] = old.newest()
			r.others = append(r.others, "function "+f.id())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(existing)) {
		r.others = append(r.others, "function "+id)
	}
	r.compareResources(now.Resources, ix.Resources)
	for _, k := range slices.Sorted(maps.Keys(now.Policy)) {
		if now.Policy[k] != ix.Policy[k] && k != catalog.SketchSecret {
			r.others = append(r.others, "policy setting "+k)
		}
	}
	for k, v := range ix.Policy {
		if now.Policy[k] != v {
			r.policy[k] = v
		}
	}
	pool, err := hub.pool(ctx)
	// A newer shared model is kept, unless it is empty because its trees were lost with NATS' disks.
	r.pool = ix.Pool != "" && len(pool.Trees) == 0
	return err
}

// equal compares all versions, aliases and controls.
func (f *savedFunction) equal(other *savedFunction) bool {
	encoded := func(f savedFunction) string {
		f.Versions = slices.Clone(f.Versions)
		for i := range f.Versions {
			clearDefaults(&f.Versions[i])
		}
		text, _ := json.Marshal(f) // it was JSON before, or will be
		return string(text)
	}
	return encoded(*f) == encoded(*other)
}
