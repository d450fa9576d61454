package zoned

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/zonesched"
)

const (
	// drainInterval is how often a scheduler that shuts down checks whether its sessions are idle.
	drainInterval = 20 * time.Millisecond
	// pauseThreshold is the time without any work after which this scheduler must have been paused. An idle one still has
	// its ticks.
	pauseThreshold = 2 * zonesched.TickInterval
	// latestTimeout limits the wait for etcd after a pause.
	latestTimeout = 500 * time.Millisecond
)

// loop drains the mailbox, and adds the timers to it. It exits when the scheduler and the callers have drained after
// ctx is done, or on Kill.
func (d *Daemon) loop(ctx context.Context) {
	s := d.sched
	tick := time.NewTicker(zonesched.TickInterval)
	digest := time.NewTicker(d.cfg.DigestInterval)
	defer func() { tick.Stop(); digest.Stop(); d.timer.Stop() }()
	shutdown, killed := ctx.Done(), d.tasks.Ctx.Done()
	var drainTimeout <-chan time.Time
	for s.mailbox.Drain(); ; {
		select {
		case <-s.mailbox.Ready():
			s.mailbox.Drain()
		case <-d.timer.C:
			s.Run(func() { d.timerAt = time.Time{} })
		case <-tick.C: // it checks nodes by their heartbeats, so it must not overtake those in the mailbox
			s.Run(s.tick)
		case <-digest.C:
			s.Run(s.sendDigest)
		case <-shutdown:
			shutdown, drainTimeout = nil, time.After(d.cfg.DrainTimeout)
			s.Run(d.drain)
		case <-drainTimeout:
			s.Run(func() {
				d.deps.Log.Warn("scheduler stops with pending calls", "calls", d.Sessions.Callers.Core.Len())
				d.abandon()
			})
		case <-killed:
			killed = nil
			s.Run(d.abandon)
		case <-s.mailbox.Done():
			return
		}
	}
}

// handle owns the scheduler and the callers. Code runs "on the loop" while it is called from here, on any goroutine.
func (d *Daemon) handle(m *message) {
	s := d.sched
	if d.tasks.Ctx.Err() != nil {
		d.abandon()
		return
	}
	d.detectPause()
	began := time.Now()
	if m.do != nil {
		m.do()
	} else {
		s.Step(&m.ev)
	}
	d.runTimers()
	s.busy.total.Add(int64(time.Since(began)))
	s.busy.steps.Add(1)
	if d.life.Closing() && s.view.Idle() && d.Sessions.Idle() && d.queries.nestedActive.Load() == 0 &&
		s.mailbox.Len() == 0 {
		s.outbox.flush(time.Now(), true)
		d.endTerm()
		s.mailbox.Close()
	}
}

// runTimers fires the timers that have expired, and makes sure that loop wakes up for the next one.
func (d *Daemon) runTimers() {
	s, waiting, now := d.sched, d.Sessions.Callers, time.Now()
	until := func() time.Duration { return min(s.timers.Until(now), waiting.UntilTimer(now), s.outbox.until(now)) }
	next := until()
	if next == 0 {
		waiting.FireTimers(now)
		s.fireTimers(now)
		s.outbox.flush(now, false)
		next = until()
	}
	if d.life.Closing() {
		next = min(next, drainInterval)
	}
	// A timer that fires early costs less than a reset for each message. A later one waits for the next tick.
	if at := now.Add(next); next <= zonesched.TickInterval && (d.timerAt.IsZero() || at.Before(d.timerAt)) {
		d.timerAt = at
		d.timer.Reset(next)
	}
}

// drain starts a graceful shutdown: no new calls are accepted, and accepted ones continue.
func (d *Daemon) drain() {
	d.life.leave()
	d.tasks.Go(func() { d.HandOver(d.tasks.Ctx) })
	if d.term != nil {
		d.term.stopFetching()
		d.term.stopTicks()
	}
	d.life.draining.Store(true)
}

// detectPause checks that this scheduler was not paused, like a frozen virtual machine. If it was, another one may
// lead.
// Then it must not work on what waits in its mailbox: the next leader has those calls, too.
func (d *Daemon) detectPause() {
	now := time.Now().Round(0) // the wall clock, since the monotonic one may stop with the machine
	paused := now.Sub(d.lastStep).Round(time.Millisecond)
	d.lastStep = now
	if paused < pauseThreshold || !d.sched.leads() {
		return
	}
	latest, err := d.election.latest()
	if err != nil {
		d.deps.Log.Warn("this leader was paused, and cannot ask etcd whether another one leads", "paused", paused, "err",
			err)
	}
	if latest.Compare(d.sched.core.Epoch()) > 0 {
		d.deps.Log.Warn("this leader was paused, and another one leads", "paused", paused)
		d.stepDown()
	}
	// the core must know of the pause before it reads old heartbeats
	d.sched.Step(&zonesched.Event{Kind: zonesched.EvTick})
	d.lastStep = time.Now().Round(0)
}
