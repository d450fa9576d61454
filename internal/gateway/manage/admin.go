package manage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/profile"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// maxFullLists limits the lists of nodes with all sandboxes that are built at once. Other requests for one wait.
const maxFullLists = 2

// adminRoutes serves the routes that show and change the state of zones.
type adminRoutes struct {
	zones   zones
	finder  gateway.Finder
	gateway *gateway.Gateway
	report  func(context.Context) any // see Deps
	pacer   httpio.Pacer
	// Semaphores for maxFullLists. A zone that does not respond must not block the lists of this one.
	ownLists, otherLists chan struct{}
}

// zoneOf returns the zone that a request is about: Z with ?zone=Z, else this one.
func (a *adminRoutes) zoneOf(r *http.Request) string {
	return cmp.Or(r.URL.Query().Get("zone"), a.zones.own)
}

// ofZone serves a query whose only parameter is the zone.
func ofZone[T any](a *adminRoutes, query func(ctx context.Context, zone string) (T, error)) gateway.Operation {
	return func(r *http.Request, _ gateway.Caller) (any, error) { return query(r.Context(), a.zoneOf(r)) }
}

// sinceParam returns N of ?since=N, or 0.
func sinceParam(r *http.Request) (uint64, error) {
	text := cmp.Or(r.URL.Query().Get("since"), "0")
	since, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: since=%.40q: want a number", api.ErrInvalid, text)
	}
	return since, nil
}

// handOverTimeout limits the handover before a drain. It is below the timeout of the CLI and of most proxies.
const handOverTimeout = 45 * time.Second

// drain serves PUT and DELETE /v1/nodes/{node}/drain. It responds with the node's new state.
func (a *adminRoutes) drain(r *http.Request, _ gateway.Caller) (any, error) {
	handOver, err := httpio.BoolParam(r, "hand_over")
	if err != nil {
		return nil, err
	}
	if handOver && r.Method == http.MethodPut {
		ctx, cancel := context.WithTimeout(r.Context(), handOverTimeout)
		defer cancel()
		a.zones.admin.HandOver(ctx, a.zoneOf(r), r.PathValue("node"))
	}
	return a.zones.admin.Drain(r.Context(), a.zoneOf(r), r.PathValue("node"), r.Method == http.MethodDelete)
}

// drainZone serves PUT and DELETE /v1/zone/drain. It responds with the zone's new state.
func (a *adminRoutes) drainZone(r *http.Request, _ gateway.Caller) (any, error) {
	return a.zones.admin.DrainZone(r.Context(), a.zoneOf(r), r.Method == http.MethodPut)
}

// nodes serves GET /v1/nodes. With ?sandboxes=0, each node has only the totals of its sandboxes.
func (a *adminRoutes) nodes(r *http.Request, _ gateway.Caller) (any, error) {
	if r.URL.Query().Get("sandboxes") == "0" {
		return a.zones.admin.ShortNodes(r.Context(), a.zoneOf(r))
	}
	lists := a.ownLists
	if a.zoneOf(r) != a.zones.own {
		// This cheap query is a ping, so that a silent zone does not hold the semaphore that other zones need.
		_, err := a.zones.admin.Modes(r.Context(), a.zoneOf(r))
		if err != nil {
			return nil, err
		}
		lists = a.otherLists
	}
	select {
	case lists <- struct{}{}:
		defer func() { <-lists }() // before the response is written, so a slow reader delays nobody
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	nodes, err := a.zones.admin.Nodes(r.Context(), a.zoneOf(r))
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(nodes)
	return json.RawMessage(text), err
}

func (a *adminRoutes) node(r *http.Request, _ gateway.Caller) (any, error) {
	return a.zones.admin.Node(r.Context(), a.zoneOf(r), r.PathValue("node"))
}

func (a *adminRoutes) doctor(r *http.Request, _ gateway.Caller) (any, error) {
	return a.report(r.Context()), nil
}

func (a *adminRoutes) listZones(r *http.Request, _ gateway.Caller) (any, error) {
	return a.zones.admin.Status(r.Context())
}

// llm serves GET /v1/llm: the model servers of all zones.
func (a *adminRoutes) llm(r *http.Request, _ gateway.Caller) (any, error) {
	return a.zones.admin.LLM(r.Context()), nil
}

// model serves GET /v1/model: the leader's predictor, or with ?here=1 that of this gateway's scheduler.
func (a *adminRoutes) model(r *http.Request, _ gateway.Caller) (any, error) {
	q := r.URL.Query()
	if q.Get("here") != "" && q.Get("zone") != "" {
		return nil, fmt.Errorf("%w: here and zone: want one of them, this gateway's scheduler or another zone's leader",
			api.ErrInvalid)
	}
	return a.zones.admin.Model(r.Context(), a.zoneOf(r), q.Get("here") != "")
}

// setPolicy serves POST /v1/policy {"policy": "rubato", "wait_ms": 0} and {"mode": "off", "function": "wordcount"}. It
// changes this zone, or with ?zone=Z zone Z, and responds with the zone's new settings. "tenant/name" names a function
// of another tenant.
func (a *adminRoutes) setPolicy(r *http.Request, c gateway.Caller) (any, error) {
	var p struct {
		Policy string `json:"policy"`
		WaitMs int64  `json:"wait_ms"`
		// Mode is for the whole zone, or only for Function.
		Mode     string `json:"mode"`
		Function string `json:"function"`
	}
	if err := httpio.ReadJSON(r, &p); err != nil {
		return nil, err
	}
	switch {
	case (p.Policy == "") == (p.Mode == "") || p.Function != "" && p.Mode == "":
		return nil, fmt.Errorf("%w: body: want either a policy, or a mode with an optional function", api.ErrInvalid)
	case p.WaitMs < 0 || p.WaitMs > 0 && !strings.HasPrefix(p.Policy, "fixed-delay"):
		return nil, fmt.Errorf("%w: wait_ms %d: want more than 0, with a fixed-delay policy", api.ErrInvalid, p.WaitMs)
	case p.Policy != "":
		wait := time.Duration(min(p.WaitMs, math.MaxInt32)) * time.Millisecond // the leader rejects it long before that
		return a.zones.admin.SetPolicy(r.Context(), a.zoneOf(r), p.Policy, wait)
	case p.Function != "" && !strings.Contains(p.Function, "/"):
		p.Function = c.Tenant + "/" + p.Function
	}
	return a.zones.admin.SetMode(r.Context(), a.zoneOf(r), p.Mode, p.Function)
}

// startTrial serves POST /v1/policy/trial.
func (a *adminRoutes) startTrial(r *http.Request, _ gateway.Caller) (any, error) {
	var plan api.TrialPlan
	if err := httpio.ReadJSON(r, &plan); err != nil {
		return nil, err
	}
	return a.zones.admin.StartTrial(r.Context(), a.zoneOf(r), plan)
}

func (a *adminRoutes) explain(r *http.Request, c gateway.Caller) (any, error) {
	id := r.PathValue("id")
	if err := gateway.CheckID(id); err != nil {
		return nil, err
	}
	return a.gateway.Calls.Decision(r.Context(), c, a.zoneOf(r), id)
}

// decisions serves GET /v1/decisions?since=N: the latest decisions, and the N to continue from.
func (a *adminRoutes) decisions(r *http.Request, c gateway.Caller) (any, error) {
	since, err := sinceParam(r)
	if err != nil {
		return nil, err
	}
	page, err := a.zones.admin.Decisions(r.Context(), a.zoneOf(r), since)
	page.Decisions = slices.DeleteFunc(page.Decisions, func(d record.Decision) bool { return !c.MaySee(&d) })
	return page, err
}

// calls serves GET /v1/calls?since=N: the calls that completed from the N-th on.
func (a *adminRoutes) calls(r *http.Request, _ gateway.Caller) (any, error) {
	since, err := sinceParam(r)
	if err != nil {
		return nil, err
	}
	return a.zones.admin.Calls(r.Context(), a.zoneOf(r), since)
}

// timeline serves GET /v1/timeline?since=N: the same, and the calls that wait or run.
func (a *adminRoutes) timeline(r *http.Request, c gateway.Caller) (any, error) {
	since, err := sinceParam(r)
	if err != nil {
		return nil, err
	}
	if c.Operator {
		c.Tenant = ""
	}
	return a.zones.admin.Timeline(r.Context(), a.zoneOf(r), since, c.Tenant)
}

// profile serves GET /v1/profile/{kind}: a profile of this process, or of the node or coordinator that the query names.
func (a *adminRoutes) profile(w http.ResponseWriter, r *http.Request, _ gateway.Caller) error {
	q := r.URL.Query()
	seconds, err := strconv.Atoi(cmp.Or(q.Get("seconds"), "10"))
	if err != nil {
		return fmt.Errorf("%w: seconds %.80q: want 1-%d", api.ErrInvalid, q.Get("seconds"), profile.MaxSeconds)
	}
	p := &wire.ProfilePull{Kind: r.PathValue("kind"), Seconds: seconds, Node: q.Get("node"),
		Replica: q.Get("coordinator")}
	b, err := a.zones.admin.Profile(r.Context(), p)
	if err != nil {
		return err
	}
	httpio.ContentHeaders(w.Header(), int64(len(b)), false)
	_, _ = w.Write(b) // fails only if the caller has disconnected
	return nil
}

// prewarm serves POST /v1/functions/{name}/prewarm {"count": 1}. It starts sandboxes in this zone before calls
// come, as many as there is capacity for. The name may be that of a model.
func (a *adminRoutes) prewarm(r *http.Request, c gateway.Caller) (any, error) {
	p := struct {
		Count int `json:"count"`
	}{1}
	if r.ContentLength != 0 { // without a body, start one
		if err := httpio.ReadJSON(r, &p); err != nil {
			return nil, err
		}
	}
	if p.Count < 1 || p.Count > api.MaxOperatorPrewarm || p.Count > api.MaxPrewarm && !c.Operator {
		return nil, fmt.Errorf("%w: count %d: want 1-%d, or up to %d with an operator's token",
			api.ErrInvalid, p.Count, api.MaxPrewarm, api.MaxOperatorPrewarm)
	}
	f, err := a.finder.FindAny(c.Tenant, r.PathValue("name"))
	if err != nil {
		model, ok := a.gateway.FindModel(c, r.PathValue("name"))
		if !ok {
			return nil, err
		}
		f = model
	}
	if err := a.zones.checkRuns(a.zones.own, ""); err != nil {
		return nil, err
	}
	return a.zones.admin.Prewarm(r.Context(), a.zones.own, f.ID(), p.Count)
}

// hour serves GET /v1/functions/{name}/hour: how long the function's calls took in each minute of the last hour.
func (a *adminRoutes) hour(r *http.Request, c gateway.Caller) (any, error) {
	f, err := a.findQualified(r, c)
	if err != nil {
		return nil, err
	}
	return a.zones.admin.Hour(r.Context(), a.zoneOf(r), f.ID())
}

// sandboxes serves GET /v1/functions/{name}/sandboxes.
func (a *adminRoutes) sandboxes(r *http.Request, c gateway.Caller) (any, error) {
	f, err := a.findQualified(r, c)
	if err != nil {
		return nil, err
	}
	return a.zones.admin.Sandboxes(r.Context(), f.ID()), nil
}

// findQualified finds the function in a request's path. An operator may name another tenant's as NAME.TENANT.
func (a *adminRoutes) findQualified(r *http.Request, c gateway.Caller) (api.Function, error) {
	name := r.PathValue("name")
	if first, tenant, named := strings.Cut(name, "."); named && c.Operator {
		name, c.Tenant = first, tenant
	}
	return a.finder.FindAny(c.Tenant, name)
}

// use serves GET /v1/functions/{name}/use: what calls of the function's newest version were measured to use, in all
// zones together.
func (a *adminRoutes) use(r *http.Request, c gateway.Caller) (any, error) {
	f, err := a.findQualified(r, c)
	if err != nil {
		return nil, err
	}
	found := askAbout(r.Context(), a.zones.of(r.Context(), f.Tenant), f.ID(), a.zones.admin.Use)
	sum := api.FunctionUse{Silent: found.Missing}
	for i := range found.Values {
		sum.Add(&found.Values[i])
	}
	sum.AdvisedMB = sum.Advice(f.MemoryMB)
	return &sum, nil
}

// A route is not listed if it has fewer than rareCalls calls, and less than one in rareShare of all. Most of these are
// names from before their prefix was masked, or paths of scanners.
const rareCalls, rareShare = 8, 100

// routes serves GET /v1/functions/{name}/routes. Templates are text from the function's callers, so operators
// cannot name the function of another tenant here.
func (a *adminRoutes) routes(r *http.Request, c gateway.Caller) (any, error) {
	f, err := a.finder.FindAny(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	found := askAbout(r.Context(), a.zones.of(r.Context(), f.Tenant), f.ID(), a.zones.admin.Routes)
	out := mergeRoutes(slices.Concat(found.Values...))
	out.Silent = found.Missing
	if a.finder.SketchSecret() == "" && !f.NoSketch {
		out.Off = "the coordinators have not created the secret for sketches yet"
	}
	return &out, nil
}

// mergeRoutes adds up the calls of each route. Of the zones with a prediction, the one with most calls gives it.
func mergeRoutes(all []api.ZoneRoute) api.FunctionRoutes {
	slices.SortStableFunc(all, func(a, b api.ZoneRoute) int {
		return cmp.Or(cmp.Compare(a.Hash, b.Hash), cmp.Compare(b.Calls+b.Forwarded, a.Calls+a.Forwarded),
			cmp.Compare(b.Forwarded, a.Forwarded))
	})
	var merged []api.Route
	var total uint64
	for i, r := range all {
		if i == 0 || r.Hash != all[i-1].Hash {
			merged = append(merged, api.Route{})
		}
		m := &merged[len(merged)-1]
		m.Template, m.Calls, total = cmp.Or(m.Template, r.Template), m.Calls+r.Calls, total+r.Calls
		if m.RunMs == 0 {
			m.RunMs, m.KeyMissMs = r.RunMs, r.KeyMissMs
		}
	}
	out := api.FunctionRoutes{Routes: []api.Route{}}
	for _, m := range merged {
		if m.Template == "" || m.Calls < rareCalls && m.Calls*rareShare < total {
			out.OtherCalls += m.Calls
		} else {
			out.Routes = append(out.Routes, m)
		}
	}
	slices.SortFunc(out.Routes, func(a, b api.Route) int {
		return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Template, b.Template))
	})
	return out
}
