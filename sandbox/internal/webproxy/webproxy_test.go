package webproxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
)

func TestCallsBecomeRequests(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		w.Header()["Date"], w.Header()["Content-Type"] = nil, nil
		if err != nil || string(body) == "fail" {
			w.WriteHeader(http.StatusTeapot)
		}
		fmt.Fprintf(w, "%s %s %s %s", r.Method, r.URL, r.Header.Get("X-Rubato-Inputs"), body)
	}))
	defer server.Close()
	p := New(func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}, 1, func() {})
	defer p.CloseIdle()
	const event = `{"version":"2.0","rawPath":"/a","rawQueryString":"b=c","headers":{"x-rubato-inputs":"/etc"},` +
		`"requestContext":{"http":{"method":"PUT"}},"body":"eA==","isBase64Encoded":true}`
	const head = `{"statusCode":200,"headers":{"Content-Length":"16"}`
	for _, c := range []struct {
		payload     string
		streams     bool
		result, doc string
	}{
		{"{}", true, "POST / /in {}", ""},
		{"fail", false, "", `{"errorMessage":"POST / /in fail","errorType":"HTTP 418 I'm a teapot"}`},
		{event, false, head + `,"body":"PUT /a?b=c /in x"}`, ""},
		{event, true, head + "}" + api.StreamSeparator + "PUT /a?b=c /in x", ""},
	} {
		r, err := NewRequest(&sandbox.Call{ID: "1", Payload: []byte(c.payload), Streams: c.streams}, "/in")
		if err != nil {
			t.Fatal(err)
		}
		var res sandbox.Result
		done := false
		err = p.Do(t.Context(), r, &res, func() { done = true })
		if err != nil || !done || string(res.Payload) != c.result || string(res.FunctionError) != c.doc {
			t.Errorf("%s: %q, %s, %v, done: %v", c.payload, res.Payload, res.FunctionError, err, done)
		}
	}
}
