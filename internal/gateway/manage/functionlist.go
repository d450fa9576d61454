package manage

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/first"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// listed is a function of the catalog, which must not be modified, with its ID.
type listed struct {
	id string
	*api.Function
}

// functionOrders has the orders of a list by the value of ?sort.
var functionOrders = map[string]func(a, b listed) int{
	"": func(a, b listed) int { return strings.Compare(a.id, b.id) },
	"modified": func(a, b listed) int {
		return cmp.Or(cmp.Compare(b.ModifiedMs, a.ModifiedMs), strings.Compare(a.id, b.id))
	},
}

// list serves GET /v1/functions, the list of the tenant's functions. With ?all=1 an operator gets those of
// all tenants, without their environments. With ?limit and ?after, it is one page.
func (s *Functions) list(r *http.Request, c gateway.Caller) (any, error) {
	q := r.URL.Query()
	all := q.Get("all") != ""
	if all && !c.Operator {
		return nil, fmt.Errorf("%w: only operators can list the functions of all tenants", gateway.ErrForbidden)
	}
	limit, err := httpio.CountParam(r, "limit", math.MaxInt, math.MaxInt)
	if q.Get("limit") == "0" {
		limit = math.MaxInt
	} else if err != nil {
		return nil, err
	}
	order := functionOrders[q.Get("sort")]
	if order == nil {
		return nil, fmt.Errorf("%w: sort=%.40q: want modified", api.ErrInvalid, q.Get("sort"))
	}
	modes, _ := s.zones.admin.Modes(r.Context(), s.zones.own) // without a leader, the list has no modes
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	visible := s.finder.EachFunction
	lacksTenant := func(name string) bool { return !strings.Contains(name, "/") }
	switch {
	case !all:
		visible = withIDs(s.finder.Functions(c.Tenant))
		q.Set("after", c.Tenant+"/"+q.Get("after"))
	case q.Has("function") && !slices.ContainsFunc(q["function"], lacksTenant):
		visible = withIDs(s.findEach(q["function"]))
	}
	page, _ := first.N(matching(visible, q), limit, order)
	out := make([]functionView, 0, len(page))
	for _, f := range page {
		v := s.viewWithURLs(r, f.Function)
		v.Mode, v.Env = modes[f.id], c.VisibleEnv(f.Env)
		if all {
			v.Env = nil
		}
		out = append(out, v)
	}
	return out, nil
}

// findEach returns the functions that exist, each once.
func (s *Functions) findEach(ids []string) (found []api.Function) {
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if f, exists := s.finder.Function(id); exists {
			found = append(found, f)
		}
	}
	return found
}

func withIDs(functions []api.Function) iter.Seq2[string, *api.Function] {
	return func(yield func(string, *api.Function) bool) {
		for i := range functions {
			if !yield(functions[i].ID(), &functions[i]) {
				return
			}
		}
	}
}

// matching yields the functions that pass all filters of a query.
func matching(functions iter.Seq2[string, *api.Function], q url.Values) iter.Seq[listed] {
	after, search := q.Get("after"), strings.ToLower(q.Get("search"))
	appTenant, app, _ := strings.Cut(q.Get("app"), "/")
	names := map[string]bool{}
	for _, name := range q["function"] {
		names[name] = true
	}
	return func(yield func(listed) bool) {
		for id, f := range functions {
			shown := id
			if !strings.Contains(search, "/") {
				shown = strings.TrimPrefix(id, "default/")
			}
			found := strings.Contains(strings.ToLower(shown), search) ||
				strings.Contains(strings.ToLower(f.Model), search)
			inApp := appTenant == "" || f.Tenant == appTenant && f.App == app
			named := len(names) == 0 || names[id] || names[f.Name]
			if id > after && found && inApp && named && !yield(listed{id, f}) {
				return
			}
		}
	}
}
