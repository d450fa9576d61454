package zoned

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

// outliving is an elector whose session outlives its scheduler, as a lease outlives a process that was killed.
type outliving struct {
	membership.Elector
	b *bed
}

func (l outliving) Run(ctx context.Context, changed func(membership.Leadership)) error {
	session, end := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.b.must(l.Elector.Run(session, func(m membership.Leadership) {
			if ctx.Err() == nil {
				changed(m)
			}
		}))
	}()
	l.b.t.Cleanup(func() { end(); <-ended })
	<-ctx.Done()
	return nil
}

func (b *bed) outlived(_ *Config, d *Deps) { d.Elector = outliving{d.Elector, b} }

// The election still names leaders that were killed. The standbys replace them, one after another.
func TestKilledLeadersAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		first, second := b.scheduler("a", b.outlived), b.scheduler("b", b.outlived)
		third := b.scheduler("c", nil)
		b.worker("n1", 4, first, second, third)
		first.Kill()
		polltest.Until(t, "the oldest standby leads", second.leads)
		b.mustRun(third, "i1")
		second.Kill()
		polltest.Until(t, "the last one leads", third.leads)
		b.mustRun(third, "i2")
		if gone, silent := third.Replaced(); gone == 0 || silent != 0 {
			t.Errorf("replaced %d leaders that had ended, and %d silent ones", gone, silent)
		}
	})
}

// probes is a bus that counts the probes of a standby that were answered. Silence counts only after the first one.
type probes struct {
	messaging.Bus
	answered atomic.Int64
}

func (p *probes) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	b, err := p.Bus.Request(ctx, subject, data)
	var q wire.Query // a scheduler that starts asks for other things as well
	if err == nil && wire.Decode(data, &q) == nil && q.Kind == "known" {
		p.answered.Add(1)
	}
	return b, err
}

// hang makes a leader hang until the returned channel is closed, once the standby on this bus has heard of it.
func (b *bed) hang(lead *instance, standby *probes) (goOn chan struct{}) {
	polltest.Until(b.t, "the leader answers", func() bool { return standby.answered.Load() > 0 })
	goOn = make(chan struct{})
	lead.sched.Do(func() { <-goOn })
	return goOn
}

// A leader that hangs is replaced, and follows when it goes on.
func TestSilentLeaderIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, bus := newBed(t), &probes{}
		lead := b.scheduler("a", func(c *Config, _ *Deps) { c.LeaderTimeout = 300 * time.Millisecond })
		follow := b.scheduler("b", func(c *Config, d *Deps) {
			c.LeaderTimeout = 300 * time.Millisecond
			bus.Bus, d.Bus = d.Bus, bus
		})
		b.worker("n1", 4, lead, follow)
		goOn := b.hang(lead, bus)
		polltest.Until(t, "the standby leads", follow.leads)
		b.mustRun(follow, "i1")
		close(goOn)
		polltest.Until(t, "the first one follows", func() bool { name, _, _ := lead.Leader(); return name == "b" })
		b.mustRun(lead, "i2")
		if gone, silent := follow.Replaced(); gone != 0 || silent != 1 {
			t.Errorf("replaced %d leaders that had ended, and %d silent ones", gone, silent)
		}
	})
}

// A standby in doubt revokes no lease, so a leader whose loop hangs must resign, also with a full mailbox.
func TestLeaderWhoseLoopHangsResignsForAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var candidates atomic.Pointer[[]string]
		candidates.Store(&[]string{"a"})
		lead := b.scheduler("a", func(_ *Config, d *Deps) {
			d.Candidates = func(context.Context) ([]string, error) { return *candidates.Load(), nil }
		})
		patient := func(c *Config, _ *Deps) { c.LeaderTimeout = time.Hour }
		follow := b.scheduler("b", patient)
		goOn := make(chan struct{})
		lead.sched.Do(func() { <-goOn })
		for range 2 * mailboxSize {
			lead.sched.Run(func() {})
		}
		<-time.After(3 * lead.cfg.Sched.NodeTimeout)
		if follow.leads() {
			t.Fatal("it has resigned, although etcd names no standby")
		}
		candidates.Store(&[]string{"a", "b"})
		polltest.Until(t, "the standby leads", follow.leads)
		follow.Kill()
		<-time.After(3 * lead.cfg.Sched.NodeTimeout)
		if lead.leads() {
			t.Error("it leads again, although its loop still hangs")
		}
		close(goOn)
		polltest.Until(t, "it leads again", lead.leads)
	})
}

// asked is an elector that tells when it reads the election.
type asked struct {
	membership.Elector
	reads atomic.Int64
}

func (a *asked) Latest(ctx context.Context) (api.Epoch, error) {
	a.reads.Add(1)
	return a.Elector.Latest(ctx)
}

// While the leader is silent, a standby reads the election, even if it hears no node and so replaces nobody. The
// registry's server that would tell of a new leader may be on the same dead machine.
func TestStandbyOfASilentLeaderReadsTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, bus := newBed(t), &probes{}
		lead, elector := b.scheduler("a", nil), &asked{}
		b.scheduler("b", func(c *Config, d *Deps) {
			c.LeaderTimeout = 300 * time.Millisecond
			elector.Elector, d.Elector = d.Elector, elector
			bus.Bus, d.Bus = d.Bus, bus
		})
		goOn := b.hang(lead, bus)
		polltest.Until(t, "the standby reads the election", func() bool { return elector.reads.Load() > 0 })
		close(goOn)
	})
}

// routes is a bus whose server has no routes to the others at times. Its clients stay connected to it.
type routes struct {
	messaging.Bus
	away atomic.Bool
}

func (r *routes) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if r.away.Load() {
		return nil, messaging.ErrNoResponders
	}
	return r.Bus.Request(ctx, subject, data)
}

// After a pause, a standby reaches its leader only when the bus has its routes again. Until then it replaces nobody.
func TestStandbyThatWakesReplacesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		bus, wake := &routes{}, make(chan struct{})
		var asleep atomic.Bool
		follow := b.scheduler("b", func(_ *Config, d *Deps) {
			bus.Bus, d.Bus = d.Bus, bus
			d.Connected = func() bool { // the watcher asks this before each probe
				if asleep.Load() {
					<-wake
				}
				return true
			}
		})
		b.worker("n1", 4, lead, follow)
		asleep.Store(true)
		<-time.After(10 * time.Second)
		bus.away.Store(true)
		asleep.Store(false)
		close(wake)
		<-time.After(1500 * time.Millisecond)
		bus.away.Store(false)
		<-time.After(time.Second)
		if gone, silent := follow.Replaced(); gone+silent != 0 || !lead.leads() {
			t.Errorf("replaced %d leaders that had ended, and %d silent ones", gone, silent)
		}
		bus.away.Store(true) // now it is awake: a leader that nobody reaches has ended
		polltest.Until(t, "the leader is replaced", func() bool { gone, _ := follow.Replaced(); return gone == 1 })
	})
}

// A standby that hears neither the leader nor the nodes replaces nobody.
func TestIsolatedStandbyDoesNotAct(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cut atomic.Bool
		cfg := membus.DefaultConfig()
		cfg.Drop = func(subject string) bool {
			return cut.Load() && (subject == wire.SubjectHeartbeat("z") || subject == wire.SubjectLeader("z", "query"))
		}
		b := newBedOn(t, cfg)
		lead := b.scheduler("a", nil)
		log, lines := logtest.New()
		follow := b.scheduler("b", func(c *Config, d *Deps) { c.LeaderTimeout, d.Log = 300*time.Millisecond, log })
		b.worker("n1", 4, lead, follow)
		_, epoch, _ := lead.Leader()
		cut.Store(true)
		polltest.Until(t, "it says so", func() bool {
			select {
			case line := <-lines:
				return strings.Contains(line, "cut off")
			default:
				return false
			}
		})
		cut.Store(false)
		b.mustRun(follow, "i1")
		if _, now, mine := lead.Leader(); !mine || now != epoch {
			t.Errorf("led under %v, now under %v (%v)", epoch, now, mine)
		}
	})
}
