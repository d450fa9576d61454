package experiments

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// The first workload of the page, with a shorter warm-up and fewer calls.
func TestSharedAveragesSpeedUpANewZone(t *testing.T) {
	s := scenariosIn(t, "federation")["unequal"]
	s.Warmup, s.Rate, s.Learn.Trees = scenario.Duration(25*time.Second), .6, 4
	s.Zones[0].Closes, s.Zones[1].Opens = s.Warmup-scenario.Duration(time.Second), s.Warmup
	f, err := RunFederation(t.Context(), "federation/x.yaml", s, []uint64{1, 2, 3, 4, 5})
	if err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	if err := WriteFederation(&page, &Plan{FirstSeed: 1, Seeds: 5}, []Federation{f}); err != nil {
		t.Fatal(err)
	}
	if f.effect(treesAndAverages, treesOnly).mean > -.1 || f.effect(established, treesAndAverages).mean > 0 ||
		!strings.Contains(page.String(), "Shared averages reduce latency with fast and slow nodes") {
		t.Errorf("want shared averages to save a tenth, and experience more:\n%s", &page)
	}
	s.Zones[1].Opens = 0
	if _, err := RunFederation(t.Context(), "x.yaml", s, []uint64{1}); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("no zone opens late: %v, want invalid", err)
	}
}
