package manage

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// MaxSources limits the sources of a tenant. Further ones get 429.
const MaxSources = 100

// SourceStore is the part of the catalog that has sources. Its methods behave like those of ScheduleStore.
type SourceStore interface {
	Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool)
	Resources(kind api.ResourceKind, tenant string) []api.Resource
	SetResource(ctx context.Context, r api.Resource, requestID string) error
	SetSourcePaused(ctx context.Context, tenant, name string, paused bool, requestID string) error
}

// sources serves /v1/sources and /v1/brokers.
type sources struct {
	store  SourceStore
	finder gateway.Finder
	zones  zones
	limits *gateway.TenantLimits
}

func errNoSource(name string) error {
	return fmt.Errorf("%w: no source %.80q (rubato source list lists them)", api.ErrNotFound, name)
}

// find returns the source in the path.
func (s *sources) find(r *http.Request, c gateway.Caller) (*api.Resource, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	found, ok := s.store.Resource(api.KindSource, c.Tenant, r.PathValue("name"))
	if !ok {
		return nil, errNoSource(r.PathValue("name"))
	}
	return &found, nil
}

func (s *sources) list(r *http.Request, c gateway.Caller) (any, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	return s.views(r.Context(), c.Tenant, s.store.Resources(api.KindSource, c.Tenant)), nil
}

func (s *sources) get(r *http.Request, c gateway.Caller) (any, error) {
	found, err := s.find(r, c)
	if err != nil {
		return nil, err
	}
	return s.views(r.Context(), c.Tenant, []api.Resource{*found})[0], nil
}

func (s *sources) put(r *http.Request, c gateway.Caller) (any, error) {
	next := api.Resource{Kind: api.KindSource, Tenant: c.Tenant, Name: r.PathValue("name"), Source: &api.EventSource{}}
	if err := httpio.ReadJSON(r, next.Source); err != nil {
		return nil, err
	}
	old, err := s.complete(r.Context(), &next)
	if err != nil {
		return nil, err
	}
	warnings, err := s.check(r.Context(), next.Clone(), old)
	if err != nil {
		return nil, err
	}
	// Not the Idempotency-Key: a retry has another ID, and the request is idempotent without one.
	if err := s.store.SetResource(r.Context(), next, c.RequestID); err != nil {
		return nil, err
	}
	return s.changed(r, c, warnings)
}

// complete validates a source, and sets its zone and a new ID. It returns the source that it replaces, or nil. The
// catalog keeps that one's ID and pause, unless it is deleted meanwhile.
func (s *sources) complete(ctx context.Context, r *api.Resource) (old *api.EventSource, _ error) {
	next := r.Source
	next.ID = strings.ToLower(rand.Text()[:api.SourceIDLen])
	placed := r.Clone()
	placed.Source.Zone = cmp.Or(next.Zone, s.zones.own)
	if err := placed.Validate(); err != nil {
		return nil, err
	}
	allowed, err := s.allowedZones(r)
	if err != nil {
		return nil, err
	}
	if _, ok := s.store.Resource(api.KindSecret, r.Tenant, next.Secret); !ok && next.Secret != "" {
		return nil, fmt.Errorf(`%w: tenant %s has no secret %s: set it to USER:PASSWORD with "rubato secret set %[3]s"`,
			api.ErrInvalid, r.Tenant, next.Secret)
	}
	if stored, ok := s.store.Resource(r.Kind, r.Tenant, r.Name); ok {
		old = stored.Source
		next.Zone, next.Paused = cmp.Or(next.Zone, old.Zone), false
		return old, cmp.Or(catalog.CheckReplacement(r.Name, old, next), s.checkAllowed(r, allowed))
	}
	if len(s.store.Resources(r.Kind, r.Tenant)) >= MaxSources {
		return nil, fmt.Errorf("%w: tenant %s has %d sources, the limit: remove one first",
			api.ErrOverloaded, r.Tenant, MaxSources)
	}
	if next.Zone == "" {
		next.Zone, err = s.chooseZone(ctx, r, allowed)
		return nil, err
	}
	if err := s.checkAllowed(r, allowed); err != nil || next.Zone == api.AllZones {
		return nil, err
	}
	return nil, s.zones.checkExists(ctx, r.Tenant, next.Zone, s.limits.Of(r.Tenant).Zones)
}

// changed returns the response to a change of the source in the path, when its zones have the change.
func (s *sources) changed(r *http.Request, c gateway.Caller, warnings []string) (any, error) {
	found, err := s.find(r, c)
	if err != nil {
		return nil, err
	}
	v := s.await(r.Context(), found)
	v.Warnings = slices.Concat(warnings, stateWarnings(&v))
	return v, nil
}

func (s *sources) setPaused(paused bool) gateway.Operation {
	return func(r *http.Request, c gateway.Caller) (any, error) {
		id, err := gateway.ChangeID(r, c)
		if err != nil {
			return nil, err
		}
		name := r.PathValue("name")
		if err = s.store.SetSourcePaused(r.Context(), c.Tenant, name, paused, id); errors.Is(err, api.ErrNotFound) {
			return nil, errNoSource(name)
		} else if err != nil {
			return nil, err
		}
		return s.changed(r, c, nil)
	}
}

func (s *sources) delete(r *http.Request, c gateway.Caller) (any, error) {
	gone := api.Resource{Kind: api.KindSource, Tenant: c.Tenant, Name: r.PathValue("name")}
	id, err := gateway.ChangeID(r, c)
	if err = errors.Join(err, gone.Validate()); err != nil {
		return nil, err
	}
	if err = s.store.SetResource(r.Context(), gone, id); errors.Is(err, api.ErrNotFound) {
		err = errNoSource(gone.Name)
	}
	return nil, err
}

// skipped is the response of POST /v1/sources/{name}/skip.
type skipped struct {
	Skipped  int      `json:"skipped"`
	Warnings []string `json:"warnings,omitempty"`
}

// skip fails only if no zone has skipped, so that a site can use it while it is offline.
func (s *sources) skip(r *http.Request, c gateway.Caller) (any, error) {
	found, err := s.find(r, c)
	if err != nil {
		return nil, err
	}
	zone := r.URL.Query().Get("zone")
	if zone != "" && !found.Source.RunsIn(zone) {
		return nil, fmt.Errorf("%w: zone %.80q: source %s is consumed in zone %s",
			api.ErrInvalid, zone, found.Name, found.Source.Zone)
	}
	backlog, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("backlog"), "false"))
	if err != nil {
		return nil, fmt.Errorf("%w: backlog: want true or false", api.ErrInvalid)
	}
	asked := s.zones.expand(r.Context(), found.Tenant, cmp.Or(zone, found.Source.Zone), nil)
	replies := fanout.Ask(r.Context(), asked, admin.Timeout, func(ctx context.Context, zone string) (int, error) {
		if backlog {
			return s.zones.admin.SkipBacklog(ctx, zone, found)
		}
		return s.zones.admin.SkipSource(ctx, zone, found)
	}).Replies
	var out skipped
	var consumed bool
	var failures []zoneError
	for _, reply := range replies {
		if reply.Err == nil {
			out.Skipped, consumed = out.Skipped+reply.Value, true
		} else if !errors.Is(reply.Err, api.ErrNotFound) {
			failures = append(failures, zoneError{reply.Zone, reply.Err})
		}
	}
	if asked.Err != nil {
		failures = append(failures, zoneError{api.AllZones, asked.Err})
	}
	switch {
	case consumed:
		out.Warnings = warnOfZones("nothing was skipped", failures)
		return out, nil
	case len(failures) > 0:
		return nil, failures[0].err
	}
	return nil, fmt.Errorf("%w: source %s is not consumed in %s (rubato source show %[2]s)",
		api.ErrNotFound, found.Name, nameZones(asked.Names))
}
