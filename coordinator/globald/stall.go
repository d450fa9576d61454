package globald

import "slices"

// stepAsideIfStalled gives up leadership if this replica's disk hangs, and the others can form a majority without it.
// They probe their disks first, since an election would only add to a stall of shared storage. If none replies, the
// hung disk may also have stopped this machine's NATS server, so they count as able.
func (d *Daemon) stepAsideIfStalled() {
	if !d.Leads() || !d.self.raft.Stalled() {
		return
	}
	request, err := d.announcer.next()
	if err != nil || !d.self.leads { // it hung right after its election, and must not announce an outdated catalog
		d.self.raft.StepAside()
		return
	}
	request.ProbeDisk = true
	d.self.tasks.Go(func() {
		replies := slices.DeleteFunc(d.peers.healthChecks(request), func(r Replica) bool {
			return r.Name == d.self.id || r.HealthCheck == nil
		})
		able := len(d.peers.names) - 1
		if len(replies) > 0 {
			able = len(slices.DeleteFunc(replies, func(r Replica) bool { return r.HealthCheck.DiskFailed }))
		}
		if able > len(d.peers.names)/2 {
			d.deps.Log.Error("the disk hangs: another coordinator takes over", "replica", d.self.id)
			d.self.raft.StepAside()
		}
	})
}
