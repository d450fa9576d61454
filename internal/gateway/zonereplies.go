package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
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

// zoneReply is a zone's result of a query.
type zoneReply[T any] struct {
	zoneError
	value T
}

// askZones runs a query for each zone, up to checkZones of them concurrently. timeout is for all together.
func askZones[T any](ctx context.Context, zones []string, timeout time.Duration,
	query func(ctx context.Context, zone string) (T, error)) []zoneReply[T] {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	replies := make([]zoneReply[T], len(zones))
	var all errgroup.Group
	all.SetLimit(checkZones)
	for i, zone := range zones {
		all.Go(func() error {
			replies[i].zone = zone
			replies[i].value, replies[i].err = query(ctx, zone)
			return nil
		})
	}
	_ = all.Wait() // the replies have the errors
	return replies
}

// zoneAllowed reports whether a zone is in a list, where an empty list means all zones.
func zoneAllowed(allowed []string, zone string) bool {
	return len(allowed) == 0 || slices.Contains(allowed, zone)
}

// expand returns the zone, or for api.AllZones all allowed ones, sorted. Without the coordinators, it returns their
// error, and at most this zone.
func (z zones) expand(ctx context.Context, zone string, allowed []string) ([]string, error) {
	if zone != api.AllZones {
		return []string{zone}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	names, err := z.admin.OtherZones(ctx)
	names = slices.DeleteFunc(append(names, z.own), func(name string) bool { return !zoneAllowed(allowed, name) })
	slices.Sort(names)
	return names, err
}

// checkExists rejects a zone that the coordinators do not list.
func (z zones) checkExists(ctx context.Context, zone string) error {
	if zone == z.own {
		return nil
	}
	known, err := z.expand(ctx, api.AllZones, nil)
	if err == nil && !slices.Contains(known, zone) {
		err = fmt.Errorf("%w: there is no zone %.80q; the zones are %s", api.ErrInvalid, zone, nameSome(known))
	}
	return err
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
