package gateway

import (
	"context"
	"fmt"
	"io"
	"time"

	attr "go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/sketch"
)

// RunBatch runs a call of a source like a request: with its tenant's limits, metrics, a trace and an entry in the
// history. The payload has this many messages. The response has the whole result.
func (s *Calls) RunBatch(ctx context.Context, inv *api.Invocation, payload []byte, messages int) *wire.Response {
	began := time.Now()
	ctx = s.startBatchSpan(ctx, inv)
	s.sketchers.describeBatch(inv, messages, len(payload))
	var a *wire.Response
	err := s.admission.limits.admitCall(ctx, &Identity{Tenant: inv.Tenant})
	if err == nil {
		err = s.setPayload(ctx, inv, payload)
	}
	if err == nil {
		a, err = s.run(ctx, inv, began, nil)
	}
	if err != nil {
		a = &wire.Response{ID: inv.ID, Code: api.CodeOf(err), Message: err.Error(), Rejected: true, RetryMs: RetryMs(err)}
		s.endSpan(ctx, inv, a)
	}
	s.recorder.finish(s.recorder.completed(inv, a, time.Since(began).Seconds()*1000))
	if a.ResultRef == "" {
		return a
	}
	defer s.discard(s.results, a.ResultRef)
	whole := *a
	if whole.Result, err = s.readResult(ctx, a.ResultRef); err != nil { // it may have listed failed messages
		whole.Code, whole.Message = api.CodeUnavailable, fmt.Sprintf("read the function's result: %v", err)
	}
	return &whole
}

func (s *Calls) readResult(ctx context.Context, key string) ([]byte, error) {
	stored, _, err := s.results.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer func() { _ = stored.Close() }()
	return io.ReadAll(stored)
}

func (s *Calls) startBatchSpan(ctx context.Context, inv *api.Invocation) context.Context {
	if s.tracer == nil {
		return ctx
	}
	ctx, _ = s.tracer.Start(ctx, "call", trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(attr.String(attrTrigger, "pubsub")))
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, headers)
	inv.Trace = headers.Get("traceparent")
	return ctx
}

// describeBatch hashes a batch's affinity key, and gives it a sketch. Its size says more about its time than the first
// words of its payload.
func (s *sketchers) describeBatch(inv *api.Invocation, messages, bytes int) {
	fn, exists := s.finder.version(inv.FunctionID(), inv.Qualifier)
	if !exists {
		return
	}
	newest, _ := s.finder.Function(inv.FunctionID())
	k := s.of(&newest, s.finder.SketchSecret())
	if inv.Affinity != "" {
		inv.Affinity = k.salt.Key(inv.Affinity)
	}
	if !fn.NoSketch && k.secret != "" {
		inv.Sketch = k.salt.OfNumbers("", []sketch.Number{
			{Name: "messages", Value: float64(messages)}, {Name: "bytes", Value: float64(bytes)},
		})
	}
}
