package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// MaxSchedules limits the schedules of a tenant. Further ones get 429.
const MaxSchedules = 1000

// ScheduleStore is the part of the catalog that has schedules.
type ScheduleStore interface {
	// Resource and Resources read the scheduler's copy. The latter sorts by name.
	Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool)
	Resources(kind api.ResourceKind, tenant string) []api.Resource
	// SetResource deletes a resource that has no value. It returns when the copy has the change.
	SetResource(ctx context.Context, r api.Resource, requestID string) error
	// SetPaused pauses a schedule, or resumes it with the ticks after now. It returns as SetResource does.
	SetPaused(ctx context.Context, tenant, name string, paused bool, requestID string) error
}

// schedules serves /v1/schedules.
type schedules struct {
	store  ScheduleStore
	finder gateway.Finder
	zones  zones
	limits *gateway.TenantLimits
}

func (s *schedules) list(r *http.Request, c gateway.Caller) (any, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	return s.views(r.Context(), c.Tenant, s.store.Resources(api.KindSchedule, c.Tenant)), nil
}

// find returns the schedule in the path.
func (s *schedules) find(r *http.Request, c gateway.Caller) (*api.Resource, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	found, ok := s.store.Resource(api.KindSchedule, c.Tenant, r.PathValue("name"))
	if !ok {
		return nil, errNoSchedule(r.PathValue("name"))
	}
	return &found, nil
}

func (s *schedules) get(r *http.Request, c gateway.Caller) (any, error) {
	found, err := s.find(r, c)
	if err != nil {
		return nil, err
	}
	return s.view(r.Context(), found), nil
}

func (s *schedules) run(r *http.Request, c gateway.Caller) (any, error) {
	found, err := s.find(r, c)
	if err != nil {
		return nil, err
	}
	zone := found.Schedule.Zone
	if api.IsZonePattern(zone) {
		return nil, fmt.Errorf("%w: schedule %s has the pattern %s, and so no manual run: call its function at a site",
			api.ErrInvalid, found.Name, zone)
	}
	run, err := s.zones.admin.RunSchedule(r.Context(), zone, c.Tenant, found.Name)
	return viewRun(&run, time.UTC), err
}

func (s *schedules) setPaused(paused bool) func(*http.Request, gateway.Caller) (any, error) {
	return func(r *http.Request, c gateway.Caller) (any, error) {
		id, err := gateway.ChangeID(r, c)
		if err != nil {
			return nil, err
		}
		if err = s.store.SetPaused(r.Context(), c.Tenant, r.PathValue("name"), paused, id); errors.Is(err, api.ErrNotFound) {
			return nil, errNoSchedule(r.PathValue("name"))
		} else if err != nil {
			return nil, err
		}
		found, err := s.find(r, c)
		if err != nil {
			return nil, err
		}
		v := s.view(r.Context(), found)
		warnOfState(&v)
		return v, nil
	}
}

func errNoSchedule(name string) error {
	return fmt.Errorf("%w: no schedule %.80q (rubato schedules lists them)", api.ErrNotFound, name)
}

func (s *schedules) delete(r *http.Request, c gateway.Caller) (any, error) {
	gone := api.Resource{Kind: api.KindSchedule, Tenant: c.Tenant, Name: r.PathValue("name")}
	id, err := gateway.ChangeID(r, c)
	if err = errors.Join(err, gone.Validate()); err != nil {
		return nil, err
	}
	if err = s.store.SetResource(r.Context(), gone, id); errors.Is(err, api.ErrNotFound) {
		err = errNoSchedule(gone.Name)
	}
	return nil, err
}

func (s *schedules) put(r *http.Request, c gateway.Caller) (any, error) {
	next := api.Resource{Kind: api.KindSchedule, Tenant: c.Tenant, Name: r.PathValue("name"), Schedule: &api.Schedule{}}
	id, err := gateway.ChangeID(r, c)
	if err = errors.Join(err, httpio.ReadJSON(r, next.Schedule)); err != nil {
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
	v := s.view(r.Context(), &next)
	v.Warnings = cron.Warnings(v.Cron)
	warnOfState(&v)
	return v, nil
}

// complete validates a schedule, and sets its zone and SinceMs.
func (s *schedules) complete(ctx context.Context, r *api.Resource) error {
	next, old := r.Schedule, api.Schedule{}
	if _, err := cron.Parse(next.Cron, next.TimeZone); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	name, qualifier, err := gateway.SplitName(next.Function)
	if err != nil {
		return err
	}
	f, _, err := s.finder.Resolve(r.Tenant, name, qualifier)
	if err != nil {
		return err
	}
	if stored, ok := s.store.Resource(r.Kind, r.Tenant, r.Name); ok {
		old, next.Paused = *stored.Schedule, false // the catalog keeps a pause
	} else if len(s.store.Resources(r.Kind, r.Tenant)) >= MaxSchedules {
		return fmt.Errorf("%w: tenant %s has %d schedules, the limit: delete one first",
			api.ErrOverloaded, r.Tenant, MaxSchedules)
	}
	isRestored := next.SinceMs != 0 && next.SinceMs != old.SinceMs
	if surprises := cron.Warnings(next.Cron); len(surprises) > 0 && next.Cron != old.Cron && !isRestored {
		return fmt.Errorf("%w: cron %q: %s", api.ErrInvalid, next.Cron, strings.Join(surprises, "; "))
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
	limits := s.limits.Of(f.Tenant)
	if err := limits.CheckZones(f); err != nil {
		return "", err
	}
	if pattern := cmp.Or(requested, old); api.IsZonePattern(pattern) { // each zone checks pins and limits itself
		return pattern, nil
	}
	if requested != "" && !limits.AllowsZone(requested) {
		return "", fmt.Errorf("%w: zone %.80q: %s", api.ErrDenied, requested, limits.DescribeZones(f.Tenant))
	}
	f = s.limits.Placed(f)
	allowed := func(zone string) bool { return api.ZoneAllowed(f.Sites, zone) }
	switch {
	case requested != "":
		zone = requested
	case old != "" && allowed(old):
		zone = old
	case len(f.Sites) == 1:
		zone = f.Sites[0]
	default:
		zone = s.limits.Home(f.Tenant, s.zones.own)
	}
	if err := s.zones.checkRuns(zone, "--zone"); err != nil {
		return "", err
	}
	if !allowed(zone) {
		return "", fmt.Errorf("%w: zone %.80q: function %s runs only in %s: choose from these (--zone)",
			api.ErrInvalid, zone, f.Name, strings.Join(f.Sites, ", "))
	}
	if zone == old || api.IsZonePattern(zone) {
		return zone, nil
	}
	return zone, s.zones.checkExists(ctx, f.Tenant, zone, s.limits.Of(f.Tenant).Zones)
}
