//go:build largecatalog

package largecatalog

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/membership/etcdreg"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

const (
	// oldRelease is the commit of 0.10.0, the last release that cannot raise the catalog's limits.
	oldRelease = "7acc3d6e"
	// freeVersions is how far the catalog is from that release's limit at first.
	freeVersions = 10
)

// upgrade is a cluster whose daemons are replaced one by one.
type upgrade struct {
	*cluster
	old, current string // programs
	callers      *callers
	// used is the number of versions in the catalog.
	used int
}

func TestUpgradePassesTheOldLimit(t *testing.T) {
	u := &upgrade{old: progtest.Release(t, oldRelease), current: program(t)}
	u.cluster = newCluster(t, newProvider(*upgradeSize), u.old)
	// With such a catalog on a busy host, the old release's leader pauses for longer than the defaults allow.
	u.schedulerFlags = []string{
		"--zone.leader_timeout", clustertest.LeaderTimeout, "--etcd.ttl", "10s",
		"--zone.scheduler.node_timeout", clustertest.NodeTimeout,
	}
	b := builder{catalog.New(), t}
	u.addTo(b)
	if *upgradeFull {
		b.fill(catalog.MaxVersions - freeVersions)
	}
	u.used = b.Usage("").Versions
	u.seed(b.Catalog)
	debug.FreeOSMemory()
	u.storeCode()
	u.startAll()
	u.callers = u.startCallers()
	u.program = u.current

	last := u.upgradeTwoCoordinators()
	u.step("two coordinators are upgraded")
	if *upgradeFull {
		u.checkOldLimit()
	}
	u.setSecret(u.standby, 1)
	u.seeChanges(1)
	u.seeFollowing(last)
	u.step("the old coordinator still follows")

	u.restartCoordinator(last)
	u.see("a deployment succeeds", func() error { return u.addFunction(u.standby) })
	u.addFunctions(u.standby)
	u.step("all coordinators are upgraded, and the gateways are still old")

	leader, standby := u.leader, u.standby
	u.upgradeScheduler(standby, leader)
	u.upgradeScheduler(leader, standby)
	u.startNode("node-2")
	u.seeZone(2)
	u.end(nodeName, syscall.SIGTERM)
	u.deploy(u.standby, 1)
	u.seeChanges(1)
	u.step("the node is replaced")
}

// fill adds functions to the first tenant until the catalog has a number of versions.
func (b builder) fill(versions int) {
	spec := function{}.spec(1)
	for i := range versions - b.Usage("").Versions {
		spec.Name = fmt.Sprint("filler-", i/catalog.KeepVersions)
		b.apply(catalog.Command{Kind: catalog.PutFunction, Function: spec})
	}
}

// step checks the calls since the last step.
func (u *upgrade) step(name string) {
	u.t.Helper()
	u.callers.continueFor(2 * time.Second)
	latencies := u.callers.check().all
	u.t.Logf("%s: %d versions, %d calls, of which the longest took %v",
		name, u.used, len(latencies), slices.Max(latencies))
}

func (u *upgrade) restartCoordinator(name string) {
	u.end(name, syscall.SIGTERM)
	u.startCoordinator(name)
	u.seeReady(name)
	u.seeFollowing(name)
}

// upgradeTwoCoordinators makes one of them the leader, which could raise the limits too early. It returns the third.
func (u *upgrade) upgradeTwoCoordinators() (last string) {
	u.restartCoordinator(coordinatorNames[0])
	u.restartCoordinator(coordinatorNames[1])
	last = coordinatorNames[2]
	for u.coordinatorsLeader() == last {
		u.program = u.old
		u.restartCoordinator(last)
		u.program = u.current
	}
	return last
}

// addFunction deploys a new function. It leaves out the first tenant, which has more than its fair share.
func (u *upgrade) addFunction(gateway string) error {
	tenant := 1 + u.used%(u.tenants()-1)
	spec := function{tenant, 0}.spec(1)
	spec.Name = fmt.Sprint("added-", u.used)
	_, err := u.put(gateway, tenant, spec)
	if err == nil {
		u.used++
	}
	return err
}

// addFunctions deploys more functions than the old limit had left.
func (u *upgrade) addFunctions(gateway string) {
	u.t.Helper()
	for range freeVersions + 1 {
		must(u.t, u.addFunction(gateway))
	}
}

// checkOldLimit deploys until the catalog is full.
func (u *upgrade) checkOldLimit() {
	before := u.used
	var err error
	for err == nil && u.used <= catalog.MaxVersions {
		err = u.addFunction(u.standby)
	}
	if !errors.Is(err, api.ErrOverloaded) || u.used == before {
		u.t.Fatalf("from %d to %d versions beside an old coordinator, and then: %v", before, u.used, err)
	}
	u.t.Logf("at %d versions: %v", u.used, err)
	u.callers.continueFor(10 * time.Second) // a leader that raises the limits in the background has had the time
	err = u.addFunction(u.standby)
	if !errors.Is(err, api.ErrOverloaded) {
		u.t.Fatalf("a later deployment beside an old coordinator: got %v, want %v", err, api.ErrOverloaded)
	}
}

// seeCandidates waits until schedulers can take over. One that has restarted is ready half a lease before that.
func (c *cluster) seeCandidates(want int64) {
	etcd, err := clientv3.NewFromURL(c.servers.Etcd)
	must(c.t, err)
	defer func() { must(c.t, etcd.Close()) }()
	c.see("the schedulers are candidates", func() error {
		keys, err := etcd.Get(c.t.Context(), etcdreg.DefaultConfig().Prefix+"/"+zoneName+"/", clientv3.WithPrefix())
		if err == nil && keys.Count != want {
			return fmt.Errorf("%d candidates, want %d", keys.Count, want)
		}
		return err
	})
}

// upgradeScheduler moves the callers to the other gateway first, as a load balancer would.
func (u *upgrade) upgradeScheduler(name, other string) {
	u.callers.use(other)
	u.callers.check()
	u.end(name, syscall.SIGTERM)
	u.startScheduler(name)
	u.seeCandidates(2)
	u.seeZone(1)
	u.addFunctions(name)
	u.addFunctions(other)
	u.step(name + " is upgraded")
}
