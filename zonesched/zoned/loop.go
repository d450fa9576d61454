package zoned

import (
	"context"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// loop owns the core and everything that is marked so in Daemon.
func (d *Daemon) loop(ctx context.Context) {
	tick := time.NewTicker(zonesched.TickEvery)
	flush := time.NewTicker(flushEvery)
	digest := time.NewTicker(d.cfg.DigestEvery)
	timer := time.NewTimer(time.Hour)
	defer func() { tick.Stop(); flush.Stop(); digest.Stop(); timer.Stop() }()
	done := ctx.Done()
	var give <-chan time.Time
	// due: it is time for a tick. The tick judges nodes by their reports, so it comes after the messages that already wait
	// in the mailbox. ahead is how many of them are left.
	due, ahead := false, 0
	for {
		now := time.Now()
		timer.Reset(min(d.wakes.wait(now), d.deadlines.wait(now)))
		select {
		case m := <-d.mail:
			d.awake()
			if m.do != nil {
				m.do()
			} else {
				d.step(&m.ev)
			}
			ahead--
		case <-timer.C:
			d.awake()
			d.fire()
		case <-tick.C:
			d.awake()
			if !due {
				due, ahead = true, len(d.mail)
			}
		case <-flush.C:
			d.awake()
			d.flush(false)
		case <-digest.C:
			d.sendDigest()
			d.reportRefusals()
		case <-done:
			done = nil
			d.beginToLeave()
			d.task(func() { d.HandOver(d.ctx) })
			if d.takeNoMore != nil {
				d.takeNoMore()
			}
			d.draining.Store(true)
			t := time.NewTimer(d.cfg.DrainTimeout)
			defer t.Stop()
			give = t.C
		case <-give:
			d.deps.Log.Warn("scheduler stops with unanswered calls", "zone", d.cfg.Zone, "calls", d.callers.Len())
			d.abandon()
			return
		case <-d.ctx.Done():
			d.abandon()
			return
		}
		if due && ahead <= 0 {
			due = false
			d.tick()
		}
		if d.draining.Load() && d.core.Quiet() && d.callers.Len() == 0 && d.invoking.Load() == 0 && len(d.mail) == 0 &&
			!d.standsBy() {
			d.flush(true)
			d.unlead()
			return
		}
	}
}

// abandon answers everybody when the loop ends. Gateways resume their calls at the next leader.
func (d *Daemon) abandon() {
	d.tend(&callers.Event{Kind: callers.EvStop})
	d.unlead()
}

func (d *Daemon) tick() {
	d.step(&zonesched.Event{Kind: zonesched.EvTick})
	if d.leads() {
		d.figures.Store(&Figures{Counters: d.core.Counters(), Load: d.core.Load(), Used: d.core.Used(),
			Waiting: d.core.WaitingBreaker(), Forest: d.core.ForestBreaker()})
	}
}

const (
	// pausedFor is the time without any work after which this scheduler must have been paused: it flushes every 20 ms.
	pausedFor = 500 * time.Millisecond
	// latestWithin limits the wait for the registry after a pause.
	latestWithin = 500 * time.Millisecond
)

// awake checks that this scheduler was not paused, like a frozen virtual machine. If it was, another one may lead. Then
// it must not work on what waits in its mailbox: the next leader has those calls, too.
func (d *Daemon) awake() {
	now := time.Now().Round(0) // by the wall clock, since others may stop with the machine
	paused := now.Sub(d.workedAt)
	d.workedAt = now
	if paused < pausedFor || !d.leads() {
		return
	}
	ctx, cancel := context.WithTimeout(d.ctx, latestWithin)
	defer cancel()
	latest, err := d.deps.Elector.Latest(ctx)
	if err != nil {
		d.deps.Log.Warn("this leader was paused, and cannot ask etcd whether another one leads", "zone", d.cfg.Zone,
			"paused", paused.Round(time.Millisecond), "err", err)
	}
	if h := d.hello.Load(); h != nil && h.Epoch.Compare(latest) > 0 { // of another leader, while etcd is away
		latest = h.Epoch
	}
	if latest.Compare(d.core.Epoch()) > 0 {
		d.deps.Log.Warn("this leader was paused, and another one leads", "zone", d.cfg.Zone,
			"paused", paused.Round(time.Millisecond))
		d.stepDown()
	}
	d.step(&zonesched.Event{Kind: zonesched.EvTick}) // the core must know of the pause before it reads old reports
	d.workedAt = time.Now().Round(0)
}

func (d *Daemon) leads() bool { return !d.core.Epoch().IsZero() }

// step gives the core one event and carries out the actions that it returns.
func (d *Daemon) step(ev *zonesched.Event) {
	now := time.Now()
	d.acts = d.core.Step(now, ev, d.acts[:0])
	if d.deps.Tap != nil {
		d.deps.Tap(now, ev, d.acts)
	}
	for i := range d.acts {
		d.carryOut(now, &d.acts[i])
	}
	clear(d.acts)
}

// post gives the core an event, by way of the loop. If the mailbox is full, it waits:
// the loop empties it in microseconds. It gives up only when the daemon stops.
func (d *Daemon) post(ev zonesched.Event) { d.put(mail{ev: ev}) }

// call runs f on the loop, without waiting for it. It returns false if the daemon has stopped.
func (d *Daemon) call(f func()) bool { return d.put(mail{do: f}) }

func (d *Daemon) put(m mail) bool {
	select {
	case d.mail <- m:
		return true
	case <-d.ctx.Done():
		return false
	}
}

// view runs f on the loop and waits for it.
func (d *Daemon) view(ctx context.Context, f func()) error {
	ran := make(chan struct{})
	if !d.call(func() { f(); close(ran) }) {
		return fmt.Errorf("%w: the scheduler has stopped", api.ErrUnavailable)
	}
	select {
	case <-ran:
		return nil
	case <-d.ctx.Done():
		return fmt.Errorf("%w: the scheduler has stopped", api.ErrUnavailable)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", api.ErrDeadline, ctx.Err())
	}
}
