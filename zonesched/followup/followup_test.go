package followup

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

var (
	failed   = &wire.Response{Code: api.CodeFunction, Message: "boom"}
	timedOut = &wire.Response{Code: api.CodeDeadline, Timing: wire.Timing{RunMs: 3000}}
	late     = &wire.Response{Code: api.CodeDeadline}
	canceled = &wire.Response{Code: api.CodeCanceled}
	http503  = &wire.Response{Result: []byte(`{"statusCode":503}`)}
)

func TestRetry(t *testing.T) {
	three, longest := api.AsyncPolicy{Retries: 3}, api.AsyncPolicy{Retries: 20, RetryDelayMs: 3.6e6}
	for name, c := range map[string]struct {
		call Call
		a    *wire.Response
		want time.Duration // without jitter; 0: no retry
	}{
		"no policy":        {Call{}, failed, 0},
		"first":            {Call{Policy: three}, failed, time.Second},
		"third":            {Call{Policy: three, Retries: 2}, failed, 4 * time.Second},
		"exhausted":        {Call{Policy: three, Retries: 3}, failed, 0},
		"capped":           {Call{Policy: longest, Retries: 19}, failed, time.Hour},
		"timeout":          {Call{Policy: three}, timedOut, time.Second},
		"never started":    {Call{Policy: three}, late, 0},
		"canceled":         {Call{Policy: three}, canceled, 0},
		"deleted":          {Call{Policy: three}, &wire.Response{Code: api.CodeNotFound}, 0},
		"at most once":     {Call{Policy: three, AtMostOnce: true}, failed, 0},
		"web server":       {Call{Policy: three, Web: true}, http503, time.Second},
		"client's error":   {Call{Policy: three, Web: true}, &wire.Response{Result: []byte(`{"statusCode":404}`)}, 0},
		"handler's 503":    {Call{Policy: three}, http503, 0},
		"within budget":    {Call{Policy: three, Budget: 2 * time.Second}, failed, time.Second},
		"beyond budget":    {Call{Policy: three, Budget: 2 * time.Second, Age: time.Second}, failed, 0},
		"would be too old": {Call{Policy: api.AsyncPolicy{Retries: 3, MaxAgeMs: 1500}, Age: time.Second}, failed, 0},
	} {
		c.call.ID = name
		if got, ok := c.call.Retry(c.a); ok != (c.want > 0) || got < c.want || got > c.want*5/4 {
			t.Errorf("%s: %v %t, want %v", name, got, ok, c.want)
		}
	}
}

func TestAfter(t *testing.T) {
	p := api.AsyncPolicy{OnSuccess: "good", OnFailure: "bad"}
	listed := &wire.Response{Result: []byte(`{"batchItemFailures":[{"itemIdentifier":"a"}]}`)}
	for name, c := range map[string]struct {
		call Call
		a    *wire.Response
		want Plan
	}{
		"success":   {Call{Policy: p, Depth: MaxDepth - 1}, &wire.Response{}, Plan{Destination: "good"}},
		"too deep":  {Call{Policy: p, Depth: MaxDepth}, &wire.Response{}, Plan{Destination: "good", TooDeep: true}},
		"last step": {Call{Depth: MaxDepth}, &wire.Response{}, Plan{}},
		"failure":   {Call{Policy: p}, failed, Plan{Code: api.CodeFunction, Reason: "boom", Destination: "bad"}},
		"no policy": {Call{}, late, Plan{Code: api.CodeDeadline}},
		"canceled":  {Call{Policy: p}, canceled, Plan{Canceled: true}},
		"error document": {Call{}, &wire.Response{Code: api.CodeFunction, Result: []byte(`{"errorMessage":"declined"}`)},
			Plan{Code: api.CodeFunction, Reason: "declined"}},
		"listed message":      {Call{Batch: true}, listed, Plan{Code: api.CodeFunction, Reason: ListedAsFailed}},
		"empty list":          {Call{Batch: true}, &wire.Response{Result: []byte(`{"batchItemFailures":[]}`)}, Plan{}},
		"list of other calls": {Call{}, listed, Plan{}},
		"web server": {Call{Web: true}, http503,
			Plan{Code: api.CodeFunction, Reason: "the web server responded with status 503"}},
	} {
		if got := c.call.After(c.a); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// Whatever is inline, the record is JSON and fits into a message.
func FuzzRecord(f *testing.F) {
	for _, s := range []string{"", `{"a":1}`, "text", "\xff", strings.Repeat("\x01", MaxInlineBytes/2),
		`"` + strings.Repeat("<", MaxInlineBytes-2) + `"`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		r := (&Call{ID: "i"}).NewRecord(time.Unix(0, 0), "arn", "$LATEST", late)
		r.RequestPayload, _ = Inline(payload)
		r.ResponsePayload = r.RequestPayload
		b := r.Encode()
		if !json.Valid(b) || len(b) > api.InlineBytes || !bytes.Contains(b, []byte("EventAgeExceeded")) {
			t.Errorf("%d bytes: %.300s", len(b), b)
		}
	})
}
