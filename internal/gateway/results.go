package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// TimingHeaders sets the headers that say where and how a call ran, and how long each phase took.
func TimingHeaders(h http.Header, a *wire.Response) {
	t := &a.Timing
	b := make([]byte, 0, 128)
	for i, p := range [...]struct {
		name string
		ms   float64
	}{
		{"queue", t.QueueMs}, {"delay", t.DelayMs}, {"fetch", t.FetchMs},
		{"init", t.InitMs}, {"net", t.NetMs}, {"run", t.RunMs},
	} {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = append(append(b, p.name...), ";dur="...)
		b = strconv.AppendFloat(b, p.ms, 'f', 3, 64)
	}
	if t.BacklogMs > 0 {
		b = fmt.Appendf(b, ", backlog;dur=%.3f", t.BacklogMs)
	}
	own := newHeaderSetter(h, 9)
	own.set("Server-Timing", string(b))
	if t.Zone != "" { // empty if no leader decided about the call
		own.set("X-Zone", t.Zone)
		own.set("X-Decision", t.Decision.String())
	} else if a.Rejected {
		own.set("X-Decision", api.DecisionRefused.String())
	}
	if t.Node != "" {
		own.set("X-Node", t.Node)
		own.set("X-Start-Type", t.Start.StartType())
		own.set("X-Estimate", t.Source.String())
		own.set("X-Model-Version", strconv.FormatUint(t.ModelVersion, 10))
		own.set("X-Function-Version", strconv.FormatUint(t.Version, 10))
		own.set("X-Fetched-Bytes", strconv.FormatInt(t.FetchedBytes, 10))
	}
	if u := t.S3; !u.IsZero() {
		h.Set("X-S3-Cache", fmt.Sprintf("hits=%d, misses=%d, saved-bytes=%d, downloaded-bytes=%d",
			u.Hits, u.Misses, u.SavedBytes, u.DownloadedBytes))
	}
}

// NeverRan reports whether it is certain that no part of a call ran. A rejection proves it only for calls that are
// not retryable: a retryable call may have run under a leader that has failed. CodeExists: the call is running.
func NeverRan(inv *api.Invocation, a *wire.Response) bool {
	return a.Rejected && !inv.Retryable() && a.Code != api.CodeExists
}

// WriteResult turns the scheduler's result into HTTP; a is nil for a queued call. inv is the call, or nil if the caller
// looks up the result of an asynchronous one. Such a result is always sent as bytes, any other with its type.
func (s *Calls) WriteResult(w http.ResponseWriter, r *http.Request, c Caller, a *wire.Response,
	inv *api.Invocation) error {
	if a == nil {
		w.Header().Set("Location", apiPath(r, "invocations/"+inv.ID))
		w.Header().Set("Preference-Applied", "respond-async")
		return s.pacer.JSON(w, http.StatusAccepted, state{ID: inv.ID, State: "pending"})
	}
	TimingHeaders(w.Header(), a)
	typed := inv != nil
	if a.Code != api.CodeOK {
		e := Error{Code: a.Code, Message: a.Message, RequestID: c.RequestID, NotStarted: inv != nil && NeverRan(inv, a)}
		if json.Valid(a.Result) { // its strings may have bytes that are not UTF-8, and JSON must be UTF-8
			e.Detail = bytes.ToValidUTF8(a.Result, []byte("\uFFFD"))
		}
		writeFailure(w, statusOf(a.Code), e, a.RetryMs)
		return nil
	}
	if a.ResultRef == "" {
		s.pacer.Bytes(w, http.StatusOK, a.Result, typed && httpio.IsJSON(a.Result))
		return nil
	}
	stored, info, err := s.results.Get(r.Context(), a.ResultRef)
	if err != nil {
		return fmt.Errorf("result: %w", err)
	}
	defer stored.Close()
	body, asJSON := io.Reader(stored), false
	if typed {
		in := s.admission.Meter(c.Tenant, stored)
		defer in.Release()
		if body, asJSON, err = largeJSON(in, info.Bytes); err != nil {
			return fmt.Errorf("result: %w", err)
		}
	}
	httpio.ContentHeaders(w.Header(), info.Bytes, asJSON)
	if err := s.pacer.Send(w, body); err != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that half a body does not look complete
	}
	return nil
}

// largeJSON reports whether a stored result is JSON, and returns a reader of the whole result. To find out, it reads a
// result that begins like JSON into memory. If the limit does not allow that, the result is sent as bytes.
func largeJSON(in *Metered, size int64) (io.Reader, bool, error) {
	head := make([]byte, min(size, 512))
	if _, err := io.ReadFull(in.r, head); err != nil {
		return nil, false, err
	}
	begin := bytes.TrimLeft(head, " \t\r\n")
	if len(begin) > 0 && !bytes.ContainsRune([]byte(`{["-0123456789tfn`), rune(begin[0])) {
		return io.MultiReader(bytes.NewReader(head), in.r), false, nil
	}
	whole := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	whole.Write(head)
	_, err := whole.ReadFrom(in) // to the end, where the store checks the digest
	if errors.Is(err, api.ErrOverloaded) {
		return io.MultiReader(whole, in.r), false, nil
	}
	return whole, httpio.IsJSON(whole.Bytes()), err
}

// state is a call as callers see it at /v1/invocations/{id}.
type state struct {
	ID      string   `json:"id"`
	State   string   `json:"state"` // pending, canceling or done
	Code    api.Code `json:"code,omitempty"`
	Message string   `json:"message,omitempty"`
	// Result is a result that is JSON, ResultBase64 any other. Large means that the result is in neither of them: the
	// caller gets it with Accept: application/octet-stream.
	Result       json.RawMessage `json:"result,omitempty"`
	ResultBase64 []byte          `json:"result_base64,omitempty"`
	Large        bool            `json:"large,omitempty"`
	Timing       *wire.Timing    `json:"timing,omitempty"`
}

// CheckID rejects text that cannot be the ID of a call.
func CheckID(id string) error {
	if len(id) == 0 || len(id) > api.MaxNameLen || strings.ContainsAny(id, ".*> /\t") {
		return fmt.Errorf("%w: invocation id %q: want an id from X-Request-Id or Location", api.ErrInvalid, id)
	}
	return nil
}

// result serves GET /v1/invocations/{id}.
func (s *Calls) result(w http.ResponseWriter, r *http.Request, c Caller) error {
	id := r.PathValue("id")
	if err := CheckID(id); err != nil {
		return err
	}
	a, pending, err := s.invoker.Result(r.Context(), c.Tenant, id)
	if errors.Is(err, api.ErrNotFound) && s.findCall != nil {
		a, err = s.findCall(r.Context(), admin.CallLookup{Tenant: c.Tenant, ID: id})
		pending = a == nil
	}
	if err != nil {
		return err
	}
	if pending {
		return s.pacer.JSON(w, http.StatusOK, state{ID: id, State: "pending"})
	}
	if strings.Contains(r.Header.Get("Accept"), "application/octet-stream") {
		return s.WriteResult(w, r, c, a, nil) // always as bytes: by this type, clients tell a result from a state
	}
	out := state{ID: id, State: "done", Code: a.Code, Message: a.Message, Timing: &a.Timing, Large: a.ResultRef != ""}
	if httpio.IsJSON(a.Result) {
		out.Result = a.Result
	} else {
		out.ResultBase64 = a.Result
	}
	TimingHeaders(w.Header(), a)
	return s.pacer.JSON(w, http.StatusOK, out)
}

// cancel stops a call. It responds before the call has stopped. If an asynchronous call has completed, the response
// is its outcome. A tenant can cancel only its own calls, although ids are hard to guess. An asynchronous call is
// found in the queue, because the scheduler may not have decided about it yet; any other call is found by its
// decision.
func (s *Calls) cancel(w http.ResponseWriter, r *http.Request, c Caller) error {
	id := r.PathValue("id")
	if err := CheckID(id); err != nil {
		return err
	}
	tenant := c.Tenant
	a, pending, err := s.invoker.Result(r.Context(), tenant, id)
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return err
	}
	if a != nil {
		return s.writeCanceled(w, id, a)
	}
	if !pending {
		e, err := s.Decision(r.Context(), c, s.zone, id)
		if errors.Is(err, api.ErrNotFound) && s.findCall != nil {
			a, err = s.findCall(r.Context(), admin.CallLookup{Tenant: tenant, ID: id, Cancel: true})
			if err == nil {
				return s.writeCanceled(w, id, a)
			}
		}
		if err != nil {
			return err
		}
		tenant = e.Tenant() // an operator may cancel any tenant's call
	}
	if err := s.invoker.Cancel(r.Context(), tenant, id); err != nil {
		return err
	}
	return s.writeCanceled(w, id, nil)
}

// writeCanceled responds to a cancellation. a is nil unless the call had completed.
func (s *Calls) writeCanceled(w http.ResponseWriter, id string, a *wire.Response) error {
	if a != nil {
		return s.pacer.JSON(w, http.StatusOK, state{ID: id, State: "done", Code: a.Code, Message: a.Message})
	}
	return s.pacer.JSON(w, http.StatusAccepted, state{ID: id, State: "canceling"})
}

// Decision returns a zone's decision about a call, if the caller may see it.
func (s *Calls) Decision(ctx context.Context, c Caller, zone, id string) (admin.Explanation, error) {
	e, err := s.admin.Explain(ctx, zone, id)
	if err == nil && !c.MaySee(&e.Decision) {
		return admin.Explanation{}, fmt.Errorf("%w: no decision about invocation %q", api.ErrNotFound, id)
	}
	return e, err
}

// MaySee reports whether a decision is about the caller's own call, or the caller is an operator.
func (c Caller) MaySee(d *record.Decision) bool { return c.Operator || d.Tenant() == c.Tenant }
