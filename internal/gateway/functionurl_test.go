package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// answers makes all functions answer with this document.
func (d *fixture) answers(result string) {
	d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
		return &wire.Response{ID: inv.ID, Result: []byte(result), Timing: wire.Timing{Node: "n1", Zone: "test"}}
	}
}

// last is the event that the last call had.
func (d *fixture) last() (inv *api.Invocation, e event) {
	d.t.Helper()
	if len(d.z.Seen) == 0 {
		d.t.Fatal("no call reached the scheduler")
	}
	inv = d.z.Seen[len(d.z.Seen)-1]
	if err := json.Unmarshal(inv.Payload, &e); err != nil {
		d.t.Fatalf("payload %q: %v", inv.Payload, err)
	}
	return inv, e
}

// publish deploys acme/open, which everybody may call.
func (d *fixture) publish(s api.HTTP) {
	s.Public = true
	d.z.Put(api.Function{Tenant: "acme", Name: "open", Version: 1, HTTP: &s})
}

func TestFunctionsGetTheRequest(t *testing.T) {
	d := newFixture(t, "on")
	w := d.do("PATCH", "/function/f/a%20b/c%2Fd//e/?x=1&x=%C3%BC&y=%3Cb%3E", acmeToken, `{"text": "<b>ü\u2028"}`,
		"Content-Type: application/json", "X-Own: caf\xe9", "Cookie: a=1; b=2", "Connection: close, X-Hop", "X-Hop: 1",
		"Te: trailers", "Proxy-Authorization: Basic eA==", "X-Forwarded-For: 10.1.2.3", "User-Agent: test", "X-Call-Id: mine",
		"X-Deadline-Ms: 60000", "X-Affinity-Key: k")
	d.want(w, 200, "result")
	inv, e := d.last()
	if inv.Tenant != "acme" || inv.Function != "f" || inv.Affinity != "k" || inv.BudgetMs <= 0 {
		t.Errorf("invocation %+v", inv)
	}
	id := w.Header().Get("X-Request-Id")
	if e.Version != "2.0" || e.RawPath != "/a%20b/c%2Fd//e/" || e.RawQueryString != "x=1&x=%C3%BC&y=%3Cb%3E" ||
		fmt.Sprint(e.Query) != "map[x:1,ü y:<b>]" || fmt.Sprint(e.Cookies) != "[a=1 b=2]" ||
		e.Body != `{"text": "<b>ü\u2028"}` || e.IsBase64 || e.Context.RequestID != id {
		t.Errorf("event %+v", e)
	}
	if h := e.Context.HTTP; h.Method != "PATCH" || h.Path != e.RawPath || h.SourceIP != "192.0.2.1" ||
		h.UserAgent != "test" {
		t.Errorf("http %+v", h)
	}
	for k, want := range map[string]string{
		"x-own": "café", "content-type": "application/json", "host": "example.com", "x-call-id": "mine",
		"x-forwarded-for": "10.1.2.3, 192.0.2.1", "x-forwarded-proto": "http", "x-forwarded-prefix": "/function/f",
		"authorization": "", "cookie": "", "connection": "", "x-hop": "", "te": "", "proxy-authorization": "",
	} {
		if e.Headers[k] != want {
			t.Errorf("header %s is %q, want %q", k, e.Headers[k], want)
		}
	}
	if bytes.Contains(inv.Payload, []byte(acmeToken)) {
		t.Error("the function gets the token")
	}
	if w.Header().Get("X-Call-Id") != "mine" || w.Header().Get("X-Node") != "n1" {
		t.Errorf("headers %v", w.Header())
	}
	d.want(d.do("GET", "/function/f", acmeToken, ""), 200, "")
	if _, e := d.last(); e.RawPath != "/" || e.Body != nil || e.Headers["x-call-id"] != e.Context.RequestID {
		t.Errorf("event without a body: %+v", e)
	}
}

func TestBodiesAreTextOrBase64(t *testing.T) {
	d := newFixture(t, "off")
	for _, c := range []struct {
		kind, body string
		text       bool
	}{
		{"", "text", true}, {"text/html; charset=utf-8", "<p>", true}, {"application/x-www-form-urlencoded", "a=1", true},
		{"application/problem+json", "{}", true}, {"application/json", "\xff", false}, {"image/png", "text", false},
		{"text/plain", "a\x00b", false}, {"text/plain", "a\tb\r\n", true}, {"what is this", "text", false},
	} {
		d.want(d.do("POST", "/function/f", "", c.body, "Content-Type: "+c.kind), 200, "")
		_, e := d.last()
		want := c.body
		if !c.text {
			b, _ := json.Marshal([]byte(c.body))
			want = strings.Trim(string(b), `"`)
		}
		if e.Body != want || e.IsBase64 == c.text {
			t.Errorf("%q of type %q: body %q, Base64 %v", c.body, c.kind, e.Body, e.IsBase64)
		}
	}
}

func TestLargeBodiesTravelByReference(t *testing.T) {
	d := newFixture(t, "off")
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		r, _, err := d.results.Get(ctx, inv.PayRef)
		if err != nil {
			return &wire.Response{Code: api.CodeNotFound, Message: err.Error()}
		}
		defer r.Close()
		var e event
		if err := json.NewDecoder(r).Decode(&e); err != nil {
			t.Error(err)
		}
		out, err := json.Marshal(map[string]any{"statusCode": 201, "body": e.Body})
		if err != nil {
			t.Error(err)
		}
		key := objectstore.BodyKey(inv.Tenant, "answer")
		if _, err := d.results.Put(ctx, key, bytes.NewReader(out)); err != nil {
			t.Error(err)
		}
		return &wire.Response{ID: inv.ID, ResultRef: key}
	}
	long := strings.Repeat("<ü>", api.InlineBytes)
	if w := d.do("POST", "/function/f", "", long); w.Code != 201 || w.Body.String() != long {
		t.Fatalf("answered %d with %d bytes, want %d", w.Code, w.Body.Len(), len(long))
	}
	if left, err := objectstore.List(t.Context(), d.results, "", 9); err != nil || len(left) > 0 {
		t.Errorf("left in the store: %v %v", left, err)
	}
	d.want(d.do("POST", "/function/f", "", strings.Repeat("\xff", api.MaxPayloadBytes)), 413, "about 4718592 of binary")
	d.want(d.do("POST", "/function/f", "", strings.Repeat("x", api.MaxPayloadBytes+1)), 413, "6291456")
}

func TestFunctionsDecideTheAnswer(t *testing.T) {
	d := newFixture(t, "on")
	for _, c := range []struct {
		result string
		status int
		body   string
		header string // "Name: value"
	}{
		{`{"statusCode":404,"body":"no","headers":{"x-a":"1","Content-Length":"99","Connection":"x-a"}}`, 404, "no", "X-A: "},
		{`{"statusCode":200,"headers":{"x-a":null},"body":"page"}`, 200, "page", "X-A: "},
		{`{"statusCode":"201","headers":{"x-n":12345678901234567}}`, 201, "", "X-N: 12345678901234567"},
		{`{"statusCode":200,"cookies":["a=1","b=2"]}`, 200, "", "Set-Cookie: a=1,b=2"},
		{`{"statusCode":200,"body":"aGk=","isBase64Encoded":true}`, 200, "hi", "Content-Type: text/plain; charset=utf-8"},
		{`{"statusCode":200,"body":"<script>"}`, 200, "<script>", "Content-Type: text/plain; charset=utf-8"},
		{`{"statusCode":200,"body":{"a":1}}`, 200, `{"a":1}`, "Content-Type: application/json"},
		{`{"statusCode":200,"headers":{"content-type":"text/html"},"body":"<p>"}`, 200, "<p>", "Content-Type: text/html"},
		{`{"statusCode":204,"body":"ignored"}`, 204, "", "Content-Type: "},
		{`{"statusCode":302,"headers":{"Location":"/x","Service-Worker-Allowed":"/"}}`, 302, "", "Service-Worker-Allowed: "},
		{`{"statusCode":200,"headers":{"X-Request-Id":"forged"},"body":"b"}`, 200, "b", "X-Content-Type-Options: nosniff"},
		{`{"status":1}`, 200, `{"status":1}`, "Content-Type: application/json"},
		{`"text"`, 200, `"text"`, "Content-Type: application/json"},
		{`<p>`, 200, `<p>`, "Content-Type: text/plain; charset=utf-8"},
		{"\xff", 200, "\xff", "Content-Type: application/octet-stream"},
		{`{"statusCode":101}`, 502, "want 200-599", ""},
		{`{"statusCode":{}}`, 502, "want 200-599", ""},
		{`{"statusCode":200,"headers":{"x":"a\r\nSet-Cookie: b"}}`, 502, "without line breaks", "Set-Cookie: "},
		{`{"statusCode":200,"headers":{"x y":"a"}}`, 502, "without line breaks", ""},
		{`{"statusCode":200,"headers":{"x":["a"]}}`, 502, "want a string", ""},
		{`{"statusCode":200,"headers":[]}`, 502, "want an object", ""},
		{`{"statusCode":200,"cookies":["a\nb"]}`, 502, "no line breaks", "Set-Cookie: "},
		{`{"statusCode":200,"body":"%","isBase64Encoded":true}`, 502, "want Base64", ""},
	} {
		d.answers(c.result)
		w := d.do("GET", "/function/f", acmeToken, "")
		name, value, _ := strings.Cut(c.header, ": ")
		if got := strings.Join(w.Header().Values(name), ","); w.Code != c.status || got != value ||
			w.Code < 400 && w.Body.String() != c.body || !strings.Contains(w.Body.String(), c.body) {
			t.Errorf("%s: %d %q, %s %q", c.result, w.Code, w.Body, name, got)
		}
		if n := w.Header().Get("Content-Length"); w.Body.Len() > 0 && n != fmt.Sprint(w.Body.Len()) {
			t.Errorf("%s: Content-Length %q for %d bytes", c.result, n, w.Body.Len())
		}
		if w.Header().Get("X-Request-Id") == "forged" {
			t.Errorf("%s: the function sets the gateway's headers", c.result)
		}
	}
}

// With a real server, since that is what leaves the body out.
func TestHeadHasTheLengthAndNoBody(t *testing.T) {
	d := newFixture(t, "off")
	srv := httptest.NewServer(d.h)
	defer srv.Close()
	for result, want := range map[string]int64{`{"statusCode":200,"body":"four"}`: 4, `{"statusCode":200}`: -1} {
		d.answers(result)
		resp, err := srv.Client().Head(srv.URL + "/function/f")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if _, e := d.last(); resp.StatusCode != 200 || resp.ContentLength != want || e.Context.HTTP.Method != "HEAD" {
			t.Errorf("%s: %d, length %d, want %d", result, resp.StatusCode, resp.ContentLength, want)
		}
	}
}

func TestWhoMayCallAnAddress(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	for _, c := range []struct {
		path, token string
		status      int
		part        string
	}{
		{"/function/f", acmeToken, 200, ""}, {"/function/f.acme/x", acmeToken, 200, ""},
		{"/function/f", "", 401, "/function/f.TENANT"}, {"/function/f.acme", "", 401, "Bearer"},
		{"/function/none.acme", "", 401, "Bearer"}, {"/function/f.acme", otherToken, 404, "no function"},
		{"/function/f.acme", "wrong-token-0123456789", 401, "unknown"},
		{"/function/none", acmeToken, 404, "no function"},
		{"/function/open.acme", "", 200, ""}, {"/function/open", "", 401, "TENANT"},
		{"/function/open.acme", otherToken, 200, ""}, {"/function/open.acme", "their-own-token-01234", 200, ""},
		{"/function/", acmeToken, 400, "want 1-64"}, {"/function/f.a.b", acmeToken, 400, "tenant"},
		{"/function/None", acmeToken, 404, "no function"},
		{"/function/f/../g", acmeToken, 400, "/../"}, {"/function/f/%2e%2e/g", acmeToken, 400, "/../"},
		{"/function/f%2Fg", acmeToken, 400, "function"},
	} {
		n := len(d.z.Seen)
		d.want(d.do("GET", c.path, c.token, ""), c.status, c.part)
		if ran := len(d.z.Seen) > n; ran != (c.status == 200) {
			t.Errorf("%s: called %v", c.path, ran)
		}
	}
	// a function with a public address checks its own visitors, but never sees a token of the gateway
	for token, want := range map[string]string{otherToken: "", acmeToken: "", "their-own": "Bearer their-own"} {
		d.do("GET", "/function/open.acme", token, "")
		if _, e := d.last(); e.Headers["authorization"] != want {
			t.Errorf("the function gets %q, want %q", e.Headers["authorization"], want)
		}
	}
	d.z.ReadyErr = api.ErrUnavailable
	d.want(d.do("GET", "/function/open.acme", "", ""), 503, "")
}

// The public learns nothing about the cluster or about errors, and has no say in how calls are scheduled.
func TestThePublicKnowsLittle(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	w := d.do("GET", "/function/open.acme", "", "", "X-Priority: 9", "X-Affinity-Key: k", "X-Input: secret")
	d.want(w, 200, "")
	if inv, _ := d.last(); inv.Priority != 0 || inv.Affinity != "" || len(inv.Inputs) > 0 || inv.Tenant != "acme" {
		t.Errorf("invocation %+v", inv)
	}
	if h := w.Header(); h.Get("X-Node") != "" || h.Get("Server-Timing") != "" || h.Get("X-Call-Id") == "" {
		t.Errorf("headers %v", h)
	}
	d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
		return &wire.Response{ID: inv.ID, Code: api.CodeFunction, Message: "secret", Result: []byte(`{"trace":"secret"}`)}
	}
	if w := d.do("GET", "/function/open.acme", "", ""); w.Code != 502 || strings.Contains(w.Body.String(), "secret") {
		t.Errorf("the public gets %q", w.Body)
	}
	d.want(d.do("GET", "/function/open", acmeToken, ""), 502, `"trace":"secret"`)
	d.answers(`{"statusCode":200,"headers":{"secret":[]}}`)
	if w := d.do("GET", "/function/open.acme", "", ""); w.Code != 502 || strings.Contains(w.Body.String(), "secret") {
		t.Errorf("the public gets %q", w.Body)
	}
}

// The settings are those of the version that is called. So publishing a function does not open its old versions.
func TestAddressesOfVersions(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	open := d.z.Deployed["acme/open"]
	closed := open
	open.Version, closed.Version, closed.HTTP = 2, 1, nil
	d.z.Versions = map[string]api.Published{"acme/open": {
		Versions: []api.Function{closed, open},
		Aliases:  []api.Alias{{Name: "both", Version: 2, Other: 1, OtherPermille: 1}, {Name: "live", Version: 2}},
	}}
	for _, c := range []struct {
		path, token string
		status      int
	}{
		{"/function/open:2.acme", "", 200}, {"/function/open:live.acme/x", "", 200}, {"/function/open:1.acme", "", 401},
		{"/function/open:both.acme", "", 401}, {"/function/open:both", acmeToken, 200}, {"/function/open:1", acmeToken, 200},
		{"/function/open:3", acmeToken, 404}, {"/function/open:none", acmeToken, 404}, {"/function/open:", acmeToken, 400},
	} {
		d.want(d.do("GET", c.path, c.token, ""), c.status, "")
		if c.status == 200 {
			name, _, _ := strings.Cut(strings.TrimPrefix(c.path, "/function/open:"), ".")
			if inv, _ := d.last(); inv.Function != "open" || inv.Qualifier != name {
				t.Errorf("%s calls %s:%s", c.path, inv.Function, inv.Qualifier)
			}
		}
	}
}

func TestQueuedAddresses(t *testing.T) {
	d := newFixture(t, "on")
	w := d.do("POST", "/async-function/f/x", acmeToken, "hello")
	d.want(w, 202, "pending")
	inv := d.z.Accepted[w.Header().Get("X-Call-Id")]
	if inv == nil || !inv.Async || w.Header().Get("Location") != "/v1/invocations/"+inv.ID {
		t.Fatalf("accepted %+v, headers %v", inv, w.Header())
	}
	var e event
	if err := json.Unmarshal(inv.Payload, &e); err != nil || e.Body != "hello" || e.RawPath != "/x" {
		t.Errorf("event %+v (%v)", e, err)
	}
	d.want(d.do("GET", "/async-function/f", acmeToken, ""), 400, "want POST")
	d.want(d.do("POST", "/async-function/f", acmeToken, "", "X-Callback-Url: http://127.0.0.1/"), 400, "X-Callback-Url")
	d.want(d.do("POST", "/async-function/f", "", ""), 401, "")
	if len(d.z.Accepted) != 1 {
		t.Errorf("%d calls are queued, want 1", len(d.z.Accepted))
	}
	// the header is the function's if the call does not ask for a callback
	w = d.do("POST", "/function/f", acmeToken, "", "X-Callback-Url: http://127.0.0.1/", "Prefer: respond-async")
	d.want(w, 200, "")
}

// These are the requests that github.com/cloudevents/sdk-go v2 sends in binary mode.
func TestCloudEvents(t *testing.T) {
	d := newFixture(t, "on")
	d.answers(`{"statusCode":200,"headers":{"ce-id":"r1","ce-source":"/f","ce-type":"reply","ce-specversion":"1.0"}}`)
	send := func(path, source, id, body string, more ...string) *api.Invocation {
		t.Helper()
		w := d.do("POST", path, acmeToken, body, append(more, "Ce-Id: "+id, "Ce-Source: "+source, "Ce-Specversion: 1.0",
			"Ce-Subject: order 7", "Ce-Time: 2026-12-22T04:04:44.496542693Z", "Ce-Type: org.example.order",
			"Content-Type: application/json", "User-Agent: Go-http-client/1.1")...)
		if d.want(w, 200, ""); path == "/function/f" && w.Header().Get("Ce-Type") != "reply" {
			t.Errorf("headers of the reply: %v", w.Header())
		}
		return d.z.Seen[len(d.z.Seen)-1]
	}
	const source = "https://example.org/orders?x=1"
	for _, path := range []string{"/function/f", invokeF} {
		first := send(path, source, "e-1 ü", `{"item":"tea"}`)
		if first.IdemKey == "" || !first.Event || len(first.IdemKey) > api.MaxKeyLen {
			t.Errorf("%s: %+v", path, first)
		}
		again := send(path, source, "e-1 ü", `{"item":"tea"}`)
		if again.IdemKey != first.IdemKey || again.Same != first.Same {
			t.Errorf("%s: repeated as %+v", path, again)
		}
		if other := send(path, source, "e-2", "{}"); other.IdemKey == first.IdemKey {
			t.Errorf("%s: another event has the same key", path)
		}
		if other := send(path, source+"e-1 ü", "", "{}"); other.IdemKey != "" || other.Event {
			t.Errorf("%s: no event without an id: %+v", path, other)
		}
	}
	own := send(invokeF, source, "e-3", "{}", "Idempotency-Key: mine")
	if own.IdemKey != "mine" || own.Event {
		t.Errorf("the caller's own key: %+v", own)
	}
	const context = `{"custom":{"ce-id":"e-3","ce-source":"https://example.org/orders?x=1","ce-specversion":"1.0",` +
		`"ce-subject":"order 7","ce-time":"2026-12-22T04:04:44.496542693Z","ce-type":"org.example.order"}}`
	if own.Context != context {
		t.Errorf("context %s, want %s", own.Context, context)
	}
	send("/function/f", source, "e-4", `{"item":"tea"}`)
	if _, e := d.last(); e.Headers["ce-type"] != "org.example.order" || e.Headers["ce-subject"] != "order 7" ||
		e.Body != `{"item":"tea"}` {
		t.Errorf("event %+v", e)
	}
}

// Callers with one key share an answer only if they sent the same, and are the same to the function.
func TestIdempotencyKeysOfAddresses(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	key := func(method, path, body string, headers ...string) (string, string) {
		d.want(d.do(method, path, "", body, append(headers, "Idempotency-Key: k")...), 200, "")
		inv, _ := d.last()
		return inv.IdemKey, inv.Same
	}
	k, same := key("POST", "/function/open.acme/a?x", "1", "Cookie: me")
	if k2, same2 := key("POST", "/function/open.acme/a?x", "1", "Cookie: me"); k2 != k || same2 != same || same == "" {
		t.Error("a repeated request differs")
	}
	for _, other := range [][3]string{
		{"PUT", "a?x", "1"}, {"POST", "b?x", "1"}, {"POST", "a?y", "1"}, {"POST", "a?x", "2"},
	} {
		k2, same2 := key(other[0], "/function/open.acme/"+other[1], other[2], "Cookie: me")
		if k2 != k || same2 == same {
			t.Errorf("%q counts as the same request", other)
		}
	}
	for _, who := range []string{"Cookie: you", "Authorization: Basic eA=="} {
		if k2, _ := key("POST", "/function/open.acme/a?x", "1", who); k2 == k {
			t.Errorf("%s gets the answer of another caller", who)
		}
	}
}

func FuzzReply(f *testing.F) {
	for _, seed := range []string{
		`{"statusCode":200,"headers":{"a":"b","c":1,"d":true},"cookies":["a=b"],"body":"aGk=","isBase64Encoded":true}`,
		`{"statusCode":"404","headers":null,"body":{"a":[1]}}`, `{"statusCode":1e2}`, `[]`, `"`, "",
		`{"statusCode":200,"multiValueHeaders":{"a":["b",1,null]}}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, result []byte) {
		p, err := parseReply(result, len(result)%2 == 1)
		if err != nil {
			if api.CodeOf(err) != api.CodeFunction {
				t.Fatalf("%v: want a fault of the function", err)
			}
			return
		}
		if p.status < 200 || p.status > 599 {
			t.Fatalf("status %d", p.status)
		}
		for k, values := range p.header {
			if strings.ContainsAny(k+strings.Join(values, ""), "\r\n") {
				t.Fatalf("header %q: %q", k, values)
			}
		}
	})
}

func BenchmarkAddress(b *testing.B) {
	d := newFixture(b, "on")
	b.ReportAllocs()
	for b.Loop() {
		if w := d.do("POST", "/function/f/x?a=b", acmeToken, "hello"); w.Code != 200 {
			b.Fatal(w.Code)
		}
		d.z.Seen = d.z.Seen[:0]
	}
}
