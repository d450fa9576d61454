package scenario

import (
	"os"
	"strings"
	"testing"
)

// runRegion runs a scenario of scenarios/region, after these pairs of replacements.
func runRegion(t *testing.T, name string, replacements ...string) *Result {
	file, err := os.ReadFile("../../../scenarios/region/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Read(strings.NewReader(strings.NewReplacer(replacements...).Replace(string(file))))
	if err != nil {
		t.Fatal(err)
	}
	s.MeasureCosts()
	r, err := Compare(t.Context(), s, []Policy{{Name: "rubato", Base: "rubato", Wait: -1}}, []uint64{1}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestManyZonesAreAsWarmAsOne(t *testing.T) {
	t.Parallel()
	run := func(more ...string) (Row, float64) {
		r := runRegion(t, "hours", append(more, "3h", "80s", "70m", "20s", "count: 300, zipf: 2", "count: 100, zipf: 1",
			"region: eu", "region: eu, opens: 3s", "eager: 500", "eager: 50")...)
		return r.Rows[0], r.Runs[0].SandboxMB
	}
	one, oneMB := run("count: 16", "count: 1", "{count: 1,", "{count: 16,", "outages:", "#")
	many, manyMB := run()
	if 10*many.ColdStarts > 13*one.ColdStarts || manyMB > 1.3*oneMB {
		t.Errorf("16 zones: %d cold starts and %.0f MB; one: %d and %.0f", many.ColdStarts, manyMB, one.ColdStarts, oneMB)
	}
	if off, _ := run("home_zones: true", "home_zones: false"); off.ColdStarts < 3*many.ColdStarts {
		t.Errorf("%d cold starts without home zones, and %d with them", off.ColdStarts, many.ColdStarts)
	}
	failing, _ := run("90m", "40s", "120m", "50s")
	movesFew := failing.ColdStarts > many.ColdStarts && failing.ColdStarts < many.ColdStarts+20
	if !movesFew || failing.Calls != many.Calls || failing.Failed+failing.Rejected > 5 {
		t.Errorf("with outages: %+v\nwithout: %+v", failing, many)
	}
}

func TestBusyFunctionsStayInTheirZones(t *testing.T) {
	t.Parallel()
	r := runRegion(t, "full-size", "count: 10000", "count: 2", "300160", "400", "count: 32", "count: 4", "938", "20")
	if all := r.Rows[0]; all.Calls == 0 || 20*all.Forwarded > all.Calls {
		t.Errorf("%d of %d calls were forwarded", all.Forwarded, all.Calls)
	}
	if c := r.Runs[0].costs; c.Leaders[3] <= 0 || c.Planner <= 0 || c.Messages == 0 || len(r.Notes) != 4 {
		t.Errorf("costs %+v, notes %q", c, r.Notes)
	}
}
