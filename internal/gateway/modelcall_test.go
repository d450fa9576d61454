package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	chatPath = "/v1/chat/completions"
	hello    = `{"model": "Org/Llama", "messages": [{"role": "user", "content": "hello"}]}`
)

var llama = api.FunctionOf("acme", &api.ServedModel{ID: "org/llama:latest"})

// newModelFixture has the model llama of tenant acme, which ops may call too. Two others are not deployed.
func newModelFixture(t testing.TB, auth string) *fixture {
	d := newFixture(t, auth)
	d.cfg.Models = ModelsConfig{Tenant: "acme", Callers: []string{"ops"}}
	d.z.Secret, d.z.Models = "secret", `{"tenant": "acme", "models": [{"id": "org/llama:latest", "context": 8192},
		{"id": "/srv/new"}, {"id": "stuck", "problem": "the quota is reached"}]}`
	d.z.Put(llama)
	d.serverResponds(200, "application/json", `{"choices": []}`)
	d.rewire(t)
	return d
}

// serverResponds makes the response of all calls. It is a stream if it has a rest.
func (d *fixture) serverResponds(status int, contentType, body string, rest ...wire.Chunk) {
	d.z.Chunks = rest
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		a := gatewaytest.OK(ctx, inv)
		a.Result, a.Streams = []byte(body), len(rest) > 0
		a.HTTP = &api.HTTPResponse{Status: status, Header: api.HTTPHeader{
			"Content-Type": {contentType}, "Set-Cookie": {"a=b"}, "Retry-After": {"30"},
		}}
		return a
	}
}

func (d *fixture) wantOpenAIError(w *httptest.ResponseRecorder, status int, code, part string) {
	d.t.Helper()
	var e openAIError
	if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code != status || e.Error.Code != code ||
		e.Error.Type == "" || !strings.Contains(e.Error.Message, part) {
		d.t.Errorf("got %d %.300s, want %d %s with %q", w.Code, w.Body, status, code, part)
	}
	if (status == 429 || status == 503) && w.Header().Get("Retry-After") == "" {
		d.t.Error("no Retry-After")
	}
}

func (d *fixture) callModel(path, token, body string, headers ...string) *api.Invocation {
	d.t.Helper()
	d.want(d.do("POST", path, token, body, headers...), 200, "choices")
	return d.z.Seen[len(d.z.Seen)-1]
}

func TestModelGetsTheBodyAndNoCredentials(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	for _, path := range api.ModelPaths {
		inv := d.callModel(path+"?key=a", opToken, hello, "Cookie: a=b", "X-Api-Key: a", "X-Priority: 7",
			"X-Deadline-Ms: 60000", "Idempotency-Key: k")
		if inv.Tenant != "ops" || inv.FunctionID() != llama.ID() || string(inv.Payload) != hello || !inv.Streams ||
			inv.HTTP.Target != path || len(inv.HTTP.Header) != 1 || inv.Priority != 7 || inv.BudgetMs == 0 ||
			inv.IdemKey != "" {
			t.Errorf("%s: %+v, %+v", path, inv, inv.HTTP)
		}
	}
	if h := d.do("POST", chatPath, acmeToken, hello).Header(); h.Get("Server-Timing") == "" || h.Get("Set-Cookie") != "" {
		t.Errorf("response headers %v", h)
	}
	if len(d.z.Queries) > 0 {
		t.Errorf("calls of a known model sent queries: %q", d.z.Queries)
	}
	if inv := newModelFixture(t, "off").callModel(chatPath, "any", hello); inv.Tenant != "acme" {
		t.Errorf("with auth off, the tenant is %s", inv.Tenant)
	}
}

func TestModelList(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	d.want(d.do("GET", "/v1/models", opToken, ""), 200, `{"id":"org/llama:latest","object":"model"`)
	d.want(d.do("GET", "/v1/models", otherToken, ""), 200, `"data":[]`)
	d.want(d.do("GET", "/v1/models/org/LLAMA", opToken, ""), 200, `"owned_by":"acme","context_length":8192`)
	d.want(d.do("GET", "/v1/models/%2Fsrv%2Fnew", opToken, ""), 200, `"id":"/srv/new"`)
	d.wantOpenAIError(d.do("GET", "/v1/models/org/llama", otherToken, ""), 404, "model_not_found", "tenant other")
	d.cfg.Models.Callers = []string{"*"}
	d.rewire(t)
	d.callModel(chatPath, otherToken, hello)
}

func TestErrorsHaveOpenAIsForm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newModelFixture(t, "on")
		post := func(body string, headers ...string) *httptest.ResponseRecorder {
			return d.do("POST", chatPath, acmeToken, body, headers...)
		}
		d.wantOpenAIError(d.do("POST", chatPath, "wrong", hello), 401, "invalid_api_key", "token")
		d.wantOpenAIError(d.do("POST", chatPath, otherToken, hello), 404, "model_not_found", "Org/Llama")
		d.wantOpenAIError(post(`{"model": "f"}`), 404, "model_not_found", "GET /v1/models")
		d.wantOpenAIError(post(`{"model": "stuck"}`), 503, "unavailable", "quota")
		d.wantOpenAIError(post(`{"model": "/srv/new"}`), 503, "unavailable", "not stored it yet")
		d.wantOpenAIError(post(`{`), 400, "invalid", "not JSON")
		d.wantOpenAIError(post(hello, "Prefer: respond-async"), 400, "invalid", "asynchronous")
		d.wantOpenAIError(post(hello, "X-Deadline-Ms: 0"), 504, "deadline", "X-Deadline-Ms")
		d.wantOpenAIError(post(strings.Repeat(" ", objectstore.MaxBodyBytes+1)), 413, "too_large", "attachments")
		for _, path := range []string{"/v1/responses/id", "/chat/completions", "/v1/v1/models", "/v1/models/org/llama"} {
			d.wantOpenAIError(d.do("POST", path, acmeToken, hello), 404, "not_found", "/v1/embeddings")
		}
		d.wantOpenAIError(d.do("POST", "/v1//chat/completions", acmeToken, hello), 400, "invalid", "//")
		if len(d.z.Seen) > 0 {
			t.Errorf("%d calls ran", len(d.z.Seen))
		}

		d.serverResponds(400, "application/json", `{"error": {"message": "too long", "type": "x", "code": "context"}}`)
		d.wantOpenAIError(post(hello), 400, "context", "too long")
		d.serverResponds(500, "text/html", "<b>", wire.Chunk{Data: []byte("broken"), End: true})
		d.wantOpenAIError(post(hello), 500, "function_error", "node n1 responded with status 500: <b>broken")
		d.serverResponds(429, "application/json", `{"error": {"message": "full"}}`)
		if got := post(hello).Header().Get("Retry-After"); got != "30" {
			t.Errorf("Retry-After: %s, want the server's", got)
		}
		d.serverResponds(302, "text/html", "")
		d.wantOpenAIError(post(hello), 502, "function_error", "302")
		d.z.Respond = func(context.Context, *api.Invocation) *wire.Response {
			return &wire.Response{Code: api.CodeOverloaded, Message: "busy", Rejected: true}
		}
		d.wantOpenAIError(post(hello), 429, "rate_limit_exceeded", "busy")
	})
}

func (d *fixture) wantBody(w *httptest.ResponseRecorder, status int, part string) {
	d.t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), part) {
		d.t.Errorf("got %d %q, want %d and %q", w.Code, w.Body, status, part)
	}
}

func TestAnthropicsAPI(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	inv := d.callModel(api.PathMessages+"?beta=true", "", hello, "X-Api-Key: "+opToken, "Anthropic-Version: 1")
	if inv.Tenant != "ops" || len(inv.HTTP.Header) != 2 || inv.HTTP.Header["Anthropic-Version"][0] != "1" {
		t.Errorf("%+v, %+v", inv, inv.HTTP)
	}
	d.wantBody(d.do("POST", api.PathCountTokens, "", hello, "X-Api-Key: wrong"), 401, `"authentication_error"`)
	d.wantBody(d.do("POST", "/v1/messages/batches", opToken, hello), 404, `"not_found_error"},"type":"error"`)
	d.wantBody(d.do("GET", "/v1/functions", "", "", "X-Api-Key: "+opToken), 401, "Bearer")
	d.serverResponds(500, "application/json", `{"error": {"message": "in OpenAI's form"}}`)
	d.wantBody(d.do("POST", api.PathMessages, opToken, hello), 500, `"message":"in OpenAI's form","type":"api_error"`)
	const own = `{"type": "error", "error": {"message": "m", "type": "own"}}`
	d.serverResponds(400, "application/json", own)
	d.wantBody(d.do("POST", api.PathMessages, opToken, hello), 400, own)
}

func TestWaitingStreamIsKeptAlive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newModelFixture(t, "on")
		var headers []string
		call := func(path, stream string, wait time.Duration, status int, body string) *httptest.ResponseRecorder {
			d.serverResponds(status, "text/event-stream", body)
			respond := d.z.Respond
			d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
				tasks.Sleep(ctx, wait)
				return respond(ctx, inv)
			}
			return d.do("POST", path, acmeToken, `{"model": "org/llama", "stream": `+stream+`}`, headers...)
		}
		const long, failure = 2*pingInterval + time.Second, `{"error": {"message": "full"}}`
		d.wantBody(call(chatPath, "true", long, 200, "data: 1\n\n"), 200, ": ping\n\n: ping\n\ndata: 1\n\n")
		d.wantBody(call(chatPath, "true", time.Second, 429, failure), 429, failure)
		d.wantBody(call(chatPath, "false", long, 429, failure), 429, failure)
		for path, want := range map[string]string{
			chatPath:          ": ping\n\n\ndata: " + `{"error":{"message":"full","type":"rate_limit_error"`,
			api.PathResponses: ": ping\n\n\nevent: error\ndata: " + `{"code":"rate_limit_exceeded","error":{"message":"full"`,
			api.PathMessages:  `{"type": "ping"}` + "\n\n\nevent: error\ndata: " + `{"error":{"message":"full"`,
		} {
			d.wantBody(call(path, "true", long, 429, failure), 200, want)
		}
		headers = []string{"Originator: codex_exec"}
		w := call(api.PathResponses, "true", long, 429, failure)
		d.wantBody(w, 200, keepalive+keepalive+"\nevent: error\n")
		d.wantBody(w, 200, "}\n\nevent: response.failed\ndata: "+`{"response":{"error":{"message":"full"`)
	})
}

const keepalive = "event: keepalive\ndata: " + `{"type": "keepalive"}` + "\n\n"

func TestKeepaliveFollowsTheFirstEvent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := httptest.NewRecorder()
		m := &modelResponse{w: w, calls: &Calls{}, dialect: dialectResponses}
		m.head, m.events = &api.HTTPResponse{Status: 200}, true
		m.startPings()
		for _, data := range []string{": loading\n\n", "data: 1\n\n"} {
			if err := m.send(&wire.Chunk{Data: []byte(data)}); err != nil {
				t.Error(err)
			}
			tasks.Sleep(t.Context(), pingInterval+time.Second)
		}
		m.stopPings()
		if want := ": loading\n\n: ping\n\ndata: 1\n\n" + keepalive; w.Body.String() != want {
			t.Errorf("got %q, want %q", w.Body, want)
		}
	})
}

func TestOnlyListedOriginsCallModels(t *testing.T) {
	t.Parallel()
	const page, other = "https://chat.example", "https://other.example"
	d := newModelFixture(t, "off")
	request := func(method, path, origin string, status int, allowed string) {
		t.Helper()
		w := d.do(method, path, "", hello, "Origin: "+origin, "Sec-Fetch-Site: cross-site",
			"Access-Control-Request-Method: POST")
		if w.Code != status || w.Header().Get("Access-Control-Allow-Origin") != allowed {
			t.Errorf("%s %s from %s: %d, %v", method, path, origin, w.Code, w.Header())
		}
	}
	request("OPTIONS", chatPath, page, 403, "")
	d.cfg.Models.Origins = []string{page}
	d.rewire(t)
	request("OPTIONS", chatPath, page, 204, page)
	request("POST", chatPath, page, 200, page)
	request("GET", "/v1/models/missing", page, 404, page)
	request("OPTIONS", chatPath, other, 403, "")
	request("POST", chatPath, other, 403, "")
	request("POST", "/v1/flush", page, 403, "")
}

func TestCallWaitsForANewModel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newModelFixture(t, "on")
		go func() {
			synctest.Wait()
			d.z.Put(api.FunctionOf("acme", &api.ServedModel{ID: "/srv/new"}))
		}()
		d.callModel(chatPath, acmeToken, `{"model": "/srv/new"}`)
	})
}

func TestBrokenModelResponseDoesNotLookComplete(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	broken := wire.Chunk{Data: []byte(`data: {"half`), End: true, Code: api.CodeUnavailable, Err: "it exited"}
	d.serverResponds(200, "text/event-stream", "data: 1\n\nda", wire.Chunk{Data: []byte("ta: 2\n")}, broken)
	w := d.do("POST", chatPath, acmeToken, hello)
	const want = "data: 1\n\ndata: 2\n\n" +
		`data: {"error":{"message":"the model server of node n1: it exited",` +
		`"type":"server_error","param":null,"code":"unavailable"}}` + "\n\n"
	if w.Body.String() != want || w.Header().Get("Content-Type") != "text/event-stream" {
		t.Errorf("got %v %q, want %q", w.Header(), w.Body, want)
	}
	d.serverResponds(200, "application/json", `{"choices":`, broken)
	defer func() {
		if v := recover(); v != http.ErrAbortHandler {
			t.Errorf("got %v, want the connection closed", v)
		}
	}()
	d.do("POST", chatPath, acmeToken, hello)
}

func TestPromptFeedsAffinityAndPrediction(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	chat := func(token, first, rest string, headers ...string) *api.Invocation {
		return d.callModel(chatPath, token, fmt.Sprintf(`{"model": "org/llama", "messages": [`+
			`{"role": "system", "content": "be brief"}, {"role": "user", "content": %q}%s}`, first, rest), headers...)
	}
	first, next := chat(acmeToken, "a", "]"), chat(acmeToken, "a", `, {"role": "user", "content": "b"}], "max_tokens": 9`)
	others, named := chat(opToken, "a", "]"), chat(acmeToken, "a", "]", "X-Affinity-Key: k")
	keys := []string{first.Affinity, others.Affinity, named.Affinity, chat(acmeToken, "b", "]").Affinity, ""}
	if slices.Sort(keys); first.Affinity != next.Affinity || len(slices.Compact(keys)) != 5 {
		t.Errorf("affinity keys %q, and %q for the same conversation", keys, next.Affinity)
	}
	if a, b := first.Sketch, next.Sketch; *a != *others.Sketch || a.Route == 0 || a.Words[0] != 0 ||
		a.Names[0] != b.Names[0] || a.Sizes[0] >= b.Sizes[0] || a.Names[1] != 0 || b.Sizes[1] == 0 {
		t.Errorf("sketches %+v, of another tenant %+v, and longer %+v", a, others.Sketch, b)
	}
	if inv := d.callModel("/v1/embeddings", acmeToken, `{"model": "org/llama", "input": "a"}`); inv.Affinity != "" ||
		inv.Sketch.Route == first.Sketch.Route {
		t.Errorf("embeddings: %+v", inv)
	}
}

func TestOtherRoutesLeaveModelsAlone(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "off")
	do := func(route, body string) *httptest.ResponseRecorder {
		method, path, _ := strings.Cut(strings.ReplaceAll(route, "NAME", llama.Name), " ")
		return d.do(method, path, "", body, "X-Tenant: acme")
	}
	for _, route := range []string{
		"PUT /v1/functions/NAME", "POST /v1/functions/NAME/versions", "PUT /v1/functions/NAME/aliases/a",
		"POST /v1/functions/NAME/invoke", "GET /function/NAME/api/delete", "POST /async-function/NAME", "POST /run/NAME",
		"POST /2015-03-31/functions/NAME/invocations", "GET /2015-03-31/functions/NAME",
		"DELETE /2015-03-31/functions/NAME",
		"PUT /2015-03-31/functions/NAME/configuration", "POST /2015-03-31/functions/NAME/versions",
	} {
		if w := do(route, "{}"); w.Code != 400 || !strings.Contains(w.Body.String(), "POST /v1/chat/completions") {
			t.Errorf("%s: %d %s", route, w.Code, w.Body)
		}
	}
	d.want(do("PUT /v1/functions/g", `{"runtime": "model", "model": "g"}`), 400, "by themselves")
	d.want(do("GET /v1/functions/NAME", ""), 200, `"model":"org/llama:latest"`)
	if w := do("GET /2015-03-31/functions", ""); w.Code != 200 || strings.Contains(w.Body.String(), llama.Name) {
		t.Errorf("ListFunctions: %d %s", w.Code, w.Body)
	}
	d.want(do("DELETE /v1/functions/NAME", ""), 409, "remove it there first")
	d.z.Models = `{"tenant": "acme"}`
	d.want(do("DELETE /v1/functions/NAME", ""), 204, "")
}

func FuzzModelCall(f *testing.F) {
	f.Add(hello, uint16(200), "data: 1\n\n")
	f.Add(hello, uint16(404), `{"error": "text"}`)
	f.Add(`{"model": 1}`, uint16(0), "")
	f.Fuzz(func(t *testing.T, body string, status uint16, response string) {
		d := newModelFixture(t, "on")
		d.z.Models = "{}"
		d.serverResponds(int(status%1000), "text/event-stream", response)
		w := d.do("POST", chatPath, acmeToken, body)
		var e struct{ Error struct{ Message string } }
		if w.Code == 200 && w.Body.String() != response ||
			w.Code != 200 && (json.Unmarshal(w.Body.Bytes(), &e) != nil || e.Error.Message == "") {
			t.Errorf("got %d %q", w.Code, w.Body)
		}
	})
}
