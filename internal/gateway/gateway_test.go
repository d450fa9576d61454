package gateway

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/accesstest"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

const (
	acmeToken  = "acme-token-0123456789"
	otherToken = "other-token-0123456789"
	opToken    = "operator-token-0123456789"
)

type fixture struct {
	t       testing.TB
	z       *gatewaytest.Zone
	admin   *admin.Client
	cfg     Config
	store   objectstore.Store
	results objectstore.Store
	access  *accesstest.Store
	h       http.Handler
	// loopback: only this machine reaches the gateway
	loopback bool
	tracer   trace.Tracer
}

func newFixture(t testing.TB, auth string) *fixture {
	t.Helper()
	d := &fixture{t: t, store: memstore.New(64 << 20), results: memstore.New(64 << 20), z: gatewaytest.NewZone()}
	d.admin = admintest.New("test", d.z.Query)
	d.cfg, d.access = DefaultConfig(), accesstest.New()
	d.cfg.Auth = auth
	d.cfg.SameOriginTenants = []string{"acme"}
	d.cfg.Tokens = []Token{{Token: acmeToken, Tenant: "acme", AccessKey: "acme-key"}, {Token: otherToken, Tenant: "other"},
		{Token: opToken, Tenant: "ops", Operator: true}}
	d.rewire(t)
	return d
}

// WithAllAPIs adds the packages manage and lambda. They import this one, so lambda_test.go sets it.
var WithAllAPIs func(*Gateway, *gatewaytest.Zone, *accesstest.Store) http.Handler

func (d *fixture) deps() Deps {
	return Deps{
		Zone: "test", Invoker: d.z, Catalog: d.z, Admin: d.admin, Objects: d.store, Results: d.results,
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Loopback: d.loopback, Tracer: d.tracer,
		Access: d.access, HubKey: testHubKey,
	}
}

// serve makes a gateway that gets all further requests.
func (d *fixture) serve(t testing.TB, deps Deps) *Gateway {
	t.Helper()
	g, err := New(d.cfg, deps)
	if err != nil {
		t.Fatal(err)
	}
	d.h = WithAllAPIs(g, d.z, d.access)
	return g
}

// rewire makes the gateway again, after its store or configuration was changed.
func (d *fixture) rewire(t testing.TB) {
	t.Helper()
	d.serve(t, d.deps())
}

func (d *fixture) do(method, path, token, body string, headers ...string) *httptest.ResponseRecorder {
	return gatewaytest.Do(d.h, method, path, token, body, headers...)
}

func (d *fixture) want(w *httptest.ResponseRecorder, status int, part string) {
	d.t.Helper()
	gatewaytest.Want(d.t, w, status, part)
}

// put stores an artifact and returns its digest.
func (d *fixture) put(artifact string) string {
	d.t.Helper()
	digest := api.SHA256([]byte(artifact))
	d.want(d.do("PUT", "/v1/artifacts/"+digest, "", artifact), 201, digest)
	return digest
}

func (d *fixture) spread(replies map[string]string) {
	d.admin = gatewaytest.TwoZones(replies)
	d.rewire(d.t)
}

const invokeF = "/v1/functions/f/invoke"

func TestInvokeAnswersWithTiming(t *testing.T) {
	d := newFixture(t, "on")
	w := d.do("POST", invokeF, acmeToken, "hello", "X-Deadline-Ms: 60000", "Idempotency-Key: k1",
		"traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	d.want(w, 200, "result")
	for h, v := range map[string]string{"X-Node": "n1", "X-Zone": "test", "X-Start-Type": "warm", "X-Decision": "run"} {
		if w.Header().Get(h) != v {
			t.Errorf("header %s is %q, want %q", h, w.Header().Get(h), v)
		}
	}
	if s := w.Header().Get("Server-Timing"); !strings.Contains(s, "run;dur=1.500") {
		t.Errorf("Server-Timing %q", s)
	}
	inv := d.z.Seen[0]
	if inv.BudgetMs <= 0 || inv.BudgetMs > 60_000 { // what the gateway took is gone
		t.Errorf("%d ms are left of a minute", inv.BudgetMs)
	}
	if inv.Tenant != "acme" || inv.IdemKey != "k1" || string(inv.Payload) != "hello" || inv.Trace == "" ||
		inv.ID != w.Header().Get("X-Request-Id") {
		t.Errorf("invocation %+v", inv)
	}
}

func TestBadRequestsNameWhatIsWrong(t *testing.T) {
	d := newFixture(t, "on")
	for _, c := range []struct {
		header string
		status int
		part   string
	}{
		{"X-Deadline-Ms: soon", 400, "X-Deadline-Ms"},
		{"X-Deadline-Ms: 0", 504, "had passed"},
		{"X-Deadline-Ms: -5", 504, "had passed"},
		{"X-Priority: 12", 400, "X-Priority"},
		{"X-Input: ../etc/passwd", 400, "X-Input"},
		{"X-Input: nothing/there", 404, "nothing/there"},
		{"X-Input: " + strings.Repeat("a,", 20), 400, "at most 16"},
		{"Idempotency-Key: " + strings.Repeat("k", 300), 400, "Idempotency-Key"},
	} {
		d.want(d.do("POST", invokeF, acmeToken, "", c.header), c.status, c.part)
	}
	d.want(d.do("POST", "/v1/functions/nope/invoke", acmeToken, ""), 404, "nope")
	d.want(d.do("POST", "/v1/functions/F%20x/invoke", acmeToken, ""), 400, "want 1-64")
	d.want(d.do("GET", "/v1/nothing", acmeToken, ""), 404, "no route")
	d.want(d.do("PUT", "/v1/objects", acmeToken, ""), 404, "no route")
	if len(d.z.Seen) != 0 {
		t.Fatalf("%d bad requests reached the scheduler", len(d.z.Seen))
	}
}

// W3C trace context: a traceparent that cannot be read is as good as none.
func TestOnlyValidTracesArePassedOn(t *testing.T) {
	d := newFixture(t, "off")
	const ids = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	for trace, valid := range map[string]bool{
		"00-" + ids: true, "01-" + ids: true, "01-" + ids + "-more": true, "00-" + ids + "-more": false,
		"ff-" + ids: false, "00-zz-1-1": false,
		"00-" + strings.ToUpper(ids): false, "00-00000000000000000000000000000000-b7ad6b7169203331-01": false,
	} {
		d.want(d.do("POST", invokeF, "", "", "traceparent: "+trace), 200, "")
		want := ""
		if valid {
			want = trace
		}
		if got := d.z.Seen[len(d.z.Seen)-1].Trace; got != want {
			t.Errorf("traceparent %q: the function is told %q", trace, got)
		}
	}
}

// A JSON string may hold bytes that are not UTF-8, as far as Go is concerned; a document around it is no JSON then.
func TestResultsThatAreNotUTF8(t *testing.T) {
	d := newFixture(t, "off")
	odd := []byte("\"caf\xe9\"")
	for _, c := range []struct {
		result []byte
		want   string
	}{{odd, `"result_base64":"ImNhZuki"`}, {[]byte(`"café"`), `"result":"café"`},
		{[]byte("{"), `"result_base64":"ew=="`}} {
		d.z.Records["default/id"] = &wire.Response{ID: "id", Result: c.result}
		w := d.do("GET", "/v1/invocations/id", "", "")
		if d.want(w, 200, c.want); !utf8.Valid(w.Body.Bytes()) || !json.Valid(w.Body.Bytes()) {
			t.Errorf("not JSON: %q", w.Body)
		}
	}
	d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
		return &wire.Response{ID: inv.ID, Code: api.CodeFunction, Message: "why", Result: odd}
	}
	w := d.do("POST", invokeF, "", "")
	if d.want(w, 502, `"detail":"caf`); !utf8.Valid(w.Body.Bytes()) {
		t.Errorf("not JSON: %q", w.Body)
	}
}

func TestSynchronousResultsHaveTheirType(t *testing.T) {
	d := newFixture(t, "off")
	long := strings.Repeat("x", api.InlineBytes)
	for _, c := range []struct {
		name, result string
		json         bool
	}{
		{"an object", `{"n":1}`, true}, {"text", "hello", false}, {"nothing", "", false}, {"odd bytes", "\"caf\xe9\"", false},
		{"a large object", ` {"n":"` + long + `"}`, true}, {"large text", long, false},
		{"half a large object", `{"n":"` + long, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			answer := func(ctx context.Context, inv *api.Invocation) *wire.Response {
				if len(c.result) <= api.InlineBytes {
					return &wire.Response{ID: inv.ID, Result: []byte(c.result)}
				}
				ref := objectstore.BodyKey(inv.Tenant, inv.ID+"/result")
				if _, err := d.results.Put(ctx, ref, strings.NewReader(c.result)); err != nil {
					t.Fatal(err)
				}
				return &wire.Response{ID: inv.ID, ResultRef: ref}
			}
			d.z.Respond = answer
			want := "application/octet-stream"
			if c.json {
				want = "application/json"
			}
			w := d.do("POST", invokeF, "", "")
			if got := w.Header().Get("Content-Type"); w.Code != 200 || got != want || w.Body.String() != c.result {
				t.Errorf("answered %d with %d bytes of %s, want %d of %s", w.Code, w.Body.Len(), got, len(c.result), want)
			}
			// A client of an asynchronous call knows by the type whether it has the result or a state.
			d.z.Records["default/id"] = answer(t.Context(), &api.Invocation{ID: "id", Tenant: "default"})
			w = d.do("GET", "/v1/invocations/id", "", "", "Accept: application/octet-stream")
			if got := w.Header().Get("Content-Type"); got != "application/octet-stream" || w.Body.String() != c.result {
				t.Errorf("of an asynchronous call: %d with %d bytes of %s", w.Code, w.Body.Len(), got)
			}
		})
	}
}

func TestAnswersMapToStatuses(t *testing.T) {
	d := newFixture(t, "on")
	for code, status := range map[api.Code]int{
		api.CodeOverloaded: 429, api.CodeUnavailable: 503, api.CodeDeadline: 504, api.CodeFunction: 502, api.CodeNotFound: 404,
		api.CodeTooLarge: 413, api.CodeCanceled: 499, api.CodeInternal: 500, api.CodeMismatch: 422,
	} {
		d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
			return &wire.Response{ID: inv.ID, Code: code, Message: "why", Result: []byte(`{"errorType":"E"}`), RetryMs: 1500}
		}
		w := d.do("POST", invokeF, acmeToken, "")
		d.want(w, status, `"errorType":"E"`)
		if r := w.Header().Get("Retry-After"); (status == 429 || status == 503) && r != "2" {
			t.Errorf("Retry-After %q, want 2", r)
		}
	}
}

// Callers may send again what did not start. Of a call that may have run the fixture must not say so.
func TestErrorsTellWhetherACallStarted(t *testing.T) {
	d := newFixture(t, "on")
	says := func(w *httptest.ResponseRecorder) bool {
		var e struct {
			NotStarted bool `json:"not_started"`
		}
		if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code < 400 {
			t.Errorf("answered %d %s, %v", w.Code, w.Body, err)
		}
		return e.NotStarted
	}
	for _, c := range []struct {
		code       api.Code
		refused    bool
		header     string
		notStarted bool
	}{
		{api.CodeUnavailable, true, "", true}, {api.CodeUnavailable, false, "", false},
		{api.CodeOverloaded, true, "", true}, {api.CodeFunction, false, "", false},
		{api.CodeUnavailable, true, "Idempotency-Key: k", false}, // its leader was lost: it may run again, and may have run
		{api.CodeExists, true, "", false},                        // it is at work
	} {
		d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
			return &wire.Response{ID: inv.ID, Code: c.code, Message: "why", Rejected: c.refused}
		}
		w := d.do("POST", invokeF, acmeToken, "", c.header)
		if got := says(w); got != c.notStarted {
			t.Errorf("%+v: not_started is %v", c, got)
		}
		if got := w.Header().Get("X-Decision"); got != "" && got != "refused" { // of a call that no zone had
			t.Errorf("%+v: X-Decision is %q", c, got)
		}
	}
	const async = "Prefer: respond-async"
	if !says(d.do("POST", invokeF, "", "")) || !says(d.do("POST", "/v1/functions/none/invoke", acmeToken, "")) {
		t.Error("refused by the fixture, and not said to be not started")
	}
	d.z.AsyncErr = api.ErrOverloaded
	if !says(d.do("POST", invokeF, acmeToken, "", async)) {
		t.Error("refused by a full queue, and not said to be not started")
	}
	if d.z.AsyncErr = api.ErrUnavailable; says(d.do("POST", invokeF, acmeToken, "", async)) {
		t.Error("said to be not started though the queue may have it")
	}
}

// A scheduler that has just started does not know which functions there are: "not found" would be wrong, and final.
func TestNotFoundIsNotSaidTooEarly(t *testing.T) {
	d := newFixture(t, "on")
	d.z.ReadyErr = api.ErrUnavailable
	for _, r := range []string{"POST /v1/functions/none/invoke", "GET /v1/functions/none", "GET /v1/functions",
		"POST /v1/functions/none/prewarm"} {
		method, path, _ := strings.Cut(r, " ")
		d.want(d.do(method, path, acmeToken, "{}"), http.StatusServiceUnavailable, "unavailable")
	}
}

func TestPayloadLimits(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("POST", invokeF, acmeToken, strings.Repeat("x", api.MaxPayloadBytes+1)), 413, "want at most")
	big := strings.Repeat("y", api.InlineBytes+1)
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		r, _, err := d.results.Get(ctx, inv.PayRef)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if b, err := io.ReadAll(r); err != nil || string(b) != big || inv.PayBytes != int64(len(big)) || inv.Payload != nil {
			t.Fatalf("payload by reference: %d bytes, %v", len(b), err)
		}
		ref := objectstore.BodyKey(inv.Tenant, inv.ID+"/result")
		if _, err := d.results.Put(ctx, ref, strings.NewReader(big)); err != nil {
			t.Fatal(err)
		}
		return &wire.Response{ID: inv.ID, ResultRef: ref}
	}
	w := d.do("POST", invokeF, acmeToken, big)
	if w.Code != 200 || w.Body.String() != big {
		t.Fatalf("answered %d with %d bytes", w.Code, w.Body.Len())
	}
	if _, err := d.results.Stat(context.Background(), d.z.Seen[0].PayRef); err == nil {
		t.Fatal("the payload was left in the store")
	}
}

// The first of several callers with one key leaves: the call goes on for the others, with the first one's payload.
func TestPayloadStaysForJoinedCallers(t *testing.T) {
	d := newFixture(t, "on")
	d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
		return &wire.Response{ID: inv.ID, Code: api.CodeCanceled, Message: "the caller went away"}
	}
	for key, kept := range map[string]bool{"": false, "k": true} {
		d.do("POST", invokeF, acmeToken, strings.Repeat("y", api.InlineBytes+1), "Idempotency-Key: "+key)
		inv := d.z.Seen[len(d.z.Seen)-1]
		if _, err := d.results.Stat(context.Background(), inv.PayRef); (err == nil) != kept {
			t.Errorf("key %q: payload kept: %v, want %v", key, err == nil, kept)
		}
	}
}

// A path that is not clean names another object than the one that it is led to.
func TestUncleanPathsLeadNowhere(t *testing.T) {
	d := newFixture(t, "on")
	for _, path := range []string{"/v1/objects/a//b", "/v1/objects/a/./b", "/v1/objects/../functions", "/v1/objects/a/"} {
		d.want(d.do("DELETE", path, acmeToken, ""), 400, "path")
	}
}

func TestCallerWhoLeavesCancels(t *testing.T) {
	d := newFixture(t, "off")
	entered := make(chan struct{})
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		close(entered)
		<-ctx.Done()
		return &wire.Response{ID: inv.ID, Code: api.CodeCanceled, Message: "the caller went away"}
	}
	ctx, leave := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", invokeF, nil).WithContext(ctx))
	}()
	<-entered
	leave()
	<-done
}

func TestAsyncFlow(t *testing.T) {
	d := newFixture(t, "on")
	w := d.do("POST", invokeF, acmeToken, "x", "Prefer: respond-async")
	d.want(w, 202, "pending")
	at := w.Header().Get("Location")
	d.want(d.do("GET", at, acmeToken, ""), 200, `"pending"`)
	d.want(d.do("GET", at, otherToken, ""), 404, "")
	id := strings.TrimPrefix(at, "/v1/invocations/")
	d.z.Records["acme/"+id] = &wire.Response{ID: id, Result: []byte(`{"n":1}`)}
	d.want(d.do("GET", at, acmeToken, ""), 200, `"result":{"n":1}`)
	d.want(d.do("GET", at, acmeToken, "", "Accept: application/octet-stream"), 200, `{"n":1}`)
}

// The payload of a call that was surely not accepted is removed; where that is in doubt it stays.
func TestRefusedAsyncLeavesNoPayload(t *testing.T) {
	d := newFixture(t, "on")
	for _, c := range []struct {
		refuse error
		status int
		left   int
	}{{api.ErrOverloaded, 429, 0}, {api.ErrUnavailable, 503, 1}} {
		d.z.AsyncErr = c.refuse
		d.want(d.do("POST", invokeF, acmeToken, strings.Repeat("y", api.InlineBytes+
			1), "Prefer: respond-async"), c.status, "")
		if left, err := objectstore.List(t.Context(), d.store, "", 10); err != nil || len(left) != c.left {
			t.Errorf("%v: the store has %v (%v), want %d", c.refuse, left, err, c.left)
		}
	}
}

// A queued call is canceled although nothing was decided of it; one that has ended is told as it ended.
func TestCancelAsync(t *testing.T) {
	d := newFixture(t, "on")
	w := d.do("POST", invokeF, acmeToken, "x", "Prefer: respond-async")
	at := w.Header().Get("Location")
	id := strings.TrimPrefix(at, "/v1/invocations/")
	d.want(d.do("DELETE", at, otherToken, ""), 404, "")
	d.want(d.do("DELETE", "/v1/invocations/unknown", acmeToken, ""), 404, "unknown")
	if len(d.z.Canceled) != 0 {
		t.Fatalf("canceled %v", d.z.Canceled)
	}
	d.want(d.do("DELETE", at, acmeToken, ""), 202, "canceling")
	d.want(d.do("DELETE", "/v1/invocations/known", opToken, ""), 202, "canceling")
	if got := strings.Join(d.z.Canceled, " "); got != "acme/"+id+" acme/known" {
		t.Fatalf("canceled %q", got)
	}
	d.z.Records["acme/"+id] = &wire.Response{ID: id, Code: api.CodeCanceled, Message: "canceled on request"}
	d.want(d.do("DELETE", at, acmeToken, ""), 200, `"state":"done","code":"canceled"`)
	if len(d.z.Canceled) != 2 {
		t.Fatalf("canceled once more: %v", d.z.Canceled)
	}
}

func TestReservedKeysAreRejectedUnlessTheyExist(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("PUT", "/v1/objects/rubato-handoff/new", acmeToken, "one"), 400, "reserved")
	d.want(d.do("PUT", "/v1/objects/rubato-handoff%2Fnew", acmeToken, "one"), 400, "reserved")
	d.want(d.do("PUT", "/v1/objects/rubato-handoffs/new", acmeToken, "one"), 201, "")

	const old = "rubato-handoff/old" // stored with an earlier release
	if _, err := d.store.Put(t.Context(), objectstore.ObjectKey("acme", old), strings.NewReader("one")); err != nil {
		t.Fatal(err)
	}
	d.want(d.do("PUT", "/v1/objects/"+old, acmeToken, "one"), 200, "")
	d.want(d.do("GET", "/v1/objects/"+old, acmeToken, ""), 200, "one")
	d.want(d.do("GET", "/v1/objects?prefix=rubato-handoff/", acmeToken, ""), 200, old)
	d.want(d.do("POST", invokeF, acmeToken, "", "X-Input: "+old), 200, "result")
	d.want(d.do("DELETE", "/v1/objects/"+old, acmeToken, ""), 204, "")
}

func TestObjectsAreImmutable(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("PUT", "/v1/objects/a/b.txt", acmeToken, "one"), 201, `"bytes":3`)
	d.want(d.do("PUT", "/v1/objects/a/b.txt", acmeToken, "one"), 200, `"bytes":3`)
	d.want(d.do("PUT", "/v1/objects/a/b.txt", acmeToken, "two"), 409, "immutable")
	d.want(d.do("GET", "/v1/objects/a/b.txt", acmeToken, ""), 200, "one")
	d.want(d.do("GET", "/v1/objects/a/b.txt", otherToken, ""), 404, "")
	d.want(d.do("GET", "/v1/objects?prefix=a/", acmeToken, ""), 200, `"key":"a/b.txt"`)
	d.want(d.do("POST", invokeF, acmeToken, "", "X-Input: a/b.txt"), 200, "result")
	if in := d.z.Seen[0].Inputs; len(in) != 1 || !strings.HasPrefix(in[0].Key, "acme/a/b.txt@") || in[0].Bytes != 3 {
		t.Fatalf("inputs %+v", in)
	}
	d.want(d.do("DELETE", "/v1/objects/a/b.txt", acmeToken, ""), 204, "")
	d.want(d.do("PUT", "/v1/objects/a/b.txt", acmeToken, "two"), 201, "")
}

func TestDeploy(t *testing.T) {
	d := newFixture(t, "on")
	const digest = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08" // of "test"
	body := `{"runtime":"process","artifact":"` + digest + `"}`
	d.want(d.do("PUT", "/v1/functions/g", acmeToken, body), 400, "put it under")
	d.want(d.do("PUT", "/v1/artifacts/"+digest, acmeToken, "other bytes"), 400, "SHA-256")
	d.want(d.do("PUT", "/v1/artifacts/"+digest, acmeToken, "test"), 201, digest)
	d.want(d.do("PUT", "/v1/functions/g", acmeToken, body), 200, `"version":1`)
	d.want(d.do("PUT", "/v1/functions/g", acmeToken, body), 200, `"version":2`)
	d.want(d.do("PUT", "/v1/functions/g", acmeToken, `{"colour":1}`), 400, "colour")
	for _, env := range []string{`"A=B":"x"`, `"":"x"`, `"A":"x\u0000"`} {
		d.want(d.do("PUT", "/v1/functions/g", acmeToken, strings.TrimSuffix(body, "}")+`,"env":{`+env+`}}`), 400, "environment variable")
	}
	d.want(d.do("PUT", "/v1/functions/g", acmeToken, `{"runtime":"jvm","artifact":"`+digest+`"}`), 400, "process or wasm")
	d.want(d.do("GET", "/v1/functions/g", acmeToken, ""), 200, `"memory_mb":128`)
	d.want(d.do("GET", "/v1/functions/g/versions", acmeToken, ""), 200, `[{"name":"g","tenant":"acme","version":1,`)
	d.want(d.do("GET", "/v1/functions/g/versions", otherToken, ""), 404, `no function \"g\" of tenant other`)
	d.want(d.do("DELETE", "/v1/functions/g", acmeToken, ""), 204, "")
	d.want(d.do("DELETE", "/v1/functions/g", acmeToken, ""), 404, "")
}

func TestPanicIsAnswered(t *testing.T) {
	d := newFixture(t, "off")
	d.z.Respond = func(context.Context, *api.Invocation) *wire.Response { panic("bug") }
	d.want(d.do("POST", invokeF, "", ""), 500, "internal")
}

func FuzzInvoke(f *testing.F) {
	f.Add("f", "100", "a/b", "k", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "respond-async", []byte("x"))
	f.Add("..", "-1", ",,", "\x00", "00", "", []byte(nil))
	d := newFixture(f, "off")
	f.Fuzz(func(t *testing.T, name, deadline, input, key, trace, prefer string, body []byte) {
		r := httptest.NewRequest("POST", "/v1/functions/f/invoke", strings.NewReader(string(body)))
		r.SetPathValue("name", name)
		for k, v := range map[string]string{
			"X-Deadline-Ms": deadline, "X-Input": input, "Idempotency-Key": key, "traceparent": trace, "Prefer": prefer,
			"X-Tenant": name,
		} {
			r.Header.Set(k, v)
		}
		w := httptest.NewRecorder()
		d.h.ServeHTTP(w, r)
		if w.Code >= 500 && w.Code != 504 {
			t.Fatalf("answered %d: %s", w.Code, w.Body.String())
		}
	})
}

// Every route, whatever stands in its path, query and body: an answer below 500, in JSON where it is an error.
func FuzzRoutes(f *testing.F) {
	digest := strings.Repeat("0f", 32)
	for _, seed := range []struct{ method, path, body string }{
		{"GET", "/v1/functions", ""}, {"GET", "/v1/functions/f", ""}, {"PUT", "/v1/functions/g", `{"runtime":"wasm","artifact":"` + digest + `","memory_mb":64}`},
		{"PUT", "/v1/functions/g", `{"env":{"":""},"tags":[""],"timeout_ms":-1,"objective_share":2}`}, {"DELETE", "/v1/functions/f?request_id=x", ""},
		{"GET", "/v1/functions/f/logs?last=-1", ""}, {"POST", "/v1/functions/f/prewarm", `{"count":1e9}`}, {"GET", "/v1/invocations/x", ""},
		{
			"DELETE", "/v1/invocations/x", "",
		}, {
			"GET", "/v1/invocations/x/explain", "",
		}, {"PUT", "/v1/artifacts/" + digest, "bytes"}, {"GET", "/v1/artifacts/xyz", ""},
		{
			"GET", "/v1/objects?prefix=a&limit=-3&after=%00", "",
		}, {"PUT", "/v1/objects/a/b%2f..%2fc", "x"}, {"GET", "/v1/objects/a/b", ""}, {"DELETE", "/v1/objects/", ""},
		{
			"GET", "/v1/decisions?since=-1", "",
		}, {
			"GET", "/v1/nodes?zone=..", "",
		}, {"GET", "/v1/zone", ""}, {"GET", "/v1/calls?since=x", ""}, {"GET", "/v1/model?here=2", ""},
		{"GET", "/v1/timeline?since=x&zone=-", ""}, {"GET", "/v1/zones", ""},
		{"POST", "/v1/policy", `{"policy":"x","wait_ms":-1}`},
		{"POST", "/v1/flush", ""}, {"PATCH", "/", ""},
		{"PROPFIND", "/function/f.t//a%2f%ff/?a=%zz&;=&\xff", "\x00"}, {"POST", "/async-function/f", "x"},
		{"GET", "/function/", ""},
		{"POST", "/2015-03-31/functions", `{"FunctionName":"g","Runtime":"python3.13","Code":{"ZipFile":"eA=="}}`},
		{"POST", "/2015-03-31/functions/f:x/invocations?Qualifier=y", "{}"}, {"GET", "/2015-03-31//functions/", ""},
		{"PUT", "/2015-03-31/functions/f/aliases/a", `{"RoutingConfig":{"AdditionalVersionWeights":{"2":1e9}}}`},
		{"POST", "/2018-10-31/layers/Libs/versions", `{"Content":{"ZipFile":"UEsFBgAAAAAAAAAAAAAAAAAAAAAAAA=="}}`},
		{"GET", "/2018-10-31/layers/Libs/versions/9007199254740993", ""}, {"GET", "/2016-08-19/account-settings", ""},
		{"PUT", "/2015-03-31/functions/f/configuration", `{"SnapStart":{"":[{}]},"VpcConfig":{"SubnetIds":0},"KMSKeyArn":""}`},
		{"GET", "/2015-03-31/functions/f/versions?MaxItems=-1&Marker=x", ""}, {"GET", "/2017-03-31/tags/a%3Ab", ""},
	} {
		f.Add(seed.method, seed.path, "t", []byte(seed.body))
	}
	d := newFixture(f, "off")
	f.Fuzz(func(t *testing.T, method, path, tenant string, body []byte) {
		u, err := url.ParseRequestURI(path)
		if err != nil || !strings.HasPrefix(path, "/") {
			t.Skip("no client can send it")
		}
		if _, err := http.NewRequest(method, "http://x/", nil); err != nil {
			t.Skip("no client can send it")
		}
		r := httptest.NewRequest("GET", "/", strings.NewReader(string(body)))
		r.Method, r.URL, r.RequestURI = method, u, path
		r.Header.Set("X-Tenant", tenant)
		w := httptest.NewRecorder()
		d.h.ServeHTTP(w, r)
		if w.Code >= 500 && w.Code != 504 {
			t.Fatalf("%s %s answered %d: %s", method, path, w.Code, w.Body.String())
		}
		if w.Code >= 400 && method != "HEAD" && !json.Valid(w.Body.Bytes()) {
			t.Fatalf("%s %s answered %d without JSON: %q", method, path, w.Code, w.Body.String())
		}
	})
}

func BenchmarkInvoke(b *testing.B) {
	d := newFixture(b, "on")
	b.ReportAllocs()
	for b.Loop() {
		if w := d.do("POST", invokeF, acmeToken, "hello"); w.Code != 200 {
			b.Fatal(w.Code)
		}
		d.z.Seen = d.z.Seen[:0]
	}
}

// A token is one tenant's; where two share it, nobody can say whom it speaks for.
func TestTokensAreOneTenantsEach(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	const a, b = "0123456789abcdef", "fedcba9876543210"
	for text, want := range map[string]string{
		"[{token: " + a + ", tenant: x}, {token: " + b + ", tenant: y}]": "",
		"[{token: " + a + ", tenant: x}, {token: " + a + ", tenant: y}]": "also belongs to tenant x",
		"[{token: short, tenant: x}]":                                    "16 characters",
		"[{token: " + a + ", tennant: x}]":                               "tennant",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg := DefaultConfig()
		cfg.TokensFile = file
		switch err := cfg.Validate(); {
		case want == "" && err != nil:
			t.Errorf("%s: %v", text, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestAccessKeysComeFromTheTokensFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens.yaml")
	const one = "{token: 0123456789abcdef, tenant: x, access_key: "
	const two = "{token: fedcba9876543210, tenant: y, access_key: "
	for text, part := range map[string]string{
		"- " + one + "first}\n- " + two + "second}": "", "- " + one + "same}\n- " + two + "same}": "two tokens",
		"- " + one + "a/b}": "letters",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg := DefaultConfig()
		cfg.TokensFile = file
		if err := cfg.Validate(); (err == nil) != (part == "") || err != nil && !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want %q", text, err, part)
		}
	}
}
