package noded

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// exec runs one call in its sandbox, in the background. Call it on the loop.
func (s *sandboxes) exec(callID string, boxID uint64, m *wire.Run, deadline time.Time) {
	b := s.boxes[boxID]
	if b == nil || b.sb == nil {
		ev := nodeagent.Event{
			Kind: nodeagent.EvExecuted, ID: callID, Sandbox: boxID, Outcome: api.OutcomeInternal,
			Code: api.CodeInternal, Err: "the sandbox no longer exists", Broken: true,
		}
		s.loop.tasks.Go(func() { s.loop.post(ev) })
		return
	}
	ctx, cancel := context.WithCancelCause(s.loop.ctx)
	s.cancels[callID] = cancel
	last := b.readiness
	s.loop.workers.Go(func() {
		defer cancel(nil)
		s.logOOM(b.oom.beginCall())
		defer b.oom.endCall()
		b.load.add(1, 0)
		ended := b.caller.begin(&m.Call)
		ev, ready := notDelivered, last.wait(ctx)
		var body sandbox.Stream
		if ready {
			began := time.Now()
			ev, body = s.invoke(ctx, m, b, began, deadline)
			ev.Status = statusClass(&ev)
			ev.Group = b.caller.confirmedGroup(&m.Call)
			s.keepIfFailed(m, boxID, began, &ev)
		}
		ev.ID, ev.Sandbox = callID, boxID
		next, usable := last, ready && !ev.Broken
		if r, ok := b.sb.(sandbox.ReadyNotifier); ok && usable {
			if next = nil; !isClosed(r.Ready()) { // a shared sandbox is always ready
				next = &readiness{r.Ready(), make(chan struct{})}
			}
		}
		var rest *stream
		if body != nil {
			rest = s.streams.open(m, &ev, body, cancel)
		} else {
			ended() // before the next call can begin
		}
		running := s.loop.do(func() {
			if b.readiness = next; rest == nil {
				delete(s.cancels, callID)
			}
			s.step(ev)
		})
		// The call no longer counts as work once it has completed, or has become an idle connection.
		release := sync.OnceFunc(func() {
			took := ev.Took
			if rest != nil {
				took = rest.age()
			}
			if b.load.add(-1, 0); running && usable {
				s.measure(boxID, b, took)
			}
		})
		if rest != nil {
			s.serve(ctx, b, rest, ev.HTTP != nil && ev.HTTP.Status == http.StatusSwitchingProtocols, release)
			ended()
		}
		release()
		if next != nil && next != last {
			s.watch(boxID, m, next)
		}
	})
}

// serve serves a stream, and tells the core about its state changes. It calls release if it becomes an idle connection.
func (s *sandboxes) serve(ctx context.Context, b *box, rest *stream, upgraded bool, release func()) {
	idleConns := 0
	closed := rest.serve(ctx, upgraded, func(idle nodeagent.Event) {
		idleConns = 1
		b.load.add(0, 1)
		s.loop.do(func() { s.step(idle) })
		release()
	})
	b.load.add(0, -idleConns)
	s.loop.do(func() {
		delete(s.cancels, rest.id)
		s.step(closed)
	})
	s.streams.finish(rest)
}

// stop cancels a call that runs. Call it on the loop.
func (s *sandboxes) stop(callID string, why api.Outcome) {
	if cancel := s.cancels[callID]; cancel != nil && why == api.OutcomeTimeout {
		cancel(api.ErrDeadline)
	} else if cancel != nil {
		cancel(api.ErrCanceled)
	}
}

// readyTimeout is how long a function counts as idle after its result, although it has not polled for its next call.
// Nearly all functions poll within a millisecond.
const readyTimeout = 20 * time.Millisecond

// readiness signals when a function is ready for its next call after a result.
type readiness struct {
	ready <-chan struct{} // see sandbox.ReadyNotifier
	late  chan struct{}   // closed when it was not ready within readyTimeout, and the core knows that
}

// notDelivered returns a call to the core because its sandbox is not ready.
var notDelivered = nodeagent.Event{
	Kind: nodeagent.EvExecuted, Outcome: api.OutcomeInternal, Code: api.CodeUnavailable,
	Err: "the function is still working on the previous call", NotDelivered: true,
}

// wait reports whether the sandbox can accept a call. It waits until readyTimeout after its last result at most.
func (r *readiness) wait(ctx context.Context) bool {
	if r == nil {
		return true
	}
	select {
	case <-r.ready:
		return true
	default:
	}
	select {
	case <-r.ready:
		return true
	case <-r.late:
	case <-ctx.Done(): // the core knows the reason
	}
	return false
}

// watch tells the core if a function still works readyTimeout after its result for m, and when it is ready again.
func (s *sandboxes) watch(id uint64, m *wire.Run, r *readiness) {
	select {
	case <-r.ready:
		return
	case <-s.loop.ctx.Done():
		return
	case <-time.After(readyTimeout):
	}
	s.loop.do(func() {
		s.step(nodeagent.Event{Kind: nodeagent.EvWorking, Sandbox: id, Run: m})
		close(r.late)
	})
	select {
	case <-r.ready:
		s.markReady(id, m)
	case <-s.loop.ctx.Done():
	}
}

// markReady tells the core that a function has finished its work on m.
func (s *sandboxes) markReady(id uint64, m *wire.Run) {
	s.loop.do(func() { s.step(nodeagent.Event{Kind: nodeagent.EvReady, Sandbox: id, ID: m.Call.ID}) })
}

// invoke runs a call. If its result is streamed, rest is the remaining body.
func (s *sandboxes) invoke(ctx context.Context, m *wire.Run, b *box, began, deadline time.Time) (ev nodeagent.Event,
	rest sandbox.Stream) {
	ev.Kind = nodeagent.EvExecuted
	call := sandbox.Call{
		ID: m.Call.ID, Payload: m.Call.Payload, Deadline: deadline, Trace: m.Call.Trace, ARN: b.arn,
		Context: m.Call.Context, Streams: m.Call.Streams, HTTP: m.Call.HTTP, Tenant: m.Call.Tenant,
	}
	if q := m.Call.Qualifier; q != "" { // functions find their alias there
		call.ARN += ":" + q
	}
	for i := range m.Call.Inputs {
		key := m.Call.Inputs[i].Key
		call.Inputs = append(call.Inputs, sandbox.Input{Name: inputName(i, key), Path: s.files.objectPath(key)})
	}
	if m.Call.PayRef != "" {
		body, err := s.files.payload(ctx, &m.Call)
		if err != nil {
			ev = withError(ev, err)
			ev.Err = "payload: " + ev.Err
			return ev, nil
		}
		call.Payload = body
		ev.Body = time.Since(began)
	}
	output := b.output.beginCall(m.Call.ID, began)
	call.Log = output
	res, err := b.sb.Invoke(ctx, &call)
	ev.Took = time.Since(began)
	use, times := b.s3.Take()
	ev.S3 = use
	ev.Download, ev.Transfer = times.Download, times.Transfer
	output.end()
	ev.ResultStatus = httpstatus.OK
	if err == nil && res.HTTP == nil {
		ev.ResultStatus = httpstatus.OfResult(res.Payload)
	}
	switch {
	case err != nil:
		ev.Outcome, ev.Code = classify(err)
		ev.Err, ev.Broken = b.mask.text(err.Error()), !sandbox.IsRecoverable(err)
		ev.NotDelivered = errors.Is(err, sandbox.ErrNotDelivered)
		if res != nil {
			ev.Result = b.mask.document(res.FunctionError)
		}
		return ev, nil
	case res.FunctionError != nil:
		ev.Outcome, ev.Code, ev.Err = api.OutcomeFunctionError, api.CodeFunction, "the function returned an error"
		ev.Result = b.mask.document(res.FunctionError)
	case res.Rest != nil:
		ev.Result, ev.HTTP, ev.Streams = res.Payload, res.HTTP, true
		return ev, res.Rest
	default:
		ev.Result, ev.HTTP = res.Payload, res.HTTP
	}
	if len(ev.Result) > api.MaxPayloadBytes {
		ev.Outcome, ev.Code, ev.Result = api.OutcomeFunctionError, api.CodeTooLarge, nil
		ev.Err = fmt.Sprintf("the function's result is above the limit of %d bytes", api.MaxPayloadBytes)
	}
	if len(ev.Result) > api.InlineBytes {
		// Each execution has its own key: a second one must not replace a result that is already recorded.
		ev.Ref = objectstore.BodyKey(m.Call.Tenant, m.Call.ID+"/result-"+rand.Text())
		if _, err := s.files.results.Put(ctx, ev.Ref, bytes.NewReader(ev.Result)); err != nil {
			ev.Outcome, ev.Code, ev.Ref = api.OutcomeInternal, api.CodeUnavailable, ""
			ev.Err = "result not stored: " + err.Error()
			s.files.logHidden(err)
		}
		ev.ResultBytes, ev.Result = int64(len(ev.Result)), nil
	}
	return ev, nil
}

// inputName returns the file name that the function sees: a number for the order, and the last part of the key.
func inputName(i int, key string) string {
	name, _, _ := strings.Cut(filepath.Base(key), "@")
	_, name = api.SplitPlace(name)
	return fmt.Sprintf("%02d-%.*s", i, maxInputName, name)
}

// maxInputName limits the characters of the key in the name, since file systems limit names to 255 bytes.
const maxInputName = 60
