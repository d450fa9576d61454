package zonesched

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// routeTimes predicts a route's hash as its run time, plus 100 ms for each key rank.
type routeTimes struct{ Predictor }

func (routeTimes) RunMs(req *api.Request, out []float64) bool {
	if req.Sketch == nil {
		return false
	}
	for rank := range out {
		out[rank] = float64(int(req.Sketch.Route) + 100*rank)
	}
	return true
}

func TestRoutesAreListed(t *testing.T) {
	b := newBed(t, nil)
	b.z.pricer.pred = routeTimes{b.z.pricer.pred}
	b.node("n1", 4, 4)
	for i, c := range []struct {
		hash       uint32
		route, key string
	}{{1, "GET /a", ""}, {1, "", ""}, {2, "GET /b/*", "k"}, {0, "", ""}} {
		b.invoke(fmt.Sprint("c", i), "f", func(inv *api.Invocation) {
			inv.Sketch, inv.Route, inv.Affinity = &api.Sketch{Route: c.hash}, c.route, c.key
		})
	}
	want := []api.ZoneRoute{
		{Hash: 1, Template: "GET /a", Calls: 2, RunMs: 1},
		{Hash: 2, Template: "GET /b/*", Calls: 1, RunMs: 102, KeyMissMs: 2 + 100*float64(api.KeyMissing)},
	}
	if got := b.view().Routes("t/f"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	next := *b.z.fleet.fns["t/f"].spec
	next.Version++
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}})
	if got := b.view().Routes("t/f"); got != nil {
		t.Errorf("a new version has the routes %+v", got)
	}
}

func TestInventedRoutesReplaceEachOther(t *testing.T) {
	var l routeList
	call := func(hash uint32, from string) {
		l.count(&api.Invocation{Sketch: &api.Sketch{Route: hash}, Forwarded: from}, 1)
	}
	call(1, "")
	call(1, "edge")
	for hash := range uint32(1000) {
		call(2+hash, "")
	}
	if r := l.find(1); len(l.routes) != maxListedRoutes || r.Calls != 1 || r.Forwarded != 1 {
		t.Errorf("%d routes; the real one is %+v", len(l.routes), r)
	}
}
