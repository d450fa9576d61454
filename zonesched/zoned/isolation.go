package zoned

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/zonesched"
)

// confirmTimeout limits the wait for etcd of a leader that has lost most nodes. After it, the leader is not ready.
const confirmTimeout = time.Second

// isolation is the shell's part in detecting a partitioned leader.
type isolation struct {
	confirming bool // a request to etcd is in progress; owned by the loop
	// detected is set while the core is isolated, once a request has failed.
	detected atomic.Bool
}

// confirmLeadership asks etcd who leads, if most nodes are silent.
func (s *scheduler) confirmLeadership(now time.Time) {
	is, epoch := &s.isolation, s.core.Epoch()
	if !s.view.Isolated(now) && is.detected.Swap(false) {
		s.deps.Log.Info("this scheduler is no longer cut off")
	}
	if is.confirming || !s.view.InMinority(now) {
		return
	}
	is.confirming = true
	s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(s.tasks.Ctx, confirmTimeout)
		defer cancel()
		latest, err := s.deps.Elector.Latest(ctx)
		s.Do(func() {
			switch is.confirming = false; {
			case s.core.Epoch() != epoch:
			case err == nil && latest.Compare(epoch) <= 0:
				s.Step(&zonesched.Event{Kind: zonesched.EvConfirmed})
			case err != nil && s.view.Isolated(time.Now()) && !is.detected.Swap(true):
				s.deps.Log.Warn("this leader is cut off from etcd and most nodes: holding retries and asynchronous calls",
					"err", err)
			}
		})
	})
}
