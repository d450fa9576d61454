package gateway

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-lambda-go/events"

	"github.com/rubato-faas/rubato/api"
)

func TestRoutesGuardEveryFunctionURL(t *testing.T) {
	d, nested := nestedFixture(t, "on")
	const origin = "https://a.example"
	for _, web := range []*api.Web{{}, nil} {
		d.z.Put(api.Function{Tenant: "acme", Name: "f", Version: 1,
			Web: web, Routes: []string{"PUT /items/{id}", "GET /items/{id}"}, HTTP: &api.HTTP{Origins: []string{origin}}})
		for _, prefix := range urlPrefixes {
			d.want(d.do("POST", prefix+"f/admin", acmeToken, ""), 404, "no route")
			w := d.do("POST", prefix+"f/items/1", acmeToken, "", "Origin: "+origin)
			if h := w.Header(); w.Code != 405 || h.Get("Allow") != "GET, PUT" || h.Get("Access-Control-Allow-Origin") == "" {
				t.Errorf("%s: %d %v", prefix, w.Code, h)
			}
		}
		d.want(d.do("POST", "/function/f.acme/items/1", "", ""), 401, "")
		d.want(d.do("OPTIONS", "/function/f.acme/items/1", "", "", "Origin: "+origin,
			"Access-Control-Request-Method: PUT"), 204, "")
		if a, body := nested("GET", "/function/f/admin"); a.Status != 404 || len(d.z.Seen) > 0 {
			t.Fatalf("nested: %d %s; %d calls", a.Status, body, len(d.z.Seen))
		}
	}
	d.want(d.do("POST", "/v1/functions/f/invoke", acmeToken, ""), 200, "")
	d.want(d.do("GET", "/run/f/items/a%20b", acmeToken, ""), 200, "")
	_, e := d.last()
	if e.RouteKey != "GET /items/{id}" || e.Context.RouteKey != e.RouteKey || e.Parameters["id"] != "a b" {
		t.Errorf("event %+v", e)
	}
}

func TestVersionsOfAnAliasGetTheirOwnEvents(t *testing.T) {
	d := newFixture(t, "on")
	d.answers(`{"statusCode": 200}`)
	known := api.Published{
		Aliases: []api.Alias{{Name: "live", Version: 1, Other: 2, OtherPermille: 500}},
		Versions: []api.Function{{Tenant: "acme", Name: "f", Version: 1}, {
			Tenant: "acme", Name: "f", Version: 2, EventFormat: "1.0", Routes: []string{"GET /a"},
		}},
	}
	d.z.Versions["acme/f"] = known
	for i := range 20 {
		d.want(d.do("GET", "/function/f:live/b", acmeToken, ""), 404, "no route")
		d.want(d.do("GET", "/function/f:live/a", acmeToken, "", fmt.Sprint("Idempotency-Key: ", i)), 200, "")
		inv, e := d.last()
		if version, _ := known.Choose("live", inv.Draw()); (version == 1) != (e.Version == "2.0") {
			t.Fatalf("version %d gets %s", version, inv.Payload)
		}
	}
}

func restFixture(t *testing.T, routes ...string) *fixture {
	d := newFixture(t, "on")
	d.z.Put(api.Function{Tenant: "acme", Name: "f", Version: 1, EventFormat: "1.0", Routes: routes})
	d.answers(`{"statusCode": 200}`)
	return d
}

func TestRESTEvent(t *testing.T) {
	d := restFixture(t, "PUT /items/{id}", "GET")
	last := func() (e events.APIGatewayProxyRequest, text string) {
		inv, _ := d.last()
		if err := json.Unmarshal(inv.Payload, &e); err != nil {
			t.Fatal(err)
		}
		return e, string(inv.Payload)
	}
	d.want(d.do("PUT", "/function/f/items/a%20b?x=1&x=%C3%BC", acmeToken, "\xff", "Cookie: a=1", "User-Agent: t"), 200, "")
	e, text := last()
	c := e.RequestContext
	got := fmt.Sprintln(e.HTTPMethod, e.Path, e.Resource, e.PathParameters, e.QueryStringParameters,
		e.MultiValueQueryStringParameters, e.Headers["Cookie"], e.MultiValueHeaders["Host"], e.Body, e.IsBase64Encoded,
		c.HTTPMethod, c.ResourcePath, c.Identity.SourceIP, c.Identity.UserAgent)
	const want = "PUT /items/a%20b /items/{id} map[id:a%20b] map[x:ü] map[x:[1 ü]] a=1 [example.com] /w== true " +
		"PUT /items/{id} 192.0.2.1 t\n"
	if got != want || strings.Contains(text, acmeToken) {
		t.Errorf("%s from %s", got, text)
	}
	d.want(d.do("GET", "/function/f/a/b", acmeToken, "{a}", "Content-Type: application/graphql"), 200, "")
	if e, text = last(); e.Resource != "/{proxy+}" || e.PathParameters["proxy"] != "a/b" || e.Body != "{a}" {
		t.Errorf("without a pattern: %s", text)
	}
	d.want(d.do("GET", "/function/f", acmeToken, ""), 200, "")
	_, text = last()
	for name := range strings.FieldsSeq(
		"pathParameters queryStringParameters multiValueQueryStringParameters stageVariables body") {
		if !strings.Contains(text, `"`+name+`":null`) {
			t.Errorf("%s is not null: %s", name, text)
		}
	}
}

func TestRESTResponse(t *testing.T) {
	d := restFixture(t)
	result, _ := json.Marshal(events.APIGatewayProxyResponse{
		StatusCode: 201, Body: "aGk=", IsBase64Encoded: true, Headers: map[string]string{"a": "1", "Set-Cookie": "c=3"},
		MultiValueHeaders: map[string][]string{"A": {"1", "2"}, "set-cookie": {"a=1", "b=2"}},
	})
	d.answers(string(result))
	w := d.do("GET", "/function/f", acmeToken, "")
	d.want(w, 201, "hi")
	h := w.Header()
	if fmt.Sprint(h["A"], h["Set-Cookie"], h["Content-Type"]) != "[1 2] [a=1 b=2 c=3] [application/json]" {
		t.Errorf("headers %v", h)
	}
	for _, malformed := range []string{
		`"text"`, `null`, `{"body": "a"}`, `{"statusCode": 200, "body": {}}`,
		`{"statusCode": 200, "multiValueHeaders": {"a": "b"}}`, `{"statusCode": 200, "multiValueHeaders": {"a": ["\n"]}}`,
	} {
		d.answers(malformed)
		d.want(d.do("GET", "/function/f", acmeToken, ""), 502, "the function's response")
	}
}
