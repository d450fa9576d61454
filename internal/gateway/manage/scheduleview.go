package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// shownTicks is the number of next ticks in a view.
const shownTicks = 3

func viewRun(r *schedule.Run, loc *time.Location) *client.ScheduleRun {
	return &client.ScheduleRun{
		ID: r.ID, Tick: time.UnixMilli(r.TickMs).In(loc), Result: r.Result, Message: r.Message, Skipped: r.Skipped,
		Manual: r.Manual,
	}
}

// warnOfState adds the warnings for the response to a change.
func warnOfState(v *client.Schedule) {
	if v.Problem != "" {
		v.Warnings = append(v.Warnings, "the schedule cannot run now: "+v.Problem)
	}
	if v.StateError != "" {
		v.Warnings = append(v.Warnings, fmt.Sprintf("zone %s has not confirmed the schedule: %s", v.Zone, v.StateError))
	}
}

// zoneSchedules is the reply of a zone's leader.
type zoneSchedules = fanout.Reply[map[string]schedule.Status]

// view describes one schedule with its recent ticks.
func (s *schedules) view(ctx context.Context, r *api.Resource) client.Schedule {
	if api.IsZonePattern(r.Schedule.Zone) {
		return s.views(ctx, r.Tenant, []api.Resource{*r})[0]
	}
	ctx, cancel := context.WithTimeout(ctx, queryAllTimeout)
	defer cancel()
	status, err := s.zones.admin.Schedule(ctx, r.Schedule.Zone, r.Tenant, r.Name)
	reply := zoneSchedules{Value: map[string]schedule.Status{r.Name: status}, Err: err}
	v, loc := s.describe(r, &reply)
	for _, run := range slices.Concat(status.Recent, status.Pending) {
		v.Recent = append(v.Recent, *viewRun(&run, loc))
	}
	slices.SortStableFunc(v.Recent, func(a, b client.ScheduleRun) int { return b.Tick.Compare(a.Tick) })
	return v
}

// views describes schedules of a tenant, with what the leaders of their zones reply in time.
func (s *schedules) views(ctx context.Context, tenant string, all []api.Resource) []client.Schedule {
	working := sync.OnceValue(func() fanout.Zones { return s.workingZones(ctx, tenant) })
	zones := make([][]string, len(all))
	for i := range all {
		zones[i] = []string{all[i].Schedule.Zone}
		if api.IsZonePattern(zones[i][0]) {
			zones[i] = s.tickingZones(&all[i], working())
		}
	}
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(zones...))))
	replies := map[string]*zoneSchedules{}
	for _, reply := range askAbout(ctx, fanout.Only(names...), tenant, s.zones.admin.Schedules).Replies {
		replies[reply.Zone] = &reply
	}
	out := make([]client.Schedule, len(all))
	for i := range all {
		if zone := all[i].Schedule.Zone; !api.IsZonePattern(zone) {
			out[i], _ = s.describe(&all[i], replies[zone])
			continue
		}
		out[i] = s.describeAll(&all[i], zones[i], replies)
		if working().Err != nil {
			out[i].Notes = append(out[i].Notes, "the other zones are unknown: the coordinators do not reply")
		}
	}
	return out
}

// describe returns a view without Recent, and the time zone of its times.
func (s *schedules) describe(r *api.Resource, reply *zoneSchedules) (_ client.Schedule, loc *time.Location) {
	status := reply.Value[r.Name]
	v := client.Schedule{Name: r.Name, Schedule: *r.Schedule, Next: []time.Time{}, FailedLastDay: status.Failed}
	fromMs := v.SinceMs
	if status.SinceMs == v.SinceMs { // otherwise the leader does not have the change yet
		v.Missed, v.Overlapped, fromMs = status.Missed, status.Overlapped, cmp.Or(status.FromMs, fromMs)
	}
	loc = time.UTC
	if e, err := cron.Parse(v.Cron, v.TimeZone); err == nil {
		tick := e.Next(time.UnixMilli(max(time.Now().UnixMilli(), fromMs, status.ThroughMs)))
		for loc = tick.Location(); !v.Paused && !tick.IsZero() && len(v.Next) < shownTicks; tick = e.Next(tick) {
			v.Next = append(v.Next, tick)
		}
	}
	if status.Last != nil {
		v.Last = viewRun(status.Last, loc)
	}
	if n := len(status.Pending); n > 0 {
		v.Running = viewRun(&status.Pending[n-1], loc)
	}
	v.Problem = status.Problem
	name, qualifier, _ := strings.Cut(v.Function, ":")
	f, _, err := s.finder.Resolve(r.Tenant, name, qualifier)
	if err == nil {
		_, err = schedule.Route(r.Schedule, &f)
	}
	if blocked := s.limits.CheckActive(r.Tenant); blocked != nil {
		err, v.Next = blocked, v.Next[:0]
	}
	if err != nil {
		v.Problem = err.Error()
	}
	if reply.Err != nil {
		v.StateError = reply.Err.Error()
	}
	return v, loc
}
