package globald

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// rejectScheduler logs and returns the error for a scheduler that is too old.
func (s *catalogService) rejectScheduler(who string) error {
	err := wire.TooOldError(who)
	s.rejections.Do(func() { s.self.log.Error("scheduler rejected", "err", err) })
	return err
}

// rejectedScheduler gets no revocations, but keeps serving. So health checks name it for rejectedFor.
type rejectedScheduler struct {
	who string
	at  time.Time
}

const rejectedFor = time.Minute

func (s *catalogService) tooOldRemarks() []wire.Remark {
	if r := s.tooOld.Load(); r != nil && time.Since(r.at) < rejectedFor {
		return []wire.Remark{wire.TooOldRemark(r.who)}
	}
	return nil
}

// revokedMachine is the context key of a machine that is being revoked. checkReaders does not ask it: a stolen server
// never replies.
type revokedMachine struct{}

// Limits of checkReaders. A request can be lost while a replica starts, so it is retried.
const (
	readersTimeout       = 3 * time.Second
	readersRetryInterval = 500 * time.Millisecond
)

// checkReaders returns an error that names the replicas which do not say that they read a version of the log. A replica
// that is down is assumed to run a supported release.
func (p *peers) checkReaders(ctx context.Context, version int, replicas []string) error {
	ctx, cancel := context.WithTimeout(ctx, readersTimeout)
	defer cancel()
	got := make(chan wire.Announce, 1)
	p.self.post(func() {
		if a, err := p.announcer.next(); err == nil {
			got <- a
		}
	})
	var a wire.Announce
	select {
	case a = <-got:
	case <-ctx.Done():
		return fmt.Errorf("%w: the coordinator is busy", api.ErrUnavailable)
	case <-p.self.ctx.Done():
		return fmt.Errorf("%w: the coordinator has stopped", api.ErrUnavailable)
	}
	tooOld, old, silent := make([]string, len(replicas)), make([]string, len(replicas)), make([]string, len(replicas))
	var asking sync.WaitGroup
	for i, name := range replicas {
		if name == p.self.id || name == ctx.Value(revokedMachine{}) {
			continue
		}
		asking.Go(func() {
			var c *wire.HealthCheck
			for c == nil && ctx.Err() == nil {
				once, cancel := context.WithTimeout(ctx, readersRetryInterval)
				c = p.ask(once, name, a)
				cancel()
			}
			switch {
			case c == nil && version > wire.OldestLogVersion:
				silent[i] = name
			case c == nil:
			case c.LogVersion < wire.OldestLogVersion:
				tooOld[i] = name
			case c.LogVersion < version:
				old[i] = name
			}
		})
	}
	asking.Wait()
	none := func(s string) bool { return s == "" }
	if tooOld = slices.DeleteFunc(tooOld, none); len(tooOld) > 0 {
		return wire.TooOldError("coordinator " + tooOld[0])
	}
	old, silent = slices.DeleteFunc(old, none), slices.DeleteFunc(silent, none)
	if len(old)+len(silent) == 0 {
		return nil
	}
	why := fmt.Sprintf("this needs version %d of the coordinators' log, which not all of them are known to read. ",
		version)
	if len(old) > 0 {
		why += "Upgrade: " + strings.Join(old, ", ") + ". "
	}
	if len(silent) > 0 {
		why += "These do not reply, so start them, or upgrade them: " + strings.Join(silent, ", ") + ". "
	}
	return fmt.Errorf("%w: %sThen try again", api.ErrInvalid, why)
}
