package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/sketch"
	"github.com/rubato-faas/rubato/internal/gateway/internal/prompt"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// modelRoutes serves the routes of OpenAI's and Anthropic's APIs that call a model. It does not translate between them.
type modelRoutes struct {
	models    *models
	auth      *Auth
	admission *Admission
	calls     *Calls
}

// handler returns the handler of a route. Pages of the listed origins can read its responses, and its errors too.
func (o *modelRoutes) handler(pattern string, h HandlerFunc) http.Handler {
	cors := o.models.cors()
	admitted := o.admission.Handler(Protocol{
		Authenticate: o.authenticate, WriteError: dialectOf(pattern).writeError, Calls: true, cors: cors,
	}, h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setCORS(w.Header(), r, cors, false)
		admitted.ServeHTTP(w, r)
	})
}

// preflight serves a browser's question whether a page may use a route. It comes without credentials.
func (o *modelRoutes) preflight(w http.ResponseWriter, r *http.Request) {
	cors, origin := o.models.cors(), r.Header.Get("Origin")
	if setCORS(w.Header(), r, cors, true); allows(cors, origin) {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	dialectOf(r.URL.Path).writeError(w, newRequestID(w, r, ""), fmt.Errorf(
		"%w: the origin %.100q is not in the setting models.origins (for rubato up: --model-origins)", ErrForbidden, origin))
}

// authenticate is Auth.Check, and also accepts the header of Anthropic's clients. With auth off, a caller who names no
// tenant is the models' owner: few clients can send X-Tenant.
func (o *modelRoutes) authenticate(r *http.Request) (Identity, error) {
	who, err := o.auth.Check(r)
	if key := r.Header.Get("X-Api-Key"); key != "" && err != nil && !o.auth.off {
		who, err = o.auth.checkToken(r.Context(), key)
	}
	if o.auth.off && r.Header.Get("X-Tenant") == "" {
		who.Tenant = o.models.Tenant
	}
	return who, err
}

// call returns the handler of one of api.ModelPaths.
func (o *modelRoutes) call(path string) HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, c Caller) error {
		response := &modelResponse{w: w, calls: o.calls, dialect: dialectOf(path), codex: isCodex(r.Header)}
		defer response.stopPings()
		var deadline time.Time
		read := func(r *http.Request, c Caller) (*api.Invocation, error) {
			inv, streams, err := o.read(r, c, path)
			if err == nil && inv.BudgetMs > 0 {
				deadline = c.Began.Add(time.Duration(inv.BudgetMs) * time.Millisecond)
			}
			if err == nil && streams {
				response.startPings()
			}
			return inv, err
		}
		respond := func(_ http.ResponseWriter, r *http.Request, _ Caller, a *wire.Response, _ *api.Invocation) error {
			ctx, cancel := withDeadline(r.Context(), deadline)
			defer cancel()
			return response.relay(ctx, a)
		}
		return o.calls.serve(w, r, c, read, respond, noFallback)
	}
}

func noFallback(_ context.Context, _ *api.Invocation, why string) (*api.Invocation, error) {
	return nil, fmt.Errorf("%w: %s", api.ErrUnavailable, why)
}

// anthropicHeaders select features of that API. One that is longer than maxAnthropicHeader is dropped.
var anthropicHeaders = []string{"Anthropic-Beta", "Anthropic-Version"}

const maxAnthropicHeader = 1 << 10

// read turns a request into an invocation. The server gets the body, and only anthropicHeaders.
func (o *modelRoutes) read(r *http.Request, c Caller, path string) (_ *api.Invocation, streams bool, _ error) {
	inv, err := parseCallHeaders(r.Header, c)
	if err != nil {
		return nil, false, err
	}
	if inv.Async {
		return nil, false, fmt.Errorf("%w: header Prefer: calls of models cannot be asynchronous", api.ErrInvalid)
	}
	body, memory, err := o.admission.readBody(r, c.Tenant, min(objectstore.MaxBodyBytes, o.admission.maxBytes/2),
		"send fewer or smaller attachments")
	if err != nil {
		return nil, false, err
	}
	defer memory.Release()
	p, err := prompt.Parse(path, body)
	if err != nil {
		return nil, false, err
	}
	fn, err := o.models.function(r.Context(), c.Tenant, p.Model)
	if err != nil {
		return nil, false, err
	}
	inv.Function, inv.ModelOwner = fn.Name, fn.Tenant
	inv.Streams, inv.IdemKey, inv.Event = true, "", false // a stream has one reader, and ends when it disconnects
	inv.HTTP = &api.HTTPRequest{
		Method: http.MethodPost, Target: path, Length: int64(len(body)),
		Header: api.HTTPHeader{"Content-Type": {"application/json"}},
	}
	for _, name := range anthropicHeaders {
		if value := strings.Join(r.Header[name], ","); value != "" && len(value) <= maxAnthropicHeader {
			inv.HTTP.Header[name] = []string{value}
		}
	}
	o.calls.sketchers.describePrompt(inv, &fn, &p)
	return inv, p.Stream, o.calls.setPayload(r.Context(), inv, body)
}

// describePrompt is describe for a call of a model. The salt is the owner's, so all callers train one estimate.
func (s *sketchers) describePrompt(inv *api.Invocation, fn *api.Function, p *prompt.Request) {
	k := s.of(fn, s.finder.SketchSecret())
	inv.Affinity = cmp.Or(inv.Affinity, p.Conversation)
	if inv.Affinity != "" {
		inv.Affinity = k.salt.Key(inv.Tenant + " " + inv.Affinity)
	}
	if k.secret == "" {
		return
	}
	numbers := []sketch.Number{{Name: "prompt", Value: float64(p.TextBytes)}}
	if p.MaxTokens > 0 {
		numbers = append(numbers, sketch.Number{Name: "max_tokens", Value: p.MaxTokens})
	}
	inv.Route = inv.HTTP.Method + " " + inv.HTTP.Target
	inv.Sketch = k.salt.OfNumbers(inv.Route, numbers)
}
