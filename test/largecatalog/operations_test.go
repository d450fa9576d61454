//go:build largecatalog

package largecatalog

import (
	"bytes"
	"os"
	"slices"
	"syscall"
	"time"
)

// failoverTime is how long calls continue after a new leader has taken over, and still count towards the failover.
const failoverTime = 5 * time.Second

// longestCall records the highest latency since the callers' last check.
func (r *run) longestCall(name string) {
	r.t.Helper()
	r.callers.continueFor(callInterval)
	r.elapsed("longest call: "+name, slices.Max(r.callers.check().all))
}

func (r *run) steady() {
	r.callers.continueFor(15 * time.Second)
	latencies := r.callers.check()
	r.elapsed("median call", median(latencies.all))
	r.elapsed("median first call of a function", median(latencies.first))
	r.elapsed("longest call: steady state", slices.Max(latencies.all))
}

// changes deploys and sets secrets through both gateways, and checks that calls get each change.
func (r *run) changes() {
	for i := range 20 {
		gateway := []string{r.leader, r.standby}[i%2]
		tenant := r.someTenant(i)
		r.deploy(gateway, tenant)
		r.seeChanges(tenant)
		r.setSecret(gateway, tenant)
		r.seeChanges(tenant)
	}
	r.longestCall("during deployments and secrets")
}

func (r *run) revokeUnderCalls() { r.revoke("revocation") }

// doctor accepts warnings, which depend on the host.
func (r *run) doctor() {
	result := r.rubato("doctor")
	r.elapsed("doctor", result.took)
	r.t.Logf("%s", result.stdout)
	hasOnlyWarnings := bytes.Contains(result.stdout, []byte("WARNING")) &&
		!bytes.Contains(result.stdout, []byte("PROBLEM"))
	if !hasOnlyWarnings {
		must(r.t, result.err)
	}
	r.longestCall("during doctor")
}

func (r *run) memory() {
	leader := r.coordinatorsLeader()
	follower := coordinatorNames[(slices.Index(coordinatorNames, leader)+1)%len(coordinatorNames)]
	for _, daemon := range []struct{ role, name string }{
		{"leader", r.leader}, {"standby", r.standby}, {"coordinators' leader", leader},
		{"other coordinator", follower}, {"node", nodeName}, {"NATS and etcd", serversName},
	} {
		r.bytes("RSS: "+daemon.role, r.running[daemon.name].rss())
	}
	r.bytes("peak RSS: leader", r.running[r.leader].peakRSS())
	r.bytes("peak RSS: coordinators' leader", r.running[leader].peakRSS())
}

// newGateway starts a third scheduler with an empty directory, and removes it again.
func (r *run) newGateway() {
	const name = "scheduler-3"
	leader := r.running[r.leader]
	cpu := leader.cpu()
	r.elapsed("new gateway: first copy", r.startScheduler(name))
	r.cpu("new gateway: the leader meanwhile", leader.cpu()-cpu)
	r.bytes("new gateway: peak RSS", r.running[name].peakRSS())
	err := r.call(r.url(name), function{r.tenants() - 1, 3})
	r.end(name, syscall.SIGTERM)
	must(r.t, err)
	must(r.t, os.RemoveAll(r.data(name)))
	r.longestCall("while a gateway starts")
}

// zoneFailover kills the zone's leader, and starts it again as the standby.
func (r *run) zoneFailover() {
	r.callers.use(r.standby)
	r.callers.check()
	r.killZoneLeader()
	r.longestCall("at the zone's failover")
	r.elapsed("restart: scheduler with its catalog.json", r.startScheduler(r.standby))
	r.seeZone(1)
	r.callers.use(r.standby)
	r.longestCall("while that scheduler restarts")
	r.deploy(r.standby, 1)
	r.seeChanges(1)
}

// killZoneLeader pauses nested calls, since those in progress fail when the leader crashes, in any catalog.
func (r *run) killZoneLeader() {
	r.callers.nested.Lock()
	defer r.callers.nested.Unlock()
	r.end(r.leader, syscall.SIGKILL)
	r.leader, r.standby = r.standby, r.leader
	err := r.call(r.url(r.leader), r.busyFunction(0))
	if err != nil {
		r.t.Error(err)
	}
	r.callers.continueFor(failoverTime)
}

// coordinatorFailover kills the coordinators' leader, and starts it again.
func (r *run) coordinatorFailover() {
	killed := r.coordinatorsLeader()
	started := time.Now()
	r.end(killed, syscall.SIGKILL)
	r.coordinatorsLeader()
	r.deploy(r.standby, 2)
	r.elapsed("coordinators' failover: until a deployment succeeds", time.Since(started))
	r.seeChanges(2)
	r.callers.continueFor(failoverTime)
	r.longestCall("at the coordinators' failover")
	started = time.Now()
	r.startCoordinator(killed)
	r.seeFollowing(killed)
	r.elapsed("restart: coordinator, until it follows", time.Since(started))
}
