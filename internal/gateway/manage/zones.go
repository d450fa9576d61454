package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// zones queries the leaders of this zone and of the others.
type zones struct {
	admin *admin.Client
	own   string // the name of this zone
	place places.Place
}

// checkRuns rejects this zone as the place of something if it runs no functions. flag names another zone.
func (z zones) checkRuns(zone, flag string) error {
	if z.place.RunsFunctions() || zone != z.own {
		return nil
	}
	advice := "use a region's gateway"
	if flag != "" {
		advice += ", or name a region's zone with " + flag
	}
	return fmt.Errorf("%w: zone %s is the control plane, and runs no functions: %s", api.ErrInvalid, zone, advice)
}

// queryAllTimeout limits the wait for the replies of all zones.
const queryAllTimeout = time.Second

// all returns this zone, and the others if the coordinators list them.
func (z zones) all(ctx context.Context) fanout.Zones {
	return fanout.All(ctx, z.own, placeTimeout, z.admin.OtherZones)
}

// of is all, without the joined sites that lack a tenant, or that of a function "tenant/name".
func (z zones) of(ctx context.Context, tenant string) fanout.Zones {
	all := z.all(ctx)
	all.Names = z.admin.Hosting(all.Names, tenant)
	return all
}

// checkHosts rejects zones of the joined sites that lack a tenant.
func (z zones) checkHosts(tenant string, names ...string) error {
	hosting := z.admin.Hosting(names, tenant)
	for _, zone := range names {
		if !slices.Contains(hosting, zone) {
			return fmt.Errorf("%w: tenant %s is not assigned to the site of zone %s", api.ErrDenied, tenant, zone)
		}
	}
	return nil
}

// askAbout asks zones about a tenant, or about the function "tenant/name".
func askAbout[T any](ctx context.Context, in fanout.Zones, name string,
	query func(ctx context.Context, zone, name string) (T, error)) *fanout.Result[T] {
	return fanout.Ask(ctx, in, queryAllTimeout, func(ctx context.Context, zone string) (T, error) {
		return query(ctx, zone, name)
	})
}

// largestNodes asks the allowed zones, or without any all, for their largest node of each kind.
func (z zones) largestNodes(
	ctx context.Context, tenant string, allowed []string,
) (nodes []zoneview.Node, missing []string) {
	found := fanout.Ask(ctx, z.of(ctx, tenant).Among(allowed), queryAllTimeout, z.admin.LargestNodes)
	return slices.Concat(found.Values...), found.Missing
}

// placeTimeout limits how long a deployment waits for the zones' lists of nodes.
const placeTimeout = 2 * time.Second

// placeable rejects a function that no node of its zones can run. Lost and drained nodes count, too, because they
// may come back. If there are no nodes yet, nothing is rejected: calls report what is missing. The same holds if only
// zones that do not reply could have such a node; silent then names them.
func (z zones) placeable(ctx context.Context, f *api.Function) (silent []string, err error) {
	if len(z.admin.Hosting(f.Sites, f.Tenant)) == 0 && len(f.Sites) > 0 {
		return nil, z.checkHosts(f.Tenant, f.Sites...)
	}
	f = asStored(f)
	nodes, largest, required := 0, 0, f.Requires()
	var reasons []string
	fits := func(ctx context.Context, zone string) bool {
		if !api.ZoneAllowed(f.Sites, zone) {
			return false
		}
		all, err := z.admin.LargestNodes(ctx, zone)
		if err != nil {
			silent = append(silent, "zone "+zone)
			return false
		}
		nodes += len(all)
		for i := range all {
			if all[i].Suits(f, &required) {
				largest = max(largest, all[i].MemMB)
			} else if all[i].Labels.Meet(&required) {
				reasons = append(reasons, all[i].Restrictions.Forbids(f))
			}
		}
		return largest >= f.MemoryMB
	}
	anyFits := func(zones ...string) bool {
		ctx, cancel := context.WithTimeout(ctx, placeTimeout)
		defer cancel()
		return slices.ContainsFunc(zones, func(zone string) bool { return fits(ctx, zone) })
	}
	if anyFits(z.own) { // the usual case: other zones need not be asked
		return nil, nil
	}
	others, err := z.admin.OtherZones(ctx) // it waits for an election
	switch {
	case err != nil:
		return append(silent, "the coordinators"), nil
	case anyFits(z.admin.Hosting(others, f.Tenant)...):
		return nil, nil
	case len(silent) > 0 || nodes == 0:
		return silent, nil
	}
	return nil, unplaceable(f, largest, reasons)
}

// unplaceable says why no node can run f. largest is the memory of the largest node that suits it otherwise, and
// reasons are those of the nodes that could run it, but do not allow it.
func unplaceable(f *api.Function, largest int, reasons []string) error {
	required := f.Requires()
	needs, where := required.String(), "any zone"
	if len(f.Sites) > 0 {
		where = "zone " + strings.Join(f.Sites, " or ")
	}
	switch {
	case largest == 0 && len(reasons) > 0:
		return notAllowed(f, where, reasons)
	case largest == 0:
		hint := ""
		if f.Web != nil && f.Network == "" {
			hint = " (with the network host, a web server shares that of its node, where others can reach it)"
		}
		return fmt.Errorf("%w: function %s needs %s: no node of %s offers that, so it was not deployed%s",
			api.ErrInvalid, f.Name, needs, where, hint)
	case needs != "":
		needs = " with " + needs
	}
	if len(f.Sites) > 0 {
		needs += " in " + where
	}
	return fmt.Errorf("%w: function %s needs %d MB: the largest node%s has %d MB, so it was not deployed",
		api.ErrInvalid, f.Name, f.MemoryMB, needs, largest)
}

// unknownZones returns a warning for each of the names that the coordinators do not list. That is no error: a zone may
// be added later, and the coordinators forget one that is silent for long. The warning names only the zones that
// the tenant may use, which are among allowed.
func (z zones) unknownZones(ctx context.Context, names []string, tenant string, allowed []string) (warnings []string) {
	if len(names) == 0 {
		return nil
	}
	known := z.all(ctx)
	if known.Err != nil {
		return nil
	}
	for _, name := range names {
		if len(known.Among([]string{name}).Names) == 0 {
			warnings = append(warnings, fmt.Sprintf("there is no zone %s now; the zones are %s", name,
				z.nameUsable(known, tenant, allowed)))
		}
	}
	return warnings
}

// checkUnused fails if a server in service has the model of f. Discovery would deploy it again at once.
func (z zones) checkUnused(ctx context.Context, f *api.Function) error {
	live, err := z.admin.LiveModels(ctx, z.own, true)
	if err == nil && live.Tenant == f.Tenant && live.Find(f.Model) != nil {
		return fmt.Errorf("%w: function %s is the model %q, which a server in service has: remove it there first",
			api.ErrExists, f.Name, f.Model)
	}
	return err
}
