package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// sharing is what zones needed to share their work, and what came of it.
type sharing struct {
	grants, mostGrants float64 // a second: by the mean zone, and by the one that sent most
	tables             float64 // a second
	rows               float64 // of the mean table, for each zone
	forwarded          float64 // share of all calls
	meanMs             float64
}

// shareAmong runs equal zones that are half busy. Now and then each gets six times its usual calls for 3 s.
func shareAmong(t *testing.T, zones int, length time.Duration) (s sharing) {
	cfg := Config{
		Seed: 1, Latency: 200 * time.Microsecond, Between: 10 * time.Millisecond, Heartbeat: 500 * time.Millisecond,
		Functions: []Function{functionOf(0, 400*time.Millisecond)},
	}
	for z := range zones {
		cfg.Zones = append(cfg.Zones, zoneOf(fmt.Sprintf("z%03d", z), "rubato", nodesOf(4, 4)))
		cfg.Streams = append(cfg.Streams, Stream{
			Zone: z, PerS: 20, Objects: -1, Burst: 6, BurstFor: 3 * time.Second, BurstInterval: 30 * time.Second,
		})
	}
	w := advance(t, cfg, length)
	all := w.FunctionStats()[0]
	for _, z := range w.shards {
		perS := float64(z.grants) / length.Seconds()
		s.grants, s.mostGrants = s.grants+perS/float64(zones), max(s.mostGrants, perS)
		s.forwarded += float64(z.core.Inspect().Counters().ForwardedOut) / float64(all.Calls)
	}
	s.tables, s.rows = float64(w.coord.tables)/length.Seconds(), float64(w.coord.rows)/float64(w.coord.tables*zones)
	s.meanMs = all.TotalMs / float64(all.Succeeded)
	t.Logf("%d zones: %+.3v", zones, s)
	return s
}

// What one zone sends and gets does not grow with the number of zones, and more zones share no worse. The test prints
// the figures of docs/evidence/measurements.md.
func TestSharingAmongManyZones(t *testing.T) {
	length := soaktest.Pick(20*time.Second, 2*time.Minute)
	few, many := shareAmong(t, 10, 4*length), shareAmong(t, 100, length)
	if many.grants > 2*few.grants || many.mostGrants > 2*few.mostGrants || many.rows > 2*few.rows {
		t.Error("with ten times the zones, a zone has more than twice the grants or shares")
	}
	if many.tables > .5 || many.meanMs > few.meanMs {
		t.Error("with ten times the zones, there is more than one table for each plan, or calls take longer")
	}
}
