package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// recorder reports the outcome of each call to the zone's history. See package activity.
type recorder struct {
	zone   string
	finder Finder
	record func(*wire.CallSummary)
}

// outcome is a call as its caller sees it. A call that the scheduler has completed can still fail while the gateway
// responds. Only the request's goroutine uses it.
type outcome struct{ wire.CallSummary }

type outcomeKey struct{}

// outcomeOf returns the outcome of the call that a request responds to.
func outcomeOf(ctx context.Context) *outcome {
	if o, ok := ctx.Value(outcomeKey{}).(*outcome); ok {
		return o
	}
	return &outcome{}
}

// responded notes the HTTP status of a function's response.
func (o *outcome) responded(status int) {
	if o.HTTPStatus = status; status >= http.StatusInternalServerError {
		o.Status = wire.CallFailed
	}
}

// setError records why a response is invalid or incomplete. It does nothing for nil.
func (o *outcome) setError(err error) {
	if err != nil && o.Code == api.CodeOK {
		o.Code, o.Message = api.CodeOf(err), err.Error()
		o.Status = activity.StatusOf(o.Code, false)
	}
}

// completed describes a call by its result.
func (rec *recorder) completed(inv *api.Invocation, a *wire.Response, ms float64) *outcome {
	o := &outcome{wire.CallSummary{
		ID: inv.ID, Tenant: inv.Tenant, Function: inv.FunctionID(), DurationMs: ms, Route: inv.Route,
		Status: activity.StatusOf(a.Code, a.Rejected), Code: a.Code, Message: a.Message, Error: followup.ErrorMessage(a),
		Zone: cmp.Or(a.Timing.Zone, rec.zone), Node: a.Timing.Node, Cold: a.Timing.Cold(), Late: a.Timing.Missed,
		Async: inv.Async, Version: a.Timing.Version, Parent: inv.Parent,
	}}
	if a.HTTP != nil {
		o.responded(a.HTTP.Status)
	}
	return o
}

// finish records an outcome, which must not change afterwards.
func (rec *recorder) finish(o *outcome) {
	if o.UnixMs = time.Now().UnixMilli(); o.Status != wire.CallSucceeded {
		f, exists := rec.finder.Function(o.Function)
		if o.Model = api.CanonicalModel(f.Model); !exists { // unknown names get no separate statistics
			o.Function = ""
		}
	}
	rec.record(&o.CallSummary)
}

// rejected records a request that has not become a call. inv may be nil.
func (rec *recorder) rejected(r *http.Request, c Caller, inv *api.Invocation, err error) {
	code := api.CodeOf(err)
	o := &outcome{wire.CallSummary{
		ID: c.RequestID, Tenant: c.Tenant, Function: c.Tenant + "/" + r.PathValue("name"), Zone: rec.zone,
		DurationMs: time.Since(c.Began).Seconds() * 1000, Status: activity.StatusOf(code, true), Code: code,
		Message: err.Error(), Parent: c.Parent,
	}}
	if inv != nil {
		o.Function, o.Route, o.Async = inv.FunctionID(), inv.Route, inv.Async
	}
	if errors.Is(r.Context().Err(), context.Canceled) {
		o.Status = wire.CallCanceled
	}
	rec.finish(o)
}

// AsyncAttempted counts an attempt of an asynchronous call. The scheduler that has stored its result calls it.
func (g *Gateway) AsyncAttempted(inv *api.Invocation, a *wire.Response, final bool) {
	counts := g.Calls.byFunction.of(inv, time.Now())
	if counts.observeAttempt(a); final {
		counts.outcomes.count(a.Code)
	}
	g.Calls.traceAttempt(inv, a)
	rec, t := g.Calls.recorder, &a.Timing
	o := rec.completed(inv, a, t.FetchMs+t.InitMs+t.RunMs) // its time in the queue is not a caller's latency
	o.ID = cmp.Or(a.ID, inv.ID)
	if f, _ := g.Finder.Function(inv.FunctionID()); f.Web != nil {
		if o.HTTPStatus = followup.WebFailure(a); o.HTTPStatus != 0 {
			o.Status = wire.CallFailed
		}
	}
	if o.Retried = !final; final && o.Status != wire.CallSucceeded && a.Code != api.CodeCanceled {
		o.DeadLetter = inv.ID
	}
	if n := callid.Attempt(inv.ID, a.ID); n > 1 || n == 1 && o.Retried {
		if o.Attempt, o.FirstID = n, inv.ID; o.Retried {
			o.NextID = callid.Derive(inv.ID, callid.Retry(n))
		}
	}
	if inv.FromURL && a.Code == api.CodeOK && o.HTTPStatus == 0 { // a handler's status causes no retry or dead letter
		if p, err := parseReply(a.Result, false); err == nil {
			o.responded(p.status)
		}
	}
	rec.finish(o)
}
