package gateway

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/handover"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// nestedFixture has the function acme/front, which may call acme/f. send makes its requests.
func nestedFixture(t testing.TB, auth string) (d *fixture, send func(string, string, ...func(*wire.NestedRequest)) (
	*wire.NestedResponse, string)) {
	d = newFixture(t, auth)
	calls := api.Extras{Calls: []string{"f"}}
	d.z.Put(
		api.Function{Tenant: "acme", Name: "front", Version: 2, Extras: calls},
		api.Function{Tenant: "acme", Name: "second", Version: 1, Extras: calls},
		api.Function{Tenant: "acme", Name: "pinned", Version: 1, Calls: calls.Calls, Sites: []string{"x"}},
		api.Function{Tenant: "other", Name: "f", Version: 1, HTTP: &api.HTTP{Public: true}},
	)
	g := d.serve(t, d.deps())
	return d, func(method, target string, change ...func(*wire.NestedRequest)) (*wire.NestedResponse, string) {
		m := &wire.NestedRequest{
			ID: "id", Tenant: "acme", Function: "front", Version: 2, Depth: 3, Method: method, Target: target,
			Header: http.Header{"X-Tenant": {"other"}, "Authorization": {"Bearer " + opToken}},
		}
		for _, c := range change {
			c(m)
		}
		a := g.ServeNested(t.Context(), m)
		return a, string(a.Body.Data)
	}
}

func from(function string) func(*wire.NestedRequest) {
	return func(m *wire.NestedRequest) { m.Function = function }
}

func TestNestedCallsReachOnlyListedFunctions(t *testing.T) {
	for _, auth := range []string{"on", "off"} {
		d, send := nestedFixture(t, auth)
		const invoke = "/v1/functions/f/invoke"
		for _, c := range []struct {
			caller, method, target string
			status                 int
		}{
			{"front", "POST", invoke, 200},
			{"front", "GET", "/function/f/a?b=c", 200},
			{"front", "GET", "/function/f.acme", 200},
			{"front", "POST", "/async-function/f", 202},
			{"front", "GET", "/function/f.other", 403},
			{"front", "GET", "/function/second", 403},
			{"front", "GET", "/function/f/../second", 400},
			{"front", "POST", "/v1/functions/second/invoke", 403},
			{"front", "POST", "/v1/functions/f%2Finvoke", 404},
			{"front", "DELETE", "/v1/functions/f", 404},
			{"front", "GET", "/v1/secrets", 404},
			{"front", "POST", "/v1/chat/completions", 404},
			{"front", "GET", "nonsense", 400},
			{"f", "POST", invoke, 403},
			{"pinned", "POST", invoke, 403},
			{"unknown", "POST", invoke, 403},
		} {
			if a, body := send(c.method, c.target, from(c.caller)); a.Status != c.status {
				t.Errorf("auth %s, %v: %d %s", auth, c, a.Status, body)
			}
		}
		for _, inv := range d.z.Seen {
			if inv.FunctionID() != "acme/f" || inv.Depth != 4 {
				t.Errorf("auth %s: a call of %s with depth %d", auth, inv.FunctionID(), inv.Depth)
			}
		}
	}
}

func TestNestedCallsNameTheirCaller(t *testing.T) {
	for sent, want := range map[string]string{"c1": "c1", "": "", "not an ID": ""} {
		for _, target := range []string{"/v1/functions/f/invoke", "/function/f"} {
			d, send := nestedFixture(t, "on")
			send("POST", target, func(m *wire.NestedRequest) { m.Parent = sent })
			if got := d.z.Seen[0].Parent; got == nil || *got != (api.Parent{Function: "front", ID: want}) {
				t.Errorf("%s with the parent %q: got %+v", target, sent, got)
			}
		}
	}
}

func TestNestedCallersSeeOnlyTheirOwnResults(t *testing.T) {
	_, send := nestedFixture(t, "on")
	a, _ := send("POST", "/async-function/f")
	location := http.Header(a.Header).Get("Location")
	if a, body := send("GET", location); a.Status != 200 || !strings.Contains(body, "pending") {
		t.Errorf("the caller: %d %s", a.Status, body)
	}
	for _, method := range []string{"GET", "DELETE"} {
		if a, body := send(method, location, from("second")); a.Status != 404 {
			t.Errorf("%s by another function: %d %s", method, a.Status, body)
		}
	}
}

func TestNestedCallsHaveLimits(t *testing.T) {
	d, send := nestedFixture(t, "on")
	const invoke = "/v1/functions/f/invoke"
	if a, body := send("POST", invoke, func(m *wire.NestedRequest) { m.Depth = api.MaxDepth }); a.Status != 400 {
		t.Errorf("too deep: %d %s", a.Status, body)
	}
	d.z.Respond = func(context.Context, *api.Invocation) *wire.Response {
		return &wire.Response{Result: make([]byte, api.MaxPayloadBytes+1)}
	}
	if a, body := send("POST", invoke); a.Status != 413 {
		t.Errorf("a large response: %d %.100s", a.Status, body)
	}
	d.cfg.MaxTenantInFlight = 1
	g := d.serve(t, d.deps())
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		m := &wire.NestedRequest{ID: "id", Tenant: "acme", Function: "front", Method: "POST", Target: invoke}
		if a := g.ServeNested(ctx, m); a.Status != 429 {
			t.Errorf("at the tenant's limit: %d %s", a.Status, a.Body.Data)
		}
		return gatewaytest.OK(ctx, inv)
	}
	d.want(d.do("POST", "/v1/functions/front/invoke", acmeToken, ""), 200, "result")
}

func FuzzNestedTarget(f *testing.F) {
	for _, seed := range []string{"/v1/functions/f:live/invoke", "/run/f%2Eother/x", "http://a/function/second", "//"} {
		f.Add("POST", seed)
	}
	f.Fuzz(func(t *testing.T, method, target string) {
		d, send := nestedFixture(t, "off")
		send(method, target)
		for _, inv := range d.z.Seen {
			if inv.FunctionID() != "acme/f" {
				t.Errorf("%s %s calls %s", method, target, inv.FunctionID())
			}
		}
	})
}

func TestNestedCallMovesWithItsBodies(t *testing.T) {
	d, _ := nestedFixture(t, "on")
	g, ctx := d.serve(t, d.deps()), t.Context()
	m := &wire.NestedRequest{ID: "id", Tenant: "acme", Function: "front", Method: "POST", Target: "/v1/functions/f/invoke"}
	key, _ := objectstore.NestedKeys(m)
	var err error
	m.Body, err = objectstore.PutNested(ctx, d.results, key, strings.NewReader(strings.Repeat("1", api.InlineBytes+1)))
	if err != nil {
		t.Fatal(err)
	}
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		handover.FromContext(ctx).Move(handover.Call{})
		return &wire.Response{ID: inv.ID}
	}
	serve := func(earlier *handover.Call, moves bool) *wire.NestedResponse {
		a := g.ServeNested(handover.NewContext(ctx, earlier, func(handover.Call) bool { return moves }), m)
		for _, key := range []string{key, d.z.Seen[0].PayRef} {
			if _, err := d.results.Stat(ctx, key); (err == nil) != moves {
				t.Errorf("moved %v: %s: %v", moves, key, err)
			}
		}
		return a
	}
	serve(nil, true)
	earlier := &handover.Call{ID: d.z.Seen[0].ID, Resumed: true}
	if a := serve(earlier, false); a.Status != 200 || d.z.Seen[1].ID != earlier.ID {
		t.Errorf("the next leader does not continue the call: %+v", a)
	}
	if a := serve(earlier, false); !strings.Contains(a.Message, "may or may not have run") {
		t.Errorf("without its body: %+v", a)
	}
	if m.Function = "second"; serve(earlier, false).Code != api.CodeInvalid {
		t.Error("another function continues the call")
	}
}
