package manage

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/activity"
)

const (
	defaultListedCalls, maxListedCalls = 100, 500
	// letterLookups limits the concurrent lookups of dead letters for one list.
	letterLookups = 8
)

var callStatuses = []wire.CallStatus{
	wire.CallWaiting, wire.CallRunning, wire.CallSucceeded, wire.CallFailed, wire.CallRejected, wire.CallCanceled,
}

// scopeOf reads ?minutes=N&function=NAME. Operators see all tenants, and name their functions as TENANT/NAME.
func scopeOf(r *http.Request, c gateway.Caller) (s activity.Scope, err error) {
	if !c.Operator {
		s.Tenant = c.Tenant
	}
	if s.Function = r.URL.Query().Get("function"); s.Function != "" && !strings.Contains(s.Function, "/") {
		s.Function = c.Tenant + "/" + s.Function
	}
	s.Minutes, err = httpio.CountParam(r, "minutes", activity.MaxMinutes, activity.MaxMinutes)
	return s, err
}

// getActivity serves GET /v1/activity.
func (m *API) getActivity(r *http.Request, c gateway.Caller) (any, error) {
	scope, err := scopeOf(r, c)
	if err != nil {
		return nil, err
	}
	return m.Gateway.Deps.Admin.Summary(r.Context(), scope)
}

func filterOf(r *http.Request, c gateway.Caller) (f activity.Filter, err error) {
	q := r.URL.Query()
	f.ID, f.Zone, f.Node = q.Get("id"), q.Get("zone"), q.Get("node")
	for status := range strings.FieldsFuncSeq(q.Get("status"), func(c rune) bool { return c == ',' }) {
		if !slices.Contains(callStatuses, wire.CallStatus(status)) {
			return f, fmt.Errorf("%w: status %.40q: want one of %v", api.ErrInvalid, status, callStatuses)
		}
		f.Statuses = append(f.Statuses, wire.CallStatus(status))
	}
	f.MinMs, err = strconv.ParseFloat(cmp.Or(q.Get("min_ms"), "0"), 64)
	if err != nil || !(f.MinMs >= 0 && f.MinMs <= math.MaxInt32) {
		return f, fmt.Errorf("%w: min_ms=%.40q: want a number of milliseconds", api.ErrInvalid, q.Get("min_ms"))
	}
	var errs [4]error
	f.Scope, errs[0] = scopeOf(r, c)
	f.Async, errs[1] = httpio.BoolParam(r, "async")
	f.Limit, errs[2] = httpio.CountParam(r, "limit", defaultListedCalls, maxListedCalls)
	f.Attempts, errs[3] = httpio.BoolParam(r, "attempts")
	return f, cmp.Or(errs[:]...)
}

// listCalls serves GET /v1/activity/calls.
func (m *API) listCalls(r *http.Request, c gateway.Caller) (any, error) {
	f, err := filterOf(r, c)
	if err != nil {
		return nil, err
	}
	list, err := m.Gateway.Deps.Admin.Search(r.Context(), &f)
	if err != nil {
		return nil, err
	}
	var lookups errgroup.Group
	lookups.SetLimit(letterLookups)
	for i := range list.Calls.Calls {
		switch call := &list.Calls.Calls[i]; {
		case call.Tenant != c.Tenant && !m.Gateway.Auth.Off():
			redact(call)
		case call.DeadLetter != "":
			lookups.Go(func() error { m.checkLetter(r.Context(), call); return nil })
		}
	}
	return list, lookups.Wait()
}

// redact removes a tenant's data from a call that an operator sees.
func redact(call *wire.CallSummary) {
	call.Error, call.Route, call.DeadLetter = "", "", ""
	if call.Status == wire.CallRejected && call.Code != api.CodeOverloaded && call.Code != api.CodeUnavailable {
		call.Message = "" // it quotes the request
	}
}

// checkLetter clears the ID of a dead letter that was resent or deleted, or is at another site. If the store fails, the
// ID stays: an operator needs the list most during an outage.
func (m *API) checkLetter(ctx context.Context, call *wire.CallSummary) {
	ctx, cancel := context.WithTimeout(ctx, queryAllTimeout)
	defer cancel()
	_, name, _ := strings.Cut(call.Function, "/")
	if stored, err := m.Deps.DeadLetters.Stored(ctx, call.Tenant, name, call.DeadLetter); err == nil && !stored {
		call.DeadLetter = ""
	}
}
