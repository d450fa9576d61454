package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
)

// Limits of text about many zones. Further names and warnings are only counted, and a longer reason is cut off.
const (
	maxNamesShown  = 5
	maxReasonRunes = 400
)

// zoneError says why something has failed in a zone. The zone api.AllZones stands for those that are not known.
type zoneError struct {
	zone string
	err  error
}

// expand returns the zone, or for api.AllZones all allowed ones.
func (z zones) expand(ctx context.Context, tenant, zone string, allowed []string) fanout.Zones {
	if zone != api.AllZones {
		return fanout.Only(zone)
	}
	return z.of(ctx, tenant).Among(allowed)
}

// nameUsable lists the known zones that a tenant may use. The names of other zones can reveal other customers.
func (z zones) nameUsable(known fanout.Zones, tenant string, allowed []string) string {
	return cmp.Or(nameSome(z.admin.Hosting(known.Among(allowed).Names, tenant)), "not available to this tenant")
}

// checkExists rejects a zone that the coordinators do not list, or that cannot have the tenant.
func (z zones) checkExists(ctx context.Context, tenant, zone string, allowed []string) error {
	if zone == z.own {
		return nil
	}
	known := z.all(ctx)
	if known.Err == nil && !slices.Contains(known.Names, zone) && !z.admin.IsJoined(zone) {
		return fmt.Errorf("%w: there is no zone %.80q; the zones are %s", api.ErrInvalid, zone,
			z.nameUsable(known, tenant, allowed))
	}
	return cmp.Or(known.Err, z.checkHosts(tenant, zone))
}

// nameSome lists the first names, and counts the others.
func nameSome(names []string) string {
	if more := len(names) - maxNamesShown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamesShown], ", "), more)
	}
	return strings.Join(names, ", ")
}

func nameZones(names []string) string {
	switch len(names) {
	case 0:
		return "any zone"
	case 1:
		return "zone " + names[0]
	}
	return "zones " + nameSome(names)
}

func (e zoneError) describe(what string) string {
	where := "zone " + e.zone
	if e.zone == api.AllZones {
		where = "other zones"
	}
	return fmt.Sprintf("%s: %s: %.*s", where, what, maxReasonRunes, e.err.Error())
}

// warnOfZones returns a warning for each of the first failures, and one for all others.
func warnOfZones(what string, failures []zoneError) (warnings []string) {
	for _, f := range failures[:min(len(failures), maxNamesShown)] {
		warnings = append(warnings, f.describe(what))
	}
	if more := len(failures) - maxNamesShown; more > 0 {
		warnings = append(warnings, fmt.Sprintf("%d more of the zones: %s", more, what))
	}
	return warnings
}
