package noded

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

func TestOutputOfFailedCallsOutlivesOtherOutput(t *testing.T) {
	t.Parallel()
	l, now := newLogBuffer(), time.Now()
	l.print("t/f", "n", logSource{box: 1}, now.Add(-time.Second), "earlier\n")
	l.print("t/f", "n", logSource{box: 2}, now, "another sandbox\n")
	l.print("t/f", "n", logSource{box: 1, after: 1}, now, "traceback\n")
	l.add("t/f", now, wire.LogLine{ID: "failed", Text: "own\n"})
	l.keep("t/f", "failed", 1, now)
	for i := range 2 * logCallsPerFunction {
		l.add("t/f", now, wire.LogLine{ID: fmt.Sprint(i), Text: "fine"})
	}
	for id, want := range map[string]string{"failed": "traceback\nown\n", "0": "", "100": "fine"} {
		got := ""
		for _, line := range l.ofCall("t/f", id) {
			got += line.Text
		}
		if got != want {
			t.Errorf("call %s: %q, want %q", id, got, want)
		}
	}
}

func TestWhichCallsHaveFailed(t *testing.T) {
	t.Parallel()
	for ev, want := range map[*nodeagent.Event]bool{
		{Code: api.CodeDeadline}: true, {Code: api.CodeCanceled}: false,
		{HTTP: &api.HTTPResponse{Status: 503}}: true, {HTTP: &api.HTTPResponse{Status: 404}}: false,
		{Result: []byte(`{"statusCode": 500}`)}: true, {Result: []byte(`{"statusCode":200}`)}: false,
	} {
		if ev.Status = statusClass(ev); failed(ev) != want {
			t.Errorf("%+v: want %v", ev, want)
		}
	}
}

func TestOnlyA503WithRetryAfterIsDeliberate(t *testing.T) {
	t.Parallel()
	later := api.HTTPHeader{"Retry-After": {"1"}}
	for want, events := range map[nodeagent.StatusClass][]nodeagent.Event{
		nodeagent.StatusRetryLater: {
			{HTTP: &api.HTTPResponse{Status: 503, Header: later}},
			{Result: []byte(`{"statusCode": 503, "headers": {"retry-after": 1}}` + "\x00a streamed body")},
			{Result: []byte(`{"statusCode": "503", "multiValueHeaders": {"Retry-After": ["1"]}}`)},
		},
		nodeagent.StatusServerError: {
			{HTTP: &api.HTTPResponse{Status: 503}},
			{HTTP: &api.HTTPResponse{Status: 500, Header: later}},
			{Result: []byte(`{"statusCode": 503, "body": "Retry-After"}`)},
			{Result: []byte(`{"statusCode": 500, "headers": {"Retry-After": "1"}}`)},
		},
	} {
		for _, ev := range events {
			if got := statusClass(&ev); got != want {
				t.Errorf("%+v %q: class %d, want %d", ev.HTTP, ev.Result, got, want)
			}
		}
	}
}
