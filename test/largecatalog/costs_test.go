//go:build largecatalog

package largecatalog

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

var errNotYet = errors.New("not yet")

func (c *cluster) catalogFile(scheduler string) (os.FileInfo, error) {
	return os.Stat(filepath.Join(c.data(scheduler), "catalog.json"))
}

// seeWrite waits until a scheduler has replaced catalog.json. old is nil for the first write.
func (c *cluster) seeWrite(scheduler string, old os.FileInfo) (file os.FileInfo) {
	c.see(scheduler+" writes catalog.json", func() (err error) {
		file, err = c.catalogFile(scheduler)
		if err == nil && old != nil && file.ModTime().Equal(old.ModTime()) {
			return errNotYet
		}
		return err
	})
	return file
}

// seePauseOver waits until both schedulers would write catalog.json at once, and returns the leader's file. After a
// write, a scheduler pauses for 100 times as long as it took, and at most for a minute.
func (r *run) seePauseOver() (file os.FileInfo) {
	took := 2 * r.writeTook
	if took == 0 { // a slow disk and 10 MB/s
		took = 100*time.Millisecond + time.Duration(r.seeWrite(r.leader, nil).Size())*100*time.Nanosecond
	}
	// A write that was waiting for the end of the pause must have had the time to complete.
	pause := min(100*took, time.Minute) + min(took, 15*time.Second)
	r.see("catalog.json stays unchanged for "+pause.String(), func() (err error) {
		for _, scheduler := range []string{r.standby, r.leader} {
			file, err = r.catalogFile(scheduler)
			if err != nil {
				return err
			}
			if time.Since(file.ModTime()) < pause {
				return errNotYet
			}
		}
		return nil
	})
	return file
}

// wholeWrite measures from the start of a deployment until the leader has replaced catalog.json.
func (r *run) wholeWrite() {
	old := r.seePauseOver()
	leader := r.running[r.leader]
	started, cpu := time.Now(), leader.cpu()
	r.deploy(r.standby, 0)
	file := r.seeWrite(r.leader, old)
	r.writeTook = time.Since(started)
	r.bytes("catalog.json", file.Size())
	r.elapsed("catalog.json: a deployment and its whole write", r.writeTook)
	r.cpu("catalog.json: a deployment and its whole write", leader.cpu()-cpu)
}

// idle measures the leader without calls and changes. The mean includes rare work, such as garbage collection.
func (r *run) idle() {
	before := r.seeWrite(r.leader, nil)
	leader, coordinator := r.running[r.leader], r.running[r.coordinatorsLeader()]
	started, leaderCPU, coordinatorCPU := time.Now(), leader.cpu(), coordinator.cpu()
	var seconds []time.Duration
	for tick := time.Tick(time.Second); time.Since(started) < *idleTime; {
		cpu := leader.cpu()
		<-tick
		seconds = append(seconds, leader.cpu()-cpu)
	}
	percent := time.Since(started).Seconds() / 100
	r.record("idle leader: mean", coreShare, (leader.cpu()-leaderCPU).Seconds()/percent)
	r.record("idle leader: median second", coreShare, 100*median(seconds).Seconds())
	r.record("idle coordinators' leader: mean", coreShare, (coordinator.cpu()-coordinatorCPU).Seconds()/percent)
	if !r.seeWrite(r.leader, nil).ModTime().Equal(before.ModTime()) {
		r.t.Log("the leader has written catalog.json in that time")
	}
}

// costs measures changes one by one. They go through the standby's gateway.
func (r *run) costs() {
	r.cost("one deployment", r.deploy)
	r.cost("one secret", r.setSecret)
}

// cost records medians, which leave out whole writes.
func (r *run) cost(name string, change func(gateway string, tenant int)) {
	const (
		samples = 51
		// aftermath is the time after a change's response that counts towards it, for the other daemons' work.
		aftermath = 50 * time.Millisecond
	)
	roles := []string{"leader", "standby", "coordinators' leader"}
	daemons := []*process{r.running[r.leader], r.running[r.standby], r.running[r.coordinatorsLeader()]}
	costs := make([][samples]time.Duration, len(daemons))
	var latencies []time.Duration
	for i := range samples {
		for d, daemon := range daemons {
			costs[d][i] = -daemon.cpu()
		}
		started := time.Now()
		change(r.standby, r.someTenant(i))
		latencies = append(latencies, time.Since(started))
		<-time.After(aftermath)
		for d, daemon := range daemons {
			costs[d][i] += daemon.cpu()
		}
	}
	r.elapsed(name+": response", median(latencies))
	for d, role := range roles {
		r.cpu(name+": "+role, median(costs[d][:]))
	}
}

// revokeDuringWrite revokes a token right after a deployment has started a whole write. In a small catalog, that write
// is complete before the command has started.
func (r *run) revokeDuringWrite() {
	old := r.seePauseOver()
	r.deploy(r.standby, 0)
	started := time.Now()
	r.revoke("revocation during a whole write")
	remaining := r.seeWrite(r.leader, old).ModTime().Sub(started)
	r.elapsed("revocation during a whole write: until that write is complete", max(remaining, 0))
}

// revoke revokes the next spare token with the real command.
func (r *run) revoke(name string) {
	token := r.spare[len(r.revoked)]
	r.seeTokenStatus(token, http.StatusOK)
	r.revoked = append(r.revoked, token)
	started := time.Now()
	done := make(chan outcome, 1)
	go func() { done <- r.rubato("token", "revoke", tokenID(token)) }()
	r.seeTokenStatus(token, http.StatusUnauthorized)
	r.elapsed(name+": until both gateways reject the token", time.Since(started))
	result := <-done
	r.elapsed(name+": until the command returns", result.took)
	must(r.t, result.err)
}
