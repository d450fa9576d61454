package zonesched

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// maxListedRoutes limits the routes that the zone counts for one function. One more replaces the route with the fewest
// calls, so invented paths replace each other.
const maxListedRoutes = 64

// routeList counts the calls of each route, for display, and has their routeState. The templates are text from
// callers, and exist nowhere else in the zone.
type routeList struct {
	version uint64 // of the function
	routes  []listedRoute
}

type listedRoute struct {
	api.ZoneRoute
	keyed bool // its last call had an affinity key
	state routeState
}

// count notes an accepted call of a function's version.
func (l *routeList) count(inv *api.Invocation, version uint64) {
	if inv.Sketch == nil || inv.Sketch.Route == 0 {
		return
	}
	if l.version != version {
		*l = routeList{version: version}
	}
	r := l.find(inv.Sketch.Route)
	r.Template, r.keyed = cmp.Or(r.Template, inv.Route), inv.Affinity != ""
	if inv.Forwarded == "" {
		r.Calls++
	} else {
		r.Forwarded++
	}
}

// stateOf returns the state of a version's route, or nil if it is not listed.
func (l *routeList) stateOf(hash uint32, version uint64) *routeState {
	for i := range l.routes {
		if r := &l.routes[i]; r.Hash == hash && l.version == version {
			return &r.state
		}
	}
	return nil
}

// find returns the route with this hash. It adds a missing one.
func (l *routeList) find(hash uint32) *listedRoute {
	rarest := 0
	for i := range l.routes {
		r := &l.routes[i]
		if r.Hash == hash {
			return r
		}
		if least := &l.routes[rarest]; r.Calls+r.Forwarded < least.Calls+least.Forwarded {
			rarest = i
		}
	}
	if len(l.routes) == maxListedRoutes {
		l.routes = slices.Delete(l.routes, rarest, rarest+1)
	}
	l.routes = append(l.routes, listedRoute{Hash: hash})
	return &l.routes[len(l.routes)-1]
}

// Routes returns the routes of the newest version of "tenant/name", with their predicted run times. Show them only to
// this tenant.
func (in *Inspector) Routes(id string) []api.ZoneRoute {
	f := in.fleet.fns[id]
	if f == nil || f.routes.version != f.spec.Version {
		return nil
	}
	out := make([]api.ZoneRoute, len(f.routes.routes))
	for i, r := range f.routes.routes {
		out[i] = r.ZoneRoute
		var byRank [api.KeyRanks]float64
		req := api.Request{Function: f.name, Sketch: &api.Sketch{Route: r.Hash}, Keyed: r.keyed}
		switch {
		case in.pricer.pred == nil || !in.pricer.pred.RunMs(&req, byRank[:]):
		case r.keyed:
			out[i].RunMs, out[i].KeyMissMs = byRank[api.KeyRankAt(1)], byRank[api.KeyMissing]
		default:
			out[i].RunMs = byRank[api.NoKey]
		}
	}
	return out
}
