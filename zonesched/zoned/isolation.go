package zoned

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/zonesched"
)

// confirmTimeout limits the wait for etcd of a leader that has lost at least half of its nodes.
const confirmTimeout = time.Second

// isolation is the shell's part in detecting a partitioned leader.
type isolation struct {
	confirming bool // a request to etcd is in progress; owned by the loop
	detected   bool // the core is isolated, and a request has failed; owned by the loop
	// unready: it is detected, and most nodes are lost. With exactly half of them, the zone may have no other leader.
	unready atomic.Bool
}

// confirmLeadership asks etcd who leads, if at least half of the nodes are silent.
func (s *scheduler) confirmLeadership(now time.Time) {
	is, epoch := &s.isolation, s.core.Epoch()
	if is.detected && !s.view.Isolated(now) {
		is.detected = false
		s.deps.Log.Info("this scheduler is no longer cut off")
	}
	is.unready.Store(is.detected && s.view.LostMostNodes(now))
	if is.confirming || !s.view.InMinority(now) {
		return
	}
	is.confirming = true
	s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(s.tasks.Ctx, confirmTimeout)
		defer cancel()
		latest, err := s.deps.Elector.Latest(ctx)
		s.Do(func() {
			is.confirming = false
			switch {
			case s.core.Epoch() != epoch:
			case err == nil && latest.Compare(epoch) <= 0:
				s.Step(&zonesched.Event{Kind: zonesched.EvConfirmed})
			case err != nil && s.view.Isolated(time.Now()) && !is.detected:
				is.detected = true
				s.deps.Log.Warn("this leader is cut off from etcd and at least half of its nodes: "+
					"holding retries and asynchronous calls", "err", err)
			}
		})
	})
}
