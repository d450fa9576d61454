package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

const (
	// MaxSchedules limits the schedules of a tenant. Further ones get 429.
	MaxSchedules = 1000
	// shownTicks is the number of next ticks in a view.
	shownTicks = 3
)

// ScheduleStore is the part of the catalog that has schedules.
type ScheduleStore interface {
	// Resource and Resources read the scheduler's copy. The latter sorts by name.
	Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool)
	Resources(kind api.ResourceKind, tenant string) []api.Resource
	// SetResource deletes a resource that has no value. It returns when the copy has the change.
	SetResource(ctx context.Context, r api.Resource, requestID string) error
}

// schedules serves /v1/schedules.
type schedules struct {
	store  ScheduleStore
	finder Finder
	zones  zones
}

// scheduleView is client.Schedule, which describes the fields.
type scheduleView struct {
	Name string `json:"name"`
	api.Schedule
	Next       []time.Time  `json:"next"`
	Last       *scheduleRun `json:"last,omitempty"`
	Running    *scheduleRun `json:"running,omitempty"`
	Missed     uint64       `json:"missed"`
	Overlapped uint64       `json:"overlapped"`
	Problem    string       `json:"problem,omitempty"`
	StateError string       `json:"state_error,omitempty"`
	Warnings   []string     `json:"warnings,omitempty"`
}

type scheduleRun struct {
	ID      string    `json:"id"`
	Tick    time.Time `json:"tick"`
	Result  string    `json:"result,omitempty"`
	Message string    `json:"message,omitempty"`
}

func (s *schedules) list(r *http.Request, c Caller) (any, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	return s.views(r.Context(), c.Tenant, s.store.Resources(api.KindSchedule, c.Tenant)...), nil
}

func (s *schedules) get(r *http.Request, c Caller) (any, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	found, ok := s.store.Resource(api.KindSchedule, c.Tenant, r.PathValue("name"))
	if !ok {
		return nil, errNoSchedule(r.PathValue("name"))
	}
	return s.views(r.Context(), c.Tenant, found)[0], nil
}

func errNoSchedule(name string) error {
	return fmt.Errorf("%w: no schedule %.80q (rubato schedules lists them)", api.ErrNotFound, name)
}

func (s *schedules) delete(r *http.Request, c Caller) (any, error) {
	gone := api.Resource{Kind: api.KindSchedule, Tenant: c.Tenant, Name: r.PathValue("name")}
	id, err := requestID(r, c)
	if err = errors.Join(err, gone.Validate()); err != nil {
		return nil, err
	}
	if err = s.store.SetResource(r.Context(), gone, id); errors.Is(err, api.ErrNotFound) {
		err = errNoSchedule(gone.Name)
	}
	return nil, err
}

func (s *schedules) put(r *http.Request, c Caller) (any, error) {
	next := api.Resource{Kind: api.KindSchedule, Tenant: c.Tenant, Name: r.PathValue("name"), Schedule: &api.Schedule{}}
	id, err := requestID(r, c)
	if err = errors.Join(err, readJSON(r, next.Schedule)); err != nil {
		return nil, err
	}
	if err := s.complete(r.Context(), &next); err != nil {
		return nil, err
	}
	if err := s.store.SetResource(r.Context(), next, id); err != nil {
		return nil, err
	}
	if stored, ok := s.store.Resource(api.KindSchedule, c.Tenant, next.Name); ok { // a retry keeps the first SinceMs
		next = stored
	}
	v := s.views(r.Context(), c.Tenant, next)[0]
	v.Warnings = cron.Warnings(v.Cron)
	if v.Problem != "" {
		v.Warnings = append(v.Warnings, "the schedule cannot run now: "+v.Problem)
	}
	if v.StateError != "" {
		v.Warnings = append(v.Warnings, fmt.Sprintf("zone %s has not confirmed the schedule: %s", v.Zone, v.StateError))
	}
	return v, nil
}

// complete validates a schedule, and sets its zone and SinceMs.
func (s *schedules) complete(ctx context.Context, r *api.Resource) error {
	next, old := r.Schedule, api.Schedule{}
	if _, err := cron.Parse(next.Cron, next.TimeZone); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	name, qualifier, err := split(next.Function)
	if err != nil {
		return err
	}
	f, _, err := s.finder.Resolve(r.Tenant, name, qualifier)
	if err != nil {
		return err
	}
	if stored, ok := s.store.Resource(r.Kind, r.Tenant, r.Name); ok {
		old = *stored.Schedule
	} else if len(s.store.Resources(r.Kind, r.Tenant)) >= MaxSchedules {
		return fmt.Errorf("%w: tenant %s has %d schedules, the limit: delete one first",
			api.ErrOverloaded, r.Tenant, MaxSchedules)
	}
	if next.Zone, err = s.chooseZone(ctx, &f, next.Zone, old.Zone); err != nil {
		return err
	}
	// Other ticks, or a leader without the last tick: no tick of the past may fire.
	if next.SinceMs = old.SinceMs; next.Cron != old.Cron || next.TimeZone != old.TimeZone || next.Zone != old.Zone {
		next.SinceMs = time.Now().UnixMilli()
	}
	return r.Validate()
}

// chooseZone returns the zone of a schedule of f. requested and old may be empty.
func (s *schedules) chooseZone(ctx context.Context, f *api.Function, requested, old string) (zone string, _ error) {
	allowed := func(zone string) bool { return len(f.Sites) == 0 || slices.Contains(f.Sites, zone) }
	switch {
	case requested != "":
		zone = requested
	case old != "" && allowed(old):
		zone = old
	case len(f.Sites) == 1:
		zone = f.Sites[0]
	default:
		zone = s.zones.own
	}
	if !allowed(zone) {
		return "", fmt.Errorf("%w: zone %.80q: function %s runs only in %s: choose from these (--zone)",
			api.ErrInvalid, zone, f.Name, strings.Join(f.Sites, ", "))
	}
	if zone == old || zone == s.zones.own {
		return zone, nil
	}
	known, err := s.zones.admin.OtherZones(ctx)
	if err == nil && !slices.Contains(known, zone) {
		known = slices.Sorted(slices.Values(append(known, s.zones.own)))
		err = fmt.Errorf("%w: there is no zone %.80q; the zones are %s",
			api.ErrInvalid, zone, strings.Join(known, ", "))
	}
	return zone, err
}

// zoneSchedules is the reply of a zone's leader.
type zoneSchedules struct {
	byName map[string]schedule.Status
	err    error
}

// views describes schedules of a tenant, with what the leaders of their zones reply in time.
func (s *schedules) views(ctx context.Context, tenant string, all ...api.Resource) []scheduleView {
	ctx, cancel := context.WithTimeout(ctx, queryAllTimeout)
	defer cancel()
	var queries sync.WaitGroup
	replies := map[string]*zoneSchedules{}
	for _, r := range all {
		if zone := r.Schedule.Zone; replies[zone] == nil {
			reply := &zoneSchedules{}
			replies[zone] = reply
			queries.Go(func() { reply.byName, reply.err = s.zones.admin.Schedules(ctx, zone, tenant) })
		}
	}
	queries.Wait()
	out := make([]scheduleView, len(all))
	for i, r := range all {
		reply := replies[r.Schedule.Zone]
		out[i] = viewSchedule(&r, reply.byName[r.Name])
		name, qualifier, _ := strings.Cut(r.Schedule.Function, ":")
		if _, _, err := s.finder.Resolve(tenant, name, qualifier); err != nil {
			out[i].Problem = err.Error()
		}
		if reply.err != nil {
			out[i].StateError = reply.err.Error()
		}
	}
	return out
}

func viewSchedule(r *api.Resource, status schedule.Status) scheduleView {
	v := scheduleView{Name: r.Name, Schedule: *r.Schedule, Next: []time.Time{}, Problem: status.Problem}
	fromMs := v.SinceMs
	if status.SinceMs == v.SinceMs { // otherwise the leader does not have the change yet
		v.Missed, v.Overlapped, fromMs = status.Missed, status.Overlapped, cmp.Or(status.FromMs, fromMs)
	}
	loc := time.UTC
	if e, err := cron.Parse(v.Cron, v.TimeZone); err == nil {
		tick := e.Next(time.UnixMilli(max(time.Now().UnixMilli(), fromMs, status.ThroughMs)))
		for ; !tick.IsZero() && len(v.Next) < shownTicks; tick = e.Next(tick) {
			v.Next, loc = append(v.Next, tick), tick.Location()
		}
	}
	run := func(r *schedule.Run) *scheduleRun {
		return &scheduleRun{r.ID, time.UnixMilli(r.TickMs).In(loc), r.Result, r.Message}
	}
	if status.Last != nil {
		v.Last = run(status.Last)
	}
	if n := len(status.Pending); n > 0 {
		v.Running = run(&status.Pending[n-1])
	}
	return v
}
