package gateway

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// A route is not listed if it has fewer than rareCalls calls, and less than one in rareShare of all. Most of these are
// names from before their prefix was masked, or paths of scanners.
const rareCalls, rareShare = 8, 100

// functionRoutes serves GET /v1/functions/{name}/routes. Templates are text from the function's callers, so operators
// cannot name the function of another tenant here.
func (g *Gateway) functionRoutes(w http.ResponseWriter, r *http.Request, c caller) error {
	f, err := g.function(c, r.PathValue("name"))
	if err != nil {
		return err
	}
	zones, silent, err := queryAll[[]api.ZoneRoute](r.Context(), g, "routes", f.ID())
	if err != nil {
		return err
	}
	out := mergeRoutes(slices.Concat(zones...))
	out.Silent = silent
	if g.deps.Zone.SketchSecret() == "" && !f.NoSketch {
		out.Off = "the coordinators have not made the secret for sketches yet; their leader may run an older release"
	}
	return g.writeJSON(w, http.StatusOK, &out)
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
