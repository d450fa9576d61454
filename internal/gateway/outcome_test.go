package gateway

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

func TestAsynchronousRequestsCountByTheirStatus(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ path, result, want string }{
		{"/async-function/f", `{"statusCode":500}`, "failed 500 "},
		{"/async-function/f", `{"statusCode":404}`, "succeeded 404 "},
		{invokeF, `{"statusCode":500}`, "succeeded 0 "},
	} {
		d := newFixture(t, "on")
		g, got := d.serve(t, d.deps()), ""
		g.Calls.recorder.record = func(s *wire.CallSummary) {
			got = fmt.Sprintf("%s %d %s", s.Status, s.HTTPStatus, s.DeadLetter)
		}
		d.want(d.do(http.MethodPost, c.path, acmeToken, "", "Prefer: respond-async"), 202, "")
		for _, inv := range d.z.Accepted {
			g.AsyncAttempted(inv, &wire.Response{Result: []byte(c.result)}, true)
		}
		if got != c.want {
			t.Errorf("%s with %s: %q, want %q", c.path, c.result, got, c.want)
		}
	}
}

func TestAttemptsAreNumbered(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	g, got := d.serve(t, d.deps()), ""
	g.Calls.recorder.record = func(s *wire.CallSummary) { got = fmt.Sprintf("%d %s %s", s.Attempt, s.FirstID, s.NextID) }
	for _, c := range []struct {
		name, id string
		final    bool
		want     string
	}{
		{"the only attempt", "a", true, "0  "},
		{"the first", "a", false, "1 a " + callid.Derive("a", "retry1")},
		{"the second", callid.Derive("a", "retry1"), false, "2 a " + callid.Derive("a", "retry2")},
		{"the last possible", callid.Derive("a", callid.Retry(api.MaxRetries)), true, "21 a "},
		{"the result of another call with the same idempotency key", "b", false, "0  "},
	} {
		g.AsyncAttempted(&api.Invocation{ID: "a", Tenant: "acme", Function: "f"}, &wire.Response{ID: c.id}, c.final)
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCallsCountAsTheirCallersSeeThem(t *testing.T) {
	t.Parallel()
	const url, head = "/function/f", `{"statusCode":200}` + api.StreamSeparator
	for _, c := range []struct {
		path, token string
		answer      wire.Response
		want        string
	}{
		{invokeF, acmeToken, wire.Response{Result: []byte(`{"statusCode":500}`)}, "[succeeded acme/f  0 ]"},
		{invokeF, acmeToken, wire.Response{Code: api.CodeFunction, Result: []byte(`{"errorMessage":"why"}`)},
			"[failed acme/f function_error 0 why]"},
		{invokeF, acmeToken, wire.Response{Code: api.CodeOverloaded, Rejected: true}, "[rejected acme/f overloaded 0 ]"},
		{invokeF, acmeToken, wire.Response{Code: api.CodeCanceled}, "[canceled acme/f canceled 0 ]"},
		{invokeF, "", wire.Response{}, "[]"},
		{"/v1/functions/typo/invoke", acmeToken, wire.Response{}, "[rejected  not_found 0 ]"},
		{"/function/typo", acmeToken, wire.Response{}, "[rejected  not_found 0 ]"},
		{"/function/f.default", acmeToken, wire.Response{}, "[]"},
		{url, acmeToken, wire.Response{Result: []byte(`{"statusCode":404}`)}, "[succeeded acme/f  404 ]"},
		{url, acmeToken, wire.Response{Result: []byte(`{"statusCode":503}`)}, "[failed acme/f  503 ]"},
		{url, acmeToken, wire.Response{Result: []byte(`{"statusCode":7}`)}, "[failed acme/f function_error 0 ]"},
		{url, acmeToken, wire.Response{Result: []byte(head), Streams: true}, "[failed acme/f unavailable 200 ]"},
	} {
		d := newFixture(t, "on")
		d.z.Respond = func(context.Context, *api.Invocation) *wire.Response { return &c.answer }
		d.z.Chunks = []wire.Chunk{{End: true, Code: api.CodeUnavailable, Err: "it exited"}}
		var got []string
		d.serve(t, d.deps()).Calls.recorder.record = func(s *wire.CallSummary) {
			got = append(got, fmt.Sprintf("%s %s %s %d %s", s.Status, s.Function, s.Code, s.HTTPStatus, s.Error))
		}
		func() {
			defer func() {
				if v := recover(); v != nil && v != http.ErrAbortHandler {
					panic(v)
				}
			}()
			d.do(http.MethodPost, c.path, c.token, "")
		}()
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s with %s: %s, want %s", c.path, c.answer.Result, got, c.want)
		}
	}
}
