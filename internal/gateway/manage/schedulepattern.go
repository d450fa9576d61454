package manage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/fanout"
)

// A schedule whose zone is a pattern ticks in each matching zone where its function may run. Each zone keeps its own
// state, and the view joins them.

// tickingZones returns the zones of such a schedule. all are those that have its tenant.
func (s *schedules) tickingZones(r *api.Resource, all fanout.Zones) []string {
	name, qualifier, _ := strings.Cut(r.Schedule.Function, ":")
	f, _, _ := s.finder.Resolve(r.Tenant, name, qualifier) // describe reports the error
	return all.Among([]string{r.Schedule.Zone}).Among(f.Sites).Among(s.limits.Of(r.Tenant).Zones).Names
}

// workingZones returns the zones that have a tenant and run functions.
func (s *schedules) workingZones(ctx context.Context, tenant string) fanout.Zones {
	all := fanout.All(ctx, s.zones.own, placeTimeout, s.zones.admin.OtherWorkingZones)
	all.Names = slices.DeleteFunc(s.zones.admin.Hosting(all.Names, tenant), func(zone string) bool {
		return s.zones.checkRuns(zone, "") != nil
	})
	return all
}

// describeAll returns the view of a schedule with a pattern. Its last run is a failed one if any zone's is.
func (s *schedules) describeAll(r *api.Resource, zones []string, replies map[string]*zoneSchedules) client.Schedule {
	all, _ := s.describe(r, &zoneSchedules{})
	all.Zones = map[string]string{}
	troubled := map[string][]string{}
	for _, zone := range zones {
		v, _ := s.describe(r, replies[zone])
		_, known := replies[zone].Value[r.Name]
		state, detail := "ok", ""
		switch {
		case v.StateError != "":
			state = "unknown"
		case !known:
			state = "missing"
		case v.Problem != "":
			state = "failing"
			detail = v.Problem
		case v.Last != nil && v.Last.Result != "ok":
			state = "failing"
			detail = cmp.Or(v.Last.Message, v.Last.Result)
			all.Last = v.Last
		}
		all.Zones[zone] = strings.TrimSuffix(fmt.Sprintf("%s: %.200s", state, detail), ": ")
		troubled[state] = append(troubled[state], zone)
		all.Last = cmp.Or(all.Last, v.Last)
		all.Missed += v.Missed
		all.Overlapped += v.Overlapped
		all.FailedLastDay += v.FailedLastDay
	}
	texts := map[string]string{
		"failing": "it fails in %s",
		"missing": "it is missing in %s, which may lack the function's code",
		"unknown": "its state is unknown in %s, where it may tick offline",
	}
	for _, state := range slices.Sorted(maps.Keys(texts)) {
		if len(troubled[state]) > 0 {
			all.Notes = append(all.Notes, fmt.Sprintf(texts[state], nameZones(troubled[state])))
		}
	}
	if len(zones) == 0 {
		all.Notes = []string{"no zone where its function may run matches " + all.Zone + " yet"}
	}
	return all
}
