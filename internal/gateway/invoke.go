package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Calls runs the invocations of all APIs.
type Calls struct {
	invoker    Invoker
	writes     *fair.Gate
	findCall   func(context.Context, admin.CallLookup) (*wire.Response, error) // see Deps
	admitAsync func(context.Context, *api.Invocation) error                    // see Deps
	finder     Finder
	zone       string
	admin      *admin.Client
	admission  *Admission
	objects    *Objects
	results    objectstore.Store // see Deps
	pacer      httpio.Pacer
	log        *slog.Logger
	tracer     trace.Tracer // nil if traces are off

	metrics    *metrics
	byFunction *functionMetrics
	sketchers  sketchers
	recorder   *recorder
}

// Serve runs the call of a request, or queues it if it is asynchronous. read turns the request into an invocation, with
// ParseInvocation, ResolveInputs and Attach; without one, the response is 204. respond gets the result, or nil for a
// queued call.
//
// Cost: headers 1 us, body 1 us, the scheduler 60-90 us, response 2 us. Each input adds 0.1 ms for a Stat, unless
// statCache has it.
func (s *Calls) Serve(w http.ResponseWriter, r *http.Request, c Caller,
	read func(*http.Request, Caller) (*api.Invocation, error),
	respond func(http.ResponseWriter, *http.Request, Caller, *wire.Response, *api.Invocation) error) error {
	return s.serve(w, r, c, read, respond, nil)
}

// fallback returns another form of a call that a daemon does not support, for the reason why.
type fallback func(ctx context.Context, inv *api.Invocation, why string) (*api.Invocation, error)

// serve is Serve. Only calls with api.Invocation.HTTP need asEvent.
func (s *Calls) serve(w http.ResponseWriter, r *http.Request, c Caller,
	read func(*http.Request, Caller) (*api.Invocation, error),
	respond func(http.ResponseWriter, *http.Request, Caller, *wire.Response,
		*api.Invocation) error, asEvent fallback) error {
	r = s.startSpan(r, c.Began)
	var inv *api.Invocation
	limits := s.admission.limits
	err := limits.admitCall(r.Context(), &c.Identity)
	if err == nil {
		inv, err = read(r, c)
	}
	switch {
	case err != nil:
		s.recorder.rejected(r, c, inv, err)
		return notStarted{err}
	case inv == nil:
		w.WriteHeader(http.StatusNoContent)
		return nil
	case inv.Async:
		if err := s.queueIfAdmitted(r.Context(), inv); err != nil {
			s.recorder.rejected(r, c, inv, err)
			return err
		}
		w.Header().Set("X-Request-Id", inv.ID) // joinGroup may have changed it
		return respond(w, r, c, nil, inv)
	}
	inv.Exempt = limits.exempt(&c.Identity)
	a, err := s.run(r.Context(), inv, c.Began, asEvent)
	if err != nil {
		s.recorder.rejected(r, c, inv, err)
		return err
	}
	o := s.recorder.completed(inv, a, time.Since(c.Began).Seconds()*1000)
	defer s.recorder.finish(o) // also if respond aborts the request
	if inv.IdemKey == "" {     // with an idempotency key, other callers may still ask for the result
		defer s.discard(s.results, a.ResultRef)
	}
	err = respond(w, r.WithContext(context.WithValue(r.Context(), outcomeKey{}, o)), c, a, inv)
	o.setError(err)
	return err
}

// invoke serves POST /v1/functions/{name}/invoke.
func (s *Calls) invoke(w http.ResponseWriter, r *http.Request, c Caller) error {
	return s.Serve(w, r, c, s.read, s.WriteResult)
}

// read turns a request into an invocation, with its inputs and its payload.
func (s *Calls) read(r *http.Request, c Caller) (*api.Invocation, error) {
	inv, err := ParseInvocation(r.Header, c, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	inv.Context = attributes(r.Header)
	if err := s.finder.CheckCallable(c.Tenant, inv.Function, ""); err != nil {
		return nil, err
	}
	if err := s.ResolveInputs(r.Context(), inv, r.Header); err != nil {
		return nil, err
	}
	payload, memory, err := s.admission.ReadPayload(r, c.Tenant)
	if err != nil {
		return nil, err
	}
	defer memory.Release()
	return inv, s.Attach(r, inv, payload)
}

// ResolveInputs looks up the stored objects that X-Input names.
func (s *Calls) ResolveInputs(ctx context.Context, inv *api.Invocation, h http.Header) error {
	keys, _, err := inputsOf(h)
	if err != nil {
		return err
	}
	for _, k := range keys {
		if err := api.CheckInput(k); err != nil {
			return fmt.Errorf("header X-Input: %w", err)
		}
		info, err := s.objects.cachedStat(ctx, objectstore.ObjectKey(inv.Tenant, k))
		if errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("%w: input object %q (header X-Input) does not exist; store it with rubato put",
				api.ErrNotFound, k)
		}
		if err != nil {
			return fmt.Errorf("input object %q: %w", k, err)
		}
		k = strings.TrimPrefix(info.Key, objectstore.ObjectKey(inv.Tenant, "")) // names its site if that is another one
		inv.Inputs = append(inv.Inputs, api.ObjectOf(inv.Tenant, k, info.Bytes, info.Digest))
	}
	return nil
}

// Attach gives an invocation the request's body as its payload, and describes it.
func (s *Calls) Attach(r *http.Request, inv *api.Invocation, body []byte) error {
	s.describe(inv, r, nil, body)
	return s.setPayload(r.Context(), inv, body)
}

// describe gives a call what the scheduler may know of its request. v is nil unless it came to a function URL: the
// method, path and query of other routes are not for the function.
func (s *Calls) describe(inv *api.Invocation, r *http.Request, v *urlRequest, body []byte) {
	newest, exists := s.finder.Function(inv.FunctionID())
	if !exists {
		return
	}
	var path, query string
	if v != nil {
		path, query = v.path, r.URL.RawQuery
	}
	s.sketchers.describe(inv, newest, r, path, body)
	if v == nil || !v.anonymous { // anonymous callers may not choose nodes, or probe their caches by latency
		s.addHints(inv, &newest, r.Header, query, body)
	}
}

// setPayload puts a payload above api.InlineBytes into a store. The invocation then has only its key. It
// rejects an asynchronous call while disk space is low, or if it could never run.
func (s *Calls) setPayload(ctx context.Context, inv *api.Invocation, b []byte) error {
	if inv.Async {
		if err := cmp.Or(s.checkPattern(inv), s.objects.checkSpace()); err != nil {
			return err
		}
	}
	inv.PayBytes = int64(len(b))
	if len(b) <= api.InlineBytes {
		inv.Payload = b
		return nil
	}
	inv.PayRef = objectstore.BodyKey(inv.Tenant, inv.ID)
	if s.storedBefore(ctx, inv) {
		return nil
	}
	store := s.results // deletes by age, so nothing leaks if this gateway fails
	if inv.Async {
		store = s.objects.store // deletes nothing by age, because the call may wait for days; its queue deletes it
	}
	_, err := store.Put(ctx, inv.PayRef, bytes.NewReader(b))
	return err
}

// checkPattern rejects a call in a zone that its function's pattern does not match. It would stay queued for ever.
func (s *Calls) checkPattern(inv *api.Invocation) error {
	newest, _ := s.finder.Function(inv.FunctionID())
	f := s.finder.drawn(&newest, inv.Qualifier, 0)
	if !f.HasZonePattern() || api.ZoneAllowed(f.Sites, s.zone) {
		return nil
	}
	return fmt.Errorf("%w: function %s runs only where a call arrives, and its pattern %s does not match zone %s",
		api.ErrUnavailable, f.Name, strings.Join(f.Sites, ", "), s.zone)
}

// discard deletes a body that is no longer needed, if there is one. If that fails, the body only takes up space.
func (s *Calls) discard(store objectstore.Store, key string) {
	if key == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := store.Delete(ctx, key); err != nil {
		s.log.Debug("body not removed", "key", key, "err", err)
	}
}

// run executes a call, and waits for its result. began is when the request arrived.
func (s *Calls) run(
	ctx context.Context, inv *api.Invocation, began time.Time, asEvent fallback,
) (*wire.Response, error) {
	if inv.BudgetMs > 0 { // counts from the arrival of the request, so the time for its body and inputs is subtracted
		if inv.BudgetMs -= time.Since(began).Milliseconds(); inv.BudgetMs <= 0 {
			s.discard(s.results, inv.PayRef)
			return nil, notStarted{fmt.Errorf(
				"%w: the deadline passed while the payload and the inputs were being received", api.ErrDeadline,
			)}
		}
	}
	counts := s.byFunction.of(inv, began)
	counts.running.Inc()
	defer counts.running.Dec()
	sent := time.Now()
	a := s.submit(ctx, inv)
	if a.Rejected && a.Unsupported {
		var err error
		if inv, err = asEvent(ctx, inv, a.Message); err != nil {
			return nil, notStarted{err}
		}
		if inv.BudgetMs > 0 {
			inv.BudgetMs = max(inv.BudgetMs-time.Since(sent).Milliseconds(), 1)
		}
		a = s.submit(ctx, inv)
	}
	took := time.Since(began)
	s.metrics.observe(a, took)
	counts.observeSync(inv, a, took)
	s.endSpan(ctx, inv, a)
	if a.Rejected {
		s.admission.rejected(inv.Tenant, a.Code, a.Message)
	}
	// When the caller has disconnected, a call with an idempotency key may still need its payload for other callers.
	if inv.IdemKey == "" || a.Code != api.CodeCanceled {
		s.discard(s.results, inv.PayRef)
	}
	return a, nil
}

// newWriteGate bounds the writes of asynchronous calls. A write that times out in a backlog may still be stored, so its
// caller's retry would run the call twice. The excess therefore waits unwritten, for longer than JetStream's election.
func newWriteGate() *fair.Gate {
	return &fair.Gate{Least: 16, Target: 500 * time.Millisecond, MaxWait: 15 * time.Second}
}

// queueIfAdmitted is queue for a caller who learns of a rejection. S3 stores drop the events that are rejected.
func (s *Calls) queueIfAdmitted(ctx context.Context, inv *api.Invocation) error {
	known, err := s.joinGroup(ctx, inv)
	if err == nil && !known && s.admitAsync != nil {
		err = s.admitAsync(ctx, inv)
	}
	if err == nil && !known {
		return s.queue(ctx, inv)
	}
	s.discard(s.objects.store, inv.PayRef)
	if err != nil {
		return notStarted{err}
	}
	return nil
}

// queue stores an asynchronous call.
func (s *Calls) queue(ctx context.Context, inv *api.Invocation) (err error) {
	admitted := s.writes.Do(ctx, inv.Tenant, func() { err = s.invoker.InvokeAsync(ctx, inv) })
	if !admitted {
		err = fmt.Errorf("%w: asynchronous calls arrive faster than the queue can store them", api.ErrOverloaded)
	}
	if err == nil {
		s.endSpan(ctx, inv, nil)
		return nil
	}
	if errors.Is(err, api.ErrUnavailable) {
		return err // the call may have been accepted, and then it needs its payload
	}
	s.discard(s.objects.store, inv.PayRef)
	return notStarted{err}
}
