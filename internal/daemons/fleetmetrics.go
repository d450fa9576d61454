package daemons

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/coordinator"
)

// fleetTimeout limits a scrape's wait for the coordinator's loop.
const fleetTimeout = 2 * time.Second

// with returns m with one more label. A value that is not UTF-8 would fail the whole scrape.
func (m metrics) with(label, value string) metrics {
	m.labels = maps.Clone(m.labels)
	m.labels[label] = strings.ToValidUTF8(value, "?")
	return m
}

// collectFleet exports the digests, so that a Prometheus at the hub also sees the sites behind NAT. Every replica
// receives them, so no series ends when the coordinators change their leader.
func (g *Global) collectFleet(m metrics) {
	ctx, cancel := context.WithTimeout(context.Background(), fleetTimeout)
	defer cancel()
	zones := g.Daemon.Zones(ctx)
	for i := range zones {
		m.with("zone", zones[i].Name).fleetZone(&zones[i])
	}
}

func (m metrics) fleetZone(z *coordinator.ZoneStatus) {
	m.flag("rubato_fleet_up", "1 while the zone reports to this coordinator.", !z.Stale)
	if z.State == coordinator.ZoneUnlinked {
		return
	}
	m.gauge("rubato_fleet_silent_seconds", "Time since its last report, or since this coordinator's start.",
		z.Silence.Seconds())
	m.with("site", z.Place()).with("release", z.Digest.Release).gauge("rubato_fleet_info", "Its place and release.", 1)
	h := z.Digest.Health
	if h == nil { // a zero would claim that the zone is healthy
		return
	}
	m.counter("rubato_fleet_calls_total", "Calls that it has run, or has failed to run.", h.Calls)
	m.counter("rubato_fleet_errors_total", "Those of them that have failed.", h.Errors)
	m.gauge("rubato_fleet_dead_letters", "Dead letters at its place.", float64(h.DeadLetters))
	problems := float64(h.Problems)
	if z.Cloned {
		problems++
	}
	m.gauge("rubato_fleet_problems", "Problems that rubato doctor describes.", problems)
	m.flag("rubato_fleet_behind", "1 while it lacks a change of the catalog, or code.", z.Behind)
}
