//go:build integration

package chaos

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// Environment variables of make chaos: the file for the table, which also turns on the long form, and the name of the
// only fault to inject.
const (
	tableOf = "RUBATO_CHAOS"
	onlyOf  = "RUBATO_CHAOS_FAULT"
)

func TestMain(m *testing.M) {
	code, err := begin(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func begin(m *testing.M) (code int, err error) {
	if text := os.Getenv(serversOf); text != "" {
		return 0, runServers(text)
	}
	if text := os.Getenv(natsBrokerOf); text != "" {
		return 0, runNATSBroker(text)
	}
	if inside() {
		if err := furnish(); err != nil {
			return 0, err
		}
	} else if os.Getenv(tableOf) != "" {
		if code, err = enter(); !os.IsPermission(err) {
			return code, err
		}
	}
	return progtest.Main(m), nil
}

// The leaders of both zones are killed again and again under load. Nothing is lost, and nothing runs twice.
func TestIntegrationLeadersKilled(t *testing.T) {
	c := newCluster(t, options{nodesLive: true})
	// A slow machine can take long to answer, but an answer must come.
	l := startLoad(c, 40*time.Millisecond, time.Minute)
	for i := range 10 {
		if err := killLeaders(l, c.zones[i%len(c.zones)]); err != nil {
			t.Fatal(err)
		}
	}
	v := finish(t, l)
	if v.late > 0 {
		t.Errorf("%d of %d calls with a key failed", v.late, v.keyed)
	}
}

// TestIntegrationLeadersKilled injects the same fault in every run.
func TestIntegrationFaultsInApplications(t *testing.T) {
	if os.Getenv(tableOf) == "" || os.Getenv(onlyOf) != "" {
		t.Skip("runs under make chaos, without FAULT")
	}
	t.Run("shop", testShopSurvivesKilledLeaders)
	t.Run("batch", testBatchSurvivesKilledLeaders)
}

// Injects all faults, one after another, each into a cluster of its own. It writes the table of what callers saw.
func TestIntegrationFaults(t *testing.T) {
	file := os.Getenv(tableOf)
	if file == "" {
		t.Skip("runs under make chaos")
	}
	var rows []row
	for _, f := range slices.Concat(faults, []fault{joinedSiteFault}, regionFaults(), upgrades()) {
		if !selected(f.name) {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			if (f.apart || f.small || f.regions) && !inside() {
				t.Skip("only root may make networks and disks")
			}
			c := newCluster(t, f.options)
			l := startLoad(c, 25*time.Millisecond, time.Minute)
			pause(5 * time.Second) // until all sandboxes are warm
			l.deadline.Store(int64(2 * time.Second))
			if err := f.inject(c, l); err != nil {
				t.Error(err)
			}
			v := finish(t, l)
			checkUsage(t, l)
			rows = append(rows, row{f.title, v})
			if most := f.late * float64(v.keyed); float64(v.late) > most {
				t.Errorf("%d of %d calls with a key failed within 2 s, want at most %.0f", v.late, v.keyed, most)
			}
			if f.none && v.failed > 0 {
				t.Errorf("%d of %d other calls failed, want none", v.failed, v.other)
			}
			if (f.full || f.distant || f.edge > 0) && v.forwarded == 0 {
				t.Error("no call ran in the other zone")
			}
			if f.homes && 4*v.forwarded < v.keyed+v.other {
				t.Errorf("only %d calls ran in the other zone, want about half", v.forwarded)
			}
			if fastest := quantile(v.remote, 0); f.distant && fastest < shortestRTT {
				t.Errorf("a forwarded call took %v beside its run, so the links have no delay", fastest)
			}
			if v.harmed > 0 {
				t.Errorf("%d of %d calls in the other zone failed", v.harmed, v.away)
			}
		})
	}
	var phases []phase
	for _, f := range sourceFaults {
		if selected(f.name) {
			t.Run(f.name, func(t *testing.T) { phases = append(phases, f.run(t)...) })
		}
	}
	var tables []string
	if len(rows) > 0 {
		tables = append(tables, table(rows))
	}
	if len(phases) > 0 {
		tables = append(tables, sourceTable(phases))
	}
	for _, day := range dayLayouts {
		if name := dayFault + "/" + day.name; selected(name) {
			t.Run(name, func(t *testing.T) { tables = append(tables, table(testMaintenanceDay(t, day))) })
		}
	}
	if selected(haproxyFault) {
		t.Run(haproxyFault, testHomesBehindHAProxy)
	}
	if selected(databaseFault) {
		t.Run(databaseFault, testDatabaseOfOneRegion)
	}
	if only := os.Getenv(onlyOf); only == haproxyFault || only == databaseFault { // they have no table
		return
	}
	if len(tables) == 0 {
		t.Fatalf("no fault has a result; is FAULT=%s one of the names in CONTRIBUTING.md?", os.Getenv(onlyOf))
	}
	text := strings.Join(tables, "\n")
	t.Logf("\n%s", text)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// selected reports whether FAULT includes a fault.
func selected(name string) bool {
	only := os.Getenv(onlyOf)
	return only == "" || only == name || strings.HasPrefix(name, only+"/")
}

// finish ends the load and reports what came of the calls.
func finish(t *testing.T, l *load) *verdict {
	t.Helper()
	v, err := l.end()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d of %d calls with a key failed, and %d of %d others; %d asynchronous, %d of them lost; "+
		"%d ran twice, %d in another zone; new calls took %v and %v (p50 and p99 of %d); "+
		"the other zone's %v near a fault, %v otherwise (p99)",
		v.late, v.keyed, v.failed, v.other, v.async, v.lost, v.twice, v.forwarded, quantile(v.pause, .5),
		quantile(v.pause, .99), len(v.pause), quantile(v.near, .99), quantile(v.quiet, .99))
	if len(v.remote) > 0 {
		t.Logf("forwarded calls took %v, %v and %v (minimum, p50 and p99)",
			quantile(v.remote, 0), quantile(v.remote, .5), quantile(v.remote, .99))
	}
	for _, p := range l.c.processes() {
		if line := p.logged(wire.ErrMalformed.Error()); line != "" {
			t.Errorf("%s could not decode a message: %s", p.name, line)
		}
	}
	for _, z := range l.c.zones {
		for i, p := range z.schedulers {
			if !z.lost && !p.ended() && l.c.release == "" { // 0.11.0 lacks the profile
				clustertest.WantNoLeaks(t, z.at(i, 1))
			}
		}
	}
	const most = 20
	for _, e := range v.errors[:min(len(v.errors), most)] {
		t.Log(e)
	}
	for _, b := range v.broken[:min(len(v.broken), most)] {
		t.Error(b)
	}
	return v
}
