package manage

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// Limiter changes the concurrency limits of functions. Its methods return when Catalog has the change.
type Limiter interface {
	// SetMaxRunning limits a function's running calls in each zone. nil removes the limit.
	SetMaxRunning(ctx context.Context, tenant, name string, limit *int, requestID string) error
}

// limitView is the response of the routes of /v1/functions/{name}/max-running.
type limitView struct {
	// MaxRunning holds in each zone, and Total is its sum over Zones. Both are missing without a limit.
	MaxRunning *int `json:"max_running,omitempty"`
	Total      *int `json:"total,omitempty"`
	zoneSurvey
}

func (s *Functions) getMaxRunning(r *http.Request, c gateway.Caller) (any, error) {
	f, err := s.finder.Find(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return s.limitOf(r.Context(), &f), nil
}

func (s *Functions) putMaxRunning(r *http.Request, c gateway.Caller) (any, error) {
	var body struct {
		MaxRunning *int `json:"max_running"`
	}
	if err := httpio.ReadJSON(r, &body); err != nil {
		return nil, err
	}
	if body.MaxRunning == nil {
		return nil, fmt.Errorf("%w: body: want max_running; DELETE removes the limit", api.ErrInvalid)
	}
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	return s.SetMaxRunning(r.Context(), &f, body.MaxRunning, id)
}

func (s *Functions) deleteMaxRunning(r *http.Request, c gateway.Caller) (any, error) {
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	return s.SetMaxRunning(r.Context(), &f, nil, id)
}

// SetMaxRunning changes a function's concurrency limit, or with nil removes it. It returns the limit as a value for
// JSON.
func (s *Functions) SetMaxRunning(ctx context.Context, f *api.Function, limit *int, requestID string) (any, error) {
	if err := (&api.Controls{MaxRunning: limit}).Validate(); err != nil {
		return nil, err
	}
	if limit == nil && s.finder.Published(f.ID()).Controls.MaxRunning == nil {
		return limitView{}, nil // Terraform sends this for each function
	}
	if err := s.limiter.SetMaxRunning(ctx, f.Tenant, f.Name, limit, requestID); err != nil || limit == nil {
		return limitView{}, err
	}
	return s.limitOf(ctx, f), nil
}

// limitOf describes the limit in all zones where a callable version of f may run.
func (s *Functions) limitOf(ctx context.Context, f *api.Function) limitView {
	known := s.finder.Published(f.ID())
	var only []string
	for _, version := range append([]api.Function{*f}, known.Versions...) {
		zones, all := s.limits.Of(f.Tenant).ZonesOf(&version)
		if only = append(only, zones...); all {
			only = nil
			break
		}
	}
	v := limitView{MaxRunning: known.Controls.MaxRunning, zoneSurvey: s.zones.survey(ctx, f.ID(), only)}
	if v.MaxRunning != nil {
		v.Total = new(*v.MaxRunning * len(v.Zones))
	}
	return v
}

// limitParam returns the limit of ?max_running=N, or nil.
func limitParam(r *http.Request) (*int, error) {
	if !r.URL.Query().Has("max_running") {
		return nil, nil
	}
	text := r.URL.Query().Get("max_running")
	limit, err := strconv.Atoi(text)
	if err != nil {
		return nil, fmt.Errorf("%w: max_running=%.40q: want a number", api.ErrInvalid, text)
	}
	return &limit, (&api.Controls{MaxRunning: &limit}).Validate()
}
