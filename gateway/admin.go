package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/profile"
)

// admin serves the routes that show and change the state of zones.
type admin struct {
	zones      zones
	finder     Finder
	byFunction *functionMetrics
	report     func(context.Context) any // see Deps
	pacer      httpio.Pacer
}

// zoneOf returns the zone that a request is about: Z with ?zone=Z, else this one.
func (a *admin) zoneOf(r *http.Request) string {
	return cmp.Or(r.URL.Query().Get("zone"), a.zones.own)
}

// query queries the leader of that zone.
func (a *admin) query(r *http.Request, kind, arg string) (json.RawMessage, error) {
	return a.zones.admin.QueryZone(r.Context(), a.zoneOf(r), kind, arg)
}

// view serves a view of the leader's state.
func (a *admin) view(kind string) operation {
	return func(r *http.Request, _ Caller) (any, error) { return a.query(r, kind, r.URL.Query().Get("since")) }
}

// drain serves PUT and DELETE /v1/nodes/{node}/drain. It responds with the node's new state.
func (a *admin) drain(kind string) operation {
	return func(r *http.Request, _ Caller) (any, error) { return a.query(r, kind, r.PathValue("node")) }
}

func (a *admin) doctor(r *http.Request, _ Caller) (any, error) { return a.report(r.Context()), nil }

func (a *admin) listZones(r *http.Request, _ Caller) (any, error) {
	return a.zones.admin.Zones(r.Context())
}

// tenants serves GET /v1/tenants?limit=N: what tenants use in all zones, and what was rejected.
func (a *admin) tenants(r *http.Request, _ Caller) (any, error) {
	limit, err := countParam(r, "limit", 100, maxList)
	if err != nil {
		return nil, err
	}
	return a.zones.admin.Tenants(r.Context(), limit)
}

// model serves GET /v1/model: the leader's model, or with ?here=1 that of this gateway's scheduler.
func (a *admin) model(r *http.Request, _ Caller) (any, error) {
	arg, q := "", r.URL.Query()
	if q.Get("here") != "" {
		if q.Get("zone") != "" {
			return nil, fmt.Errorf("%w: here and zone: want one of them, this gateway's scheduler or another zone's leader",
				api.ErrInvalid)
		}
		arg = "here"
	}
	return a.query(r, "model", arg)
}

// setPolicy serves POST /v1/policy {"policy": "rubato", "wait_ms": 0} and {"mode": "off", "function": "wordcount"}. It
// changes this zone, or with ?zone=Z zone Z, and responds with the zone's new settings. "tenant/name" names a function
// of another tenant.
func (a *admin) setPolicy(r *http.Request, c Caller) (any, error) {
	var p struct {
		Policy string `json:"policy"`
		WaitMs int64  `json:"wait_ms"`
		// Mode is for the whole zone, or only for Function.
		Mode     string `json:"mode"`
		Function string `json:"function"`
	}
	if err := readJSON(r, &p); err != nil {
		return nil, err
	}
	kind, arg := "policy", p.Policy
	switch {
	case (p.Policy == "") == (p.Mode == "") || p.Function != "" && p.Mode == "":
		return nil, fmt.Errorf("%w: body: want either a policy, or a mode with an optional function", api.ErrInvalid)
	case p.WaitMs < 0 || p.WaitMs > 0 && !strings.HasPrefix(p.Policy, "fixed-delay"):
		return nil, fmt.Errorf("%w: wait_ms %d: want more than 0, with a fixed-delay policy", api.ErrInvalid, p.WaitMs)
	case p.Mode != "":
		if kind, arg = "mode", p.Mode; p.Function != "" {
			if !strings.Contains(p.Function, "/") {
				p.Function = c.Tenant + "/" + p.Function
			}
			arg += " " + p.Function
		}
	}
	if p.WaitMs > 0 {
		arg += "," + strconv.FormatInt(p.WaitMs, 10) + "ms"
	}
	return a.query(r, kind, arg)
}

func (a *admin) explain(r *http.Request, c Caller) (any, error) {
	id := r.PathValue("id")
	if err := checkID(id); err != nil {
		return nil, err
	}
	return a.zones.decision(r.Context(), c, a.zoneOf(r), id)
}

// decisions serves GET /v1/decisions?since=N: the latest decisions, and the N to continue from.
func (a *admin) decisions(r *http.Request, c Caller) (any, error) {
	raw, err := a.query(r, "decisions", r.URL.Query().Get("since"))
	if err != nil || c.Operator {
		return raw, err
	}
	var page struct {
		Next      uint64            `json:"next"`
		Decisions []json.RawMessage `json:"decisions"`
	}
	if err := json.Unmarshal(raw, &page); err != nil {
		return nil, err
	}
	page.Decisions = slices.DeleteFunc(page.Decisions, func(d json.RawMessage) bool { return tenantOf(d) != c.Tenant })
	return page, nil
}

// timeline serves GET /v1/timeline?since=N: calls that ended from the N-th on, and those that wait or run.
func (a *admin) timeline(r *http.Request, c Caller) (any, error) {
	arg := cmp.Or(r.URL.Query().Get("since"), "0")
	if _, err := strconv.ParseUint(arg, 10, 64); err != nil {
		return nil, fmt.Errorf("%w: since=%.40q: want a number", api.ErrInvalid, arg)
	}
	if !c.Operator {
		arg += " " + c.Tenant
	}
	raw, err := a.query(r, "timeline", arg)
	return raw, olderLeader(err)
}

// metrics serves GET /v1/metrics.
func (a *admin) metrics(w http.ResponseWriter, r *http.Request, _ Caller) error {
	a.byFunction.tidy(time.Now(), a.finder.Functions(""))
	conn := http.NewResponseController(w) // a test's httptest.ResponseRecorder has no deadlines
	_ = conn.SetWriteDeadline(time.Now().Add(a.pacer.Grace))
	a.byFunction.handler.ServeHTTP(w, r)
	_ = conn.SetWriteDeadline(time.Time{})
	return nil
}

// profile serves GET /v1/profile/{kind}: a profile of this process, or of the node or coordinator that the query names.
func (a *admin) profile(w http.ResponseWriter, r *http.Request, _ Caller) error {
	q := r.URL.Query()
	seconds, err := strconv.Atoi(cmp.Or(q.Get("seconds"), "10"))
	if err != nil {
		return fmt.Errorf("%w: seconds %.80q: want 1-%d", api.ErrInvalid, q.Get("seconds"), profile.MaxSeconds)
	}
	p := &wire.ProfilePull{Kind: r.PathValue("kind"), Seconds: seconds, Node: q.Get("node"), Replica: q.Get("coordinator")}
	b, err := a.zones.admin.Profile(r.Context(), p)
	if err != nil {
		return err
	}
	httpio.ContentHeaders(w.Header(), int64(len(b)), false)
	_, _ = w.Write(b) // fails only if the caller has disconnected
	return nil
}

// Default and maximum number of calls whose output is shown.
const (
	DefaultLogs = 20
	maxLogs     = 1000
)

// logs serves GET /v1/functions/{name}/logs?last=N.
func (a *admin) logs(r *http.Request, c Caller) (any, error) {
	last, err := countParam(r, "last", DefaultLogs, maxLogs)
	if err != nil {
		return nil, err
	}
	return a.zones.admin.Logs(r.Context(), c.Tenant+"/"+r.PathValue("name"), last)
}

// prewarm serves POST /v1/functions/{name}/prewarm {"count": 1}. It starts sandboxes in this zone before calls
// come, as many as there is capacity for.
func (a *admin) prewarm(r *http.Request, c Caller) (any, error) {
	p := struct {
		Count int `json:"count"`
	}{1}
	if r.ContentLength != 0 { // without a body, start one
		if err := readJSON(r, &p); err != nil {
			return nil, err
		}
	}
	if p.Count < 1 || p.Count > api.MaxPrewarm {
		return nil, fmt.Errorf("%w: count %d: want 1-%d", api.ErrInvalid, p.Count, api.MaxPrewarm)
	}
	f, err := a.finder.Find(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return a.zones.admin.Query(r.Context(), "prewarm", f.ID()+","+strconv.Itoa(p.Count))
}

// hour serves GET /v1/functions/{name}/hour: how long the function's calls took in each minute of the last hour.
// Operators name the function of another tenant as its URL does: NAME.TENANT.
func (a *admin) hour(r *http.Request, c Caller) (any, error) {
	name := r.PathValue("name")
	if first, tenant, named := strings.Cut(name, "."); named && c.Operator {
		name, c.Tenant = first, tenant
	}
	f, err := a.finder.Find(c.Tenant, name)
	if err != nil {
		return nil, err
	}
	raw, err := a.query(r, "hour", f.ID())
	return raw, olderLeader(err)
}

// use serves GET /v1/functions/{name}/use: what calls of the function's newest version were measured to use, in all
// zones together.
func (a *admin) use(r *http.Request, c Caller) (any, error) {
	f, err := a.finder.Find(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	found, silent, err := queryAll[api.FunctionUse](r.Context(), a.zones, "use", f.ID())
	if err != nil {
		return nil, err
	}
	sum := api.FunctionUse{Silent: silent}
	for i := range found {
		sum.Add(&found[i])
	}
	sum.AdvisedMB = sum.Advice(f.MemoryMB)
	return &sum, nil
}

// A route is not listed if it has fewer than rareCalls calls, and less than one in rareShare of all. Most of these are
// names from before their prefix was masked, or paths of scanners.
const rareCalls, rareShare = 8, 100

// routes serves GET /v1/functions/{name}/routes. Templates are text from the function's callers, so operators
// cannot name the function of another tenant here.
func (a *admin) routes(r *http.Request, c Caller) (any, error) {
	f, err := a.finder.Find(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	zones, silent, err := queryAll[[]api.ZoneRoute](r.Context(), a.zones, "routes", f.ID())
	if err != nil {
		return nil, err
	}
	out := mergeRoutes(slices.Concat(zones...))
	out.Silent = silent
	if a.finder.SketchSecret() == "" && !f.NoSketch {
		out.Off = "the coordinators have not made the secret for sketches yet; their leader may run an older release"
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
