package gateway

import (
	"context"
	"slices"
	"sync"

	"github.com/rubato-faas/rubato/api/zoneview"
)

// zoneSurvey is what the leaders of the zones in which a function may run say about it. All lists are sorted by zone.
type zoneSurvey struct {
	Zones []string `json:"zones"`
	// Silent are those that did not reply, and "coordinator" if the other zones are not known.
	Silent []string `json:"silent_zones,omitempty"`
	// Usage has the state of the function's concurrency limit in the others.
	Usage []zoneview.Limit `json:"usage,omitempty"`
}

// all returns the sorted names of all zones. With an error, it has at least this one.
func (z zones) all(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryAllTimeout)
	defer cancel()
	others, err := z.admin.OtherZones(ctx)
	return slices.Sorted(slices.Values(append(others, z.own))), err
}

// survey asks the leaders of the zones only, or without them of all zones, about "tenant/name". It need not exist.
func (z zones) survey(ctx context.Context, function string, only []string) (s zoneSurvey) {
	if s.Zones = slices.Clone(only); len(only) == 0 {
		var err error
		if s.Zones, err = z.all(ctx); err != nil {
			s.Silent = []string{"coordinator"}
		}
	}
	slices.Sort(s.Zones)
	s.Zones = slices.Compact(s.Zones)
	ctx, cancel := context.WithTimeout(ctx, queryAllTimeout)
	defer cancel()
	replies, errs := make([][]zoneview.Limit, len(s.Zones)), make([]error, len(s.Zones))
	var all sync.WaitGroup
	for i, zone := range s.Zones {
		all.Go(func() { replies[i], errs[i] = z.admin.Limits(ctx, zone, function) })
	}
	all.Wait()
	for i, zone := range s.Zones {
		if s.Usage = append(s.Usage, replies[i]...); errs[i] != nil {
			s.Silent = append(s.Silent, zone)
		}
	}
	return s
}
