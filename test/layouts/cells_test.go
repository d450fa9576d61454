package layouts

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/testkit/accesstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// columns are the places at which each route must have an outcome.
var columns = []string{"hub", "eu", "shop"}

// table has a row for each route of the gateway. A proxy in front of each gateway fills its cells from the requests
// that the journey's commands send. It also repeats the first request of each route in eu at the other places.
type table struct {
	*cluster
	routes map[string]gateway.Route

	mu      sync.Mutex
	cells   map[[2]string]string // outcomes, by pattern and place
	samples map[string]sample    // by pattern
}

type sample struct {
	method, target string
	header         http.Header
	body           []byte
}

func newTable(c *cluster) *table {
	z, cfg := gatewaytest.NewZone(), gateway.DefaultConfig()
	cfg.Auth = "off"
	g, err := gateway.New(cfg, gateway.Deps{
		Invoker: z, Catalog: z, Admin: admintest.New("test", z.Query), Access: accesstest.New(),
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	must(c.t, err)
	manage.Register(g, manage.Deps{})
	tb := &table{cluster: c, routes: g.Routes(), cells: map[[2]string]string{}, samples: map[string]sample{}}
	for _, m := range c.machines {
		mux := http.NewServeMux()
		for _, pattern := range append(slices.Collect(maps.Keys(tb.routes)), "/") {
			mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { tb.serve(m, w, r) })
		}
		proxy := httptest.NewServer(mux)
		c.t.Cleanup(proxy.Close)
		m.server = proxy.URL
	}
	return tb
}

func (tb *table) serve(m *machine, w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Header.Del("Accept-Encoding")
	s := sample{r.Method, r.URL.RequestURI(), r.Header, body}
	route, isRoute := tb.routes[r.Pattern]
	isRead := strings.HasPrefix(r.Pattern, "GET ")
	if m.name == "eu" && !isRead && route.Scope.NeedsHub() && tb.keep(r.Pattern, s) {
		tb.repeat("shop", r.Pattern, s) // first, while what it names still exists
	}
	resp, err := m.send(m.gateway(), s.method, s.target, s.header, s.body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	if isRoute {
		err = tb.judge(m.name, r.Pattern, resp)
	}
	if resp.status < 300 && err != nil { // commands expect some errors, such as 404 for a new function
		tb.t.Errorf("%s at %s: %v", r.Pattern, m.name, err)
	}
	if m.name == "eu" && isRead && resp.status < 300 && tb.keep(r.Pattern, s) {
		for _, place := range []string{"hub", "us", "shop"} {
			tb.repeat(place, r.Pattern, s)
		}
	}
	maps.Copy(w.Header(), resp.header)
	w.WriteHeader(resp.status)
	_, _ = w.Write(resp.body)
}

// keep stores the first sample of a route, and reports whether this is it.
func (tb *table) keep(pattern string, s sample) bool {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	_, known := tb.samples[pattern]
	if !known {
		tb.samples[pattern] = s
	}
	return !known
}

// sendAt sends a sample with the token of a place.
func (tb *table) sendAt(place string, s sample) (response, error) {
	m, header := tb.machines[place], s.header.Clone()
	header.Del("Authorization")
	return m.send(m.gateway(), s.method, s.target, header, s.body)
}

// repeat sends a request to another place until that has caught up.
func (tb *table) repeat(place, pattern string, s sample) {
	short := polltest.Poller{Timeout: 4 * time.Second, Interval: 100 * time.Millisecond} // a command waits for it
	err := short.Wait(pattern+" has an outcome at "+place, func() error {
		resp, err := tb.sendAt(place, s)
		if err != nil {
			return err
		}
		return tb.judge(place, pattern, resp)
	})
	if err != nil {
		tb.t.Error(err)
	}
}

// saysWhere matches the messages that tell a user where something works.
var saysWhere = regexp.MustCompile(`gateway of (the hub|that)|region's gateway|--zone`)

// judge fills a cell, or says why the response is none of the three outcomes that the route's scope allows.
func (tb *table) judge(place, pattern string, resp response) error {
	scope := tb.routes[pattern].Scope
	mustReject := place == "shop" && scope.NeedsHub()
	mayReject := mustReject || scope == gateway.OneZone || scope == gateway.OnePlace
	outcome := "works"
	switch {
	case resp.status >= 300 && !mayReject:
		return fmt.Errorf("it should work: %v", resp)
	case resp.status >= 300 && !saysWhere.Match(resp.body):
		return fmt.Errorf("the error does not say where it works: %v", resp)
	case resp.status >= 300:
		outcome = "rejected"
	case mustReject:
		return fmt.Errorf("a joined site should reject it: %v", resp)
	case resp.header.Get(api.WarningHeader) != "":
		outcome = "partial"
	case place == "shop" && scope == gateway.AllZones:
		return errors.New("the result is partial, and does not say so")
	}
	tb.mu.Lock()
	defer tb.mu.Unlock()
	if cell := [2]string{pattern, place}; tb.cells[cell] != "works" {
		tb.cells[cell] = outcome
	}
	return nil
}

// checkNamed checks that each view of all zones names one that is offline.
func (tb *table) checkNamed(offline string) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	for pattern, s := range tb.samples {
		asksShops := !strings.HasSuffix(pattern, "/remote-records") // they accept no apply, so they have no records
		if tb.routes[pattern].Scope != gateway.AllZones || !asksShops {
			continue
		}
		resp, err := tb.sendAt("eu", s)
		if err != nil || resp.status >= 300 || !strings.Contains(resp.String(), offline) {
			tb.t.Errorf("%s does not name the offline zone %s: %.300v %v", pattern, offline, resp, err)
		}
	}
}

// checkComplete fails if the journey has left a cell empty.
func (tb *table) checkComplete() {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	for _, pattern := range slices.Sorted(maps.Keys(tb.routes)) {
		filled := func(place string) bool { return tb.cells[[2]string{pattern, place}] != "" }
		empty := slices.DeleteFunc(slices.Clone(columns), filled)
		if len(empty) > 0 {
			tb.t.Errorf("%s has no outcome at %v: add a step to the journey", pattern, empty)
		}
	}
}
