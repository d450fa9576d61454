package gateway

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	attr "go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

// Names of attributes. OpenTelemetry may still rename those of faas.
const (
	attrTrigger    = "faas.trigger"
	attrInvocation = "faas.invocation_id"
	attrName       = "faas.name"
	attrVersion    = "faas.version"
	attrInstance   = "faas.instance"
	attrColdStart  = "faas.coldstart"
	attrError      = "error.type"
	attrTenant     = "rubato.tenant"
	attrAsync      = "rubato.async"
	attrAttempt    = "rubato.attempt"
	attrBacklog    = "rubato.backlog_ms"
)

// startSpan begins the span of a call, which continues the caller's trace. The returned request has the span in its
// context, and in its headers as if the caller had sent it: from there the function gets it, as without a span. A span
// that never ends is not sent. So a request that is rejected before it becomes a call has none.
func (s *Calls) startSpan(r *http.Request, began time.Time) *http.Request {
	if s.tracer == nil {
		return r
	}
	if r.Header.Get("Traceparent") == "" {
		r.Header.Set("Traceparent", XRayTrace(r.Header))
	}
	trigger := "other"
	if isFunctionURL(r) {
		trigger = "http"
	}
	w3c, headers := propagation.TraceContext{}, propagation.HeaderCarrier(r.Header)
	ctx, _ := s.tracer.Start(w3c.Extract(r.Context(), headers), "call", trace.WithTimestamp(began),
		trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(attr.String(attrTrigger, trigger)))
	r.Header.Del("Tracestate") // belongs to the caller's trace; a span that continues it has it, too
	w3c.Inject(ctx, headers)
	return r.WithContext(ctx)
}

// traceAttempt emits the span of an asynchronous call's attempt that has just got its result, below that of the call's
// submission. Calls that were canceled in the queue have none, since they come in tens of thousands.
func (s *Calls) traceAttempt(inv *api.Invocation, a *wire.Response) {
	t := &a.Timing
	canceledInQueue := a.Code == api.CodeCanceled && t.Node == ""
	if s.tracer == nil || inv.Trace == "" || canceledInQueue {
		return
	}
	took := t.NetMs / 1000
	for _, phase := range phasesOf(t) {
		took += phase
	}
	attempt := *inv
	n := callid.Attempt(inv.ID, a.ID)
	if n > 0 { // otherwise a is the result of another call with its idempotency key
		attempt.ID = a.ID
	}
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": inv.Trace})
	ctx, _ = s.tracer.Start(ctx, "call", trace.WithTimestamp(time.Now().Add(-seconds(took))),
		trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(attr.Int(attrAttempt, max(n, 1)), attr.Float64(attrBacklog, t.BacklogMs)))
	s.endSpan(ctx, &attempt, a)
}

// endSpan ends the span of a call that has this result, or that was queued if the result is nil.
func (s *Calls) endSpan(ctx context.Context, inv *api.Invocation, a *wire.Response) {
	if s.tracer == nil {
		return
	}
	span, now := trace.SpanFromContext(ctx), time.Now()
	if !span.IsRecording() {
		return
	}
	defer span.End(trace.WithTimestamp(now))
	span.SetName(inv.Function)
	span.SetAttributes(attr.String(attrName, inv.Function), attr.String(attrTenant, inv.Tenant),
		attr.String(attrInvocation, inv.ID))
	if a == nil {
		span.SetAttributes(attr.Bool(attrAsync, true))
		return
	}
	if a.Code != api.CodeOK {
		span.SetAttributes(attr.String(attrError, string(a.Code)))
		span.SetStatus(codes.Error, a.Message)
	}
	if a.ID != inv.ID { // the result of an earlier call with the same idempotency key
		return
	}
	t := &a.Timing
	if t.Node != "" {
		span.SetAttributes(attr.String(attrVersion, strconv.FormatUint(t.Version, 10)),
			attr.String(attrInstance, t.Node), attr.Bool(attrColdStart, t.Start != api.SandboxWarm))
	}
	// The result has the lengths of the phases. They end with the result, one after the other.
	end := now.Add(-seconds(t.NetMs / 2000))
	all := phasesOf(t)
	for i := len(all) - 1; i >= 0; i-- {
		if all[i] <= 0 {
			continue
		}
		begin := end.Add(-seconds(all[i]))
		_, phase := s.tracer.Start(ctx, phaseNames[i], trace.WithTimestamp(begin))
		phase.End(trace.WithTimestamp(end))
		end = begin
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// XRayTrace returns the X-Ray trace of a request as a W3C traceparent, or "". AWS SDKs send such a trace when a
// function calls another one.
func XRayTrace(h http.Header) string {
	parts := map[string]string{}
	for part := range strings.SplitSeq(h.Get("X-Amzn-Trace-Id"), ";") {
		k, v, _ := strings.Cut(strings.TrimSpace(part), "=")
		parts[k] = v
	}
	root := strings.ReplaceAll(strings.TrimPrefix(parts["Root"], "1-"), "-", "")
	if trace := "00-" + root + "-" + parts["Parent"] + "-0" + parts["Sampled"]; validTrace(trace) {
		return trace
	}
	return ""
}
