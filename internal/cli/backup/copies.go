package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Each scheduler has a copy of the catalog, which can be newer than a backup. This file reads it as another scheduler
// does at its start.

// pageTimeout limits the wait for a page of a scheduler's catalog.
const pageTimeout = 3 * time.Second

func (s *site) pageOf(ctx context.Context, zone, cursor string) (ch wire.CatalogChanges, _ error) {
	b, err := wire.Encode(&wire.Query{Kind: "catalog", Arg: cursor, Reads: catalog.LogVersion})
	if err != nil {
		return ch, err
	}
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	b, err = s.bus.Request(ctx, wire.SubjectLeader(zone, "catalog"), b)
	if err == nil {
		err = wire.Decode(b, &ch)
	}
	return ch, err
}

func (s *site) resourcesOf(ctx context.Context, zone string) (savedResources, error) {
	all := savedResources{}
	for after := ""; ; {
		ch, err := s.pageOf(ctx, zone, "~"+after)
		all.apply(ch.Resources)
		if err != nil || !ch.More || len(ch.Resources) == 0 {
			return all, err
		}
		after = ch.Resources[len(ch.Resources)-1].Key()
	}
}

// functionsOf returns the newest version of each function.
func (s *site) functionsOf(ctx context.Context, zone string) (all []api.Function, _ error) {
	for after := ""; ; after = all[len(all)-1].ID() {
		ch, err := s.pageOf(ctx, zone, after)
		all = append(all, ch.Functions...)
		if err != nil || !ch.More || len(ch.Functions) == 0 {
			return all, err
		}
	}
}

// warnOfUndone describes what each site still uses, although neither the backup nor the hub has it.
func (all sites) warnOfUndone(ctx context.Context, saved, hub *savedCatalog) string {
	var b strings.Builder
	for _, s := range all[1:] {
		functions, functionsErr := s.functionsOf(ctx, s.zone)
		resources, err := s.resourcesOf(ctx, s.zone)
		if err := cmp.Or(functionsErr, err); err != nil {
			fmt.Fprintf(&b, "warning: site %s may run what the backup lacks: no scheduler replies (%v)\n", s.name, err)
		} else if lost := missingIn(functions, resources, saved, hub); len(lost) > 0 {
			fmt.Fprintf(&b, "warning: site %s has the following, which the backup lacks. Restarting its schedulers after "+
				"the restore removes or reverts them, so deploy them again first:\n  %s\n", s.name, strings.Join(lost, "\n  "))
		}
	}
	return b.String()
}

// missingIn names the functions, secrets, schedules and sources that none of the catalogs has in this state.
func missingIn(functions []api.Function, resources savedResources, catalogs ...*savedCatalog) (lost []string) {
	for i := range functions {
		f := &functions[i]
		has := func(c *savedCatalog) bool { return c.newest(f.ID()) >= f.Version }
		if !f.IsModel() && !slices.ContainsFunc(catalogs, has) { // models are discovered again
			lost = append(lost, fmt.Sprintf("function %s, version %d", f.ID(), f.Version))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(resources)) {
		r := resources[key]
		has := func(c *savedCatalog) bool { return sameResource(r, c.Resources[key]) }
		if !r.Kind.IsAccess() && !slices.ContainsFunc(catalogs, has) {
			lost = append(lost, describe(&r))
		}
	}
	return lost
}

// newest returns the number of a function's newest version, or 0.
func (c *savedCatalog) newest(id string) uint64 {
	i, found := sort.Find(len(c.Functions), func(i int) int { return strings.Compare(id, c.Functions[i].id()) })
	if !found {
		return 0
	}
	return c.Functions[i].newest()
}

// sameResource compares secrets by their modification time, since the relay encrypts them again for each joined site.
func sameResource(a, b api.Resource) bool {
	if a.Secret != nil && b.Secret != nil {
		return a.Secret.ModifiedMs == b.Secret.ModifiedMs
	}
	return reflect.DeepEqual(a, b)
}
