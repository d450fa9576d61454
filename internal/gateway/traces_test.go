package gateway

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
)

const (
	callersTrace = "0af7651916cd43dd8448eb211c80319c"
	callersSpan  = "b7ad6b7169203331"
)

// newTracedFixture returns a gateway that makes spans, and those that have ended.
func newTracedFixture(t testing.TB, options ...sdktrace.TracerProviderOption) (*fixture, *tracetest.InMemoryExporter) {
	t.Helper()
	spans := tracetest.NewInMemoryExporter()
	d := newFixture(t, "off")
	d.tracer = sdktrace.NewTracerProvider(append(options, sdktrace.WithSyncer(spans))...).Tracer("test")
	d.rewire(t)
	return d, spans
}

// take returns the only span of a call, which ends last, and those of its phases.
func take(t *testing.T, spans *tracetest.InMemoryExporter) (call tracetest.SpanStub, phases tracetest.SpanStubs) {
	t.Helper()
	all := spans.GetSpans()
	spans.Reset()
	if len(all) == 0 {
		t.Fatal("no spans")
	}
	return all[len(all)-1], all[:len(all)-1]
}

func attributesOf(s *tracetest.SpanStub) string {
	var out []string
	for _, a := range s.Attributes {
		if a.Key != attrInvocation {
			out = append(out, fmt.Sprintf("%s=%s", a.Key, a.Value.String()))
		}
	}
	return strings.Join(out, " ")
}

// Each way to call a function continues the caller's trace, and tells the function the span of the call.
func TestSpanLinksCallerAndFunction(t *testing.T) {
	d, spans := newTracedFixture(t)
	const w3c = "Traceparent: 00-" + callersTrace + "-" + callersSpan + "-01"
	const xray = "X-Amzn-Trace-Id: Root=1-0af76519-16cd43dd8448eb211c80319c;Parent=" + callersSpan + ";Sampled=1"
	for _, c := range []struct{ path, header, parent, trigger string }{
		{invokeF, w3c, callersSpan, "other"},
		{invokeF, "Traceparent: 00-x", "0000000000000000", "other"},
		{"/2015-03-31/functions/f/invocations", w3c, callersSpan, "other"},
		{"/2015-03-31/functions/f/invocations", xray, callersSpan, "other"},
		{"/function/f/path", w3c, callersSpan, "http"},
	} {
		if w := d.do("POST", c.path, "", "{}", c.header); w.Code != 200 {
			t.Fatalf("%s answered %d", c.path, w.Code)
		}
		s, _ := take(t, spans)
		if got := s.Parent.SpanID().String(); got != c.parent || s.SpanKind != trace.SpanKindServer {
			t.Errorf("%s %s: a span of kind %v, its parent is %s", c.path, c.header, s.SpanKind, got)
		}
		want := fmt.Sprintf("00-%s-%s-01", s.SpanContext.TraceID(), s.SpanContext.SpanID())
		inv, e := d.last()
		if inv.Trace != want || c.trigger == "http" && e.Headers["traceparent"] != want {
			t.Errorf("%s: the function continues %s, in its event %s, want %s", c.path, inv.Trace,
				e.Headers["traceparent"], want)
		}
		want = "faas.trigger=" + c.trigger + " faas.name=f rubato.tenant=default faas.version=0 faas.instance=n1 " +
			"faas.coldstart=false"
		if got := attributesOf(&s); s.Name != "f" || got != want {
			t.Errorf("%s: span %s has %s, want %s", c.path, s.Name, got, want)
		}
	}
}

func TestSpanTellsHowCallEnded(t *testing.T) {
	d, spans := newTracedFixture(t)
	answers := func(change func(a *wire.Response)) {
		d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
			a := gatewaytest.OK(ctx, inv)
			change(a)
			return a
		}
	}
	answers(func(a *wire.Response) { a.Code, a.Message = api.CodeFunction, "it failed" })
	d.do("POST", invokeF, "", "")
	s, phases := take(t, spans)
	if s.Status.Code != codes.Error || s.Status.Description != "it failed" || len(phases) != 1 ||
		!strings.Contains(attributesOf(&s), "error.type=function_error") {
		t.Errorf("a failed call: %+v", s)
	}
	answers(func(a *wire.Response) { a.ID = "earlier" }) // its phases were before this request
	d.do("POST", invokeF, "", "", "Idempotency-Key: k")
	if s, phases = take(t, spans); len(phases) != 0 || strings.Contains(attributesOf(&s), "coldstart") {
		t.Errorf("the answer of an earlier call: %+v, phases %v", s, phases)
	}
	d.do("POST", invokeF, "", "", "Prefer: respond-async")
	if s, phases = take(t, spans); len(phases) != 0 || !strings.Contains(attributesOf(&s), "rubato.async=true") {
		t.Errorf("a queued call: %+v, phases %v", s, phases)
	}
	d.do("POST", "/v1/functions/none/invoke", "", "")
	if all := spans.GetSpans(); len(all) != 0 {
		t.Errorf("a request for no function has spans: %v", all)
	}
}

func TestPhasesFollowEachOther(t *testing.T) {
	d, spans := newTracedFixture(t)
	timing := wire.Timing{QueueMs: 1, FetchMs: 2, InitMs: 4, RunMs: 8, NetMs: 6}
	d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
		return &wire.Response{ID: inv.ID, Timing: timing}
	}
	d.do("POST", invokeF, "", "")
	s, phases := take(t, spans)
	got, end := "", s.EndTime.Add(-3*time.Millisecond) // half of the time for messages
	for _, p := range phases {
		if p.Parent.SpanID() != s.SpanContext.SpanID() || !p.EndTime.Equal(end) {
			t.Errorf("%s ends %v before the call, want %v", p.Name, s.EndTime.Sub(p.EndTime), s.EndTime.Sub(end))
		}
		got, end = fmt.Sprint(p.Name, " ", p.EndTime.Sub(p.StartTime), ", ", got), p.StartTime
	}
	if want := "queue 1ms, fetch 2ms, init 4ms, run 8ms, "; got != want {
		t.Errorf("phases %s, want %s", got, want)
	}
}

// What the sampler leaves out makes no spans, and the function is told so.
func TestUnsampledCall(t *testing.T) {
	d, spans := newTracedFixture(t, sdktrace.WithSampler(sdktrace.NeverSample()))
	d.do("POST", invokeF, "", "{}")
	if inv, _ := d.last(); !strings.HasSuffix(inv.Trace, "-00") || len(spans.GetSpans()) != 0 {
		t.Errorf("the function continues %q, spans %v", inv.Trace, spans.GetSpans())
	}
}

// BenchmarkInvokeTraced is BenchmarkInvoke with traces.
func BenchmarkInvokeTraced(b *testing.B) {
	d := newFixture(b, "on")
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(tracetest.NewNoopExporter()))
	defer func() { _ = provider.Shutdown(b.Context()) }()
	d.tracer = provider.Tracer("test")
	d.rewire(b)
	b.ReportAllocs()
	for b.Loop() {
		if w := d.do("POST", invokeF, acmeToken, "hello"); w.Code != 200 {
			b.Fatal(w.Code)
		}
		d.z.Seen = d.z.Seen[:0]
	}
}

func TestTracesOfXRay(t *testing.T) {
	const root = "Root=1-4bf92f35-77b34da6a3ce929d0e0e4736"
	for header, want := range map[string]string{
		root + ";Parent=00f067aa0ba902b7;Sampled=1": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
		root: "", "": "", root + ";Parent=x;Sampled=?": "",
	} {
		if got := XRayTrace(http.Header{"X-Amzn-Trace-Id": {header}}); got != want {
			t.Errorf("%q: %q, want %q", header, got, want)
		}
	}
}

func TestAttemptContinuesTheTraceOfItsSubmission(t *testing.T) {
	d, spans := newTracedFixture(t)
	g := d.serve(t, d.deps())
	inv := &api.Invocation{ID: "a", Tenant: "acme", Function: "f", Trace: "00-" + callersTrace + "-" + callersSpan + "-01"}
	g.AsyncAttempted(inv, &wire.Response{
		ID: callid.Derive("a", callid.Retry(1)), Code: api.CodeFunction, Timing: wire.Timing{Node: "n1", RunMs: 4000},
	}, true)
	s, phases := take(t, spans)
	if s.Parent.SpanID().String() != callersSpan || s.Status.Code != codes.Error || len(phases) != 1 ||
		s.EndTime.Sub(s.StartTime) < 4*time.Second || !strings.Contains(attributesOf(&s), "rubato.attempt=2") {
		t.Errorf("a failed retry: %+v, phases %v", s, phases)
	}
	g.AsyncAttempted(inv, &wire.Response{ID: "a", Code: api.CodeCanceled}, true)
	if got := spans.GetSpans(); len(got) > 0 {
		t.Errorf("a call that was canceled in the queue has the spans %v", got)
	}
}
