//go:build largecatalog

package largecatalog

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// phase is a part of the run at one size. It leaves the cluster complete, so any phase can be left out.
type phase struct {
	name      string
	withCalls bool
	run       func(*run)
}

// phases measure CPU time before the calls begin. A whole write follows the first change after a pause, so the idle
// time is between the two phases that need one, and the costs are measured in the pause after the second one.
var phases = []phase{
	{"write", false, (*run).wholeWrite},
	{"idle", false, (*run).idle},
	{"revoke-in-write", false, (*run).revokeDuringWrite},
	{"costs", false, (*run).costs},
	{"steady", true, (*run).steady},
	{"changes", true, (*run).changes},
	{"revoke", true, (*run).revokeUnderCalls},
	{"doctor", true, (*run).doctor},
	{"memory", true, (*run).memory},
	{"gateway", true, (*run).newGateway},
	{"zone-failover", true, (*run).zoneFailover},
	{"coordinator-failover", true, (*run).coordinatorFailover},
	{"backup", true, (*run).backup},
	{"restore", false, (*run).restore},
}

// run is the test at one size.
type run struct {
	*cluster
	table   *table
	callers *callers
	// writeTook is the duration of a whole write of catalog.json, once it is measured.
	writeTook  time.Duration
	backupFile string
}

func TestSizes(t *testing.T) {
	figures := &table{}
	for text := range strings.SplitSeq(*sizes, ",") {
		size, err := strconv.Atoi(text)
		if err != nil || size < 100 || size%perTenant != 0 {
			t.Fatalf("size %q: want a multiple of %d, at least 100", text, perTenant)
		}
		figures.sizes = append(figures.sizes, size)
	}
	slices.Sort(figures.sizes)
	selected := selectPhases(t)
	rubato := program(t)
	for _, size := range figures.sizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			r := &run{cluster: newCluster(t, newProvider(size), rubato), table: figures}
			r.begin()
			for _, p := range selected {
				r.runPhase(t, p)
			}
		})
	}
	fmt.Printf("\n%v\n", figures)
	for _, problem := range figures.excessiveGrowth() {
		t.Error(problem)
	}
}

func selectPhases(t *testing.T) []phase {
	omitted := strings.FieldsFunc(*without, func(r rune) bool { return r == ',' })
	var names []string
	for _, p := range phases {
		names = append(names, p.name)
	}
	for _, name := range omitted {
		if !slices.Contains(names, name) {
			t.Fatalf("unknown phase %q: want one of %s", name, strings.Join(names, ", "))
		}
	}
	if slices.Contains(omitted, "backup") {
		omitted = append(omitted, "restore")
	}
	return slices.DeleteFunc(slices.Clone(phases), func(p phase) bool { return slices.Contains(omitted, p.name) })
}

// runPhase runs a subtest, so that a long run yields the other figures after a failure.
func (r *run) runPhase(t *testing.T, p phase) {
	if p.withCalls && r.callers == nil {
		r.callers = r.startCallers()
	}
	defer func() { r.t = t }()
	t.Run(p.name, func(t *testing.T) {
		r.t = t
		r.updateRoles()
		if p.withCalls {
			defer r.callers.check()
		}
		p.run(r)
	})
}

// begin starts the cluster from a snapshot.
func (r *run) begin() {
	started := time.Now()
	b := builder{catalog.New(), r.t}
	// The coordinators would raise the limits from three quarters on. Smaller catalogs stay readable for 0.10.0.
	versions := r.size + r.size/5*(catalog.KeepVersions-1)
	if 4*versions >= 3*catalog.MaxVersions {
		b.apply(catalog.Command{Kind: catalog.RaiseLimits})
	}
	r.addTo(b)
	r.t.Logf("built a catalog with %+v in %v", b.Usage(""), time.Since(started))
	snapshot := r.seed(b.Catalog)
	debug.FreeOSMemory()
	r.bytes("raft snapshot", snapshot.bytes)
	r.elapsed("raft snapshot: one write", snapshot.took)
	r.cpu("raft snapshot: one write", snapshot.cpu)
	started = time.Now()
	r.storeCode()
	r.t.Logf("stored the code in %v", time.Since(started))

	r.elapsed("start: three coordinators", r.startCoordinators())
	r.elapsed("start: first scheduler", r.startScheduler(r.leader))
	r.elapsed("start: second scheduler", r.startScheduler(r.standby))
	started = time.Now()
	r.startNode(nodeName)
	r.seeZone(1)
	r.elapsed("start: node, until the zone serves", time.Since(started))
}

func (r *run) record(name string, u unit, value float64) {
	r.t.Helper()
	r.t.Logf("%s: %s %s", name, format(value), u.name)
	r.table.add(r.size, name, u, value)
}

func (r *run) elapsed(name string, d time.Duration) {
	r.t.Helper()
	r.record(name, elapsedMs, d.Seconds()*1000)
}

func (r *run) cpu(name string, d time.Duration) {
	r.t.Helper()
	r.record(name, cpuMs, d.Seconds()*1000)
}

func (r *run) bytes(name string, n int64) {
	r.t.Helper()
	r.record(name, megabytes, float64(n)/1e6)
}
