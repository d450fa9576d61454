package scenario

import (
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// smallSites has calls that take 1000 ms at a site, and 240 ms at the hub. Each function has one every 40 s at a site.
const smallSites = `
name: small
duration: 10m
warmup: 5m
scheduler: {node_timeout: 30s}
learn: {trees: 2}
network: {heartbeat: 5s, between_zones: 20ms, links: [{from: shop, to: hub, mbps: 20}]}
functions:
  - {name: app, count: 20, memory_mb: 64, run: 200ms, spread: 0.1, calls: {per_s: 1, payload: 10kB}}
zones:
  - {name: shop, count: 2, site: true, nodes: [{count: 1, slots: 8, speed: {cpu: 0.2}}]}
  - {name: hub, share: 0, nodes: [{count: 1, slots: 16, memory_mb: 8192}]}
`

func TestSmallSitesFindTheFasterHub(t *testing.T) {
	for name, c := range map[string]struct {
		text         string
		mostMs       float64
		leave, fails bool
	}{
		"a faster hub": {text: smallSites, mostMs: 400, leave: true},
		"it is slower for these functions": {
			text: changed(t, smallSites, "spread: 0.1,", "spread: 0.1, in: {shop: {run: 0.1}},"), mostMs: 110,
		},
		"they fail there": {
			text: changed(t, smallSites, "spread: 0.1,", "spread: 0.1, in: {hub: {fails: true}},"), mostMs: 1100, fails: true,
		},
	} {
		w, each := ran(t, c.text)
		s := sim.Total(each)
		if meanTotal(&s) > c.mostMs || c.leave != (s.Forwarded > s.Calls/10) || !c.fails && lost(&s) > 0 {
			t.Errorf("%s: mean %.0f ms; of %d calls, %d left and %d are lost", name, meanTotal(&s), s.Calls, s.Forwarded,
				lost(&s))
		}
		if payloads := int64(s.Forwarded) * 10e3; w.LinkBytes() < payloads || w.LinkBytes() > payloads+2e6 {
			t.Errorf("%s: %d bytes on the links, for payloads of %d", name, w.LinkBytes(), payloads)
		}
	}
}

func TestScenesOfSitesAreValid(t *testing.T) {
	for name := range strings.FieldsSeq("sites slow-link rare equal small-hub full-hub late one-faster site-only") {
		if _, err := Read(strings.NewReader(edgeScene(t, name))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestInvalidSites(t *testing.T) {
	for want, text := range map[string]string{
		"count -1":         changed(t, smallSites, "count: 2,", "count: -1,"),
		"count 1000000000": changed(t, smallSites, "count: 2,", "count: 1000000000,"),
		"may be a group":   changed(t, smallSites, "from: shop, to: hub", "from: hub, to: shop"),
		`in "moon"`:        changed(t, smallSites, "spread: 0.1,", "in: {moon: {run: 2}},"),
		"run -1":           changed(t, smallSites, "spread: 0.1,", "in: {hub: {run: -1}},"),
		"waiting 2":        smallSites + "population: {functions: 2, per_s: 1, waiting: 2}",
		"busiest -1":       smallSites + "population: {functions: 2, per_s: 1, busiest: -1}",
	} {
		_, err := Read(strings.NewReader(text))
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
