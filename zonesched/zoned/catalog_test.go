package zoned

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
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
)

// The coordinators are away, and a standby that never had a catalog comes to lead.
func TestCatalogueOfTheZonesLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		if _, err := lead.Admin.SetPolicy(b.ctx, "z", "fixed-delay", 123*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		large := b.fn // too many for one message, and too large
		large.Env = map[string]string{"E": strings.Repeat("x", 3000)}
		for i := range wire.MaxChanges + 10 {
			large.Name = fmt.Sprint("f", i)
			b.deploy(large)
		}
		all := wire.MaxChanges + 11
		polltest.Until(t, "the leader knows all, and the setting", func() bool {
			return len(lead.Catalog.Functions("")) == all && len(lead.committedSettings(b)) == 1
		})
		b.quiet()
		follow := b.start("b", nil)
		polltest.Until(t, "the standby serves", func() bool { return follow.Ready() == nil })
		if n := len(follow.Catalog.Functions("")); n != all {
			t.Errorf("%d functions, want %d", n, all)
		}
		lead.Kill()
		polltest.Until(t, "the standby leads", follow.leads)
		b.worker("n1", 1, follow)
		b.mustRun(follow, "i1")
		if z := b.view(follow); z.Policy != "fixed-delay" || z.WaitMs != 123 {
			t.Errorf("it goes by %s of %v ms", z.Policy, z.WaitMs)
		}
	})
}

// Where nobody leads, a standby gives its catalog.
func TestCatalogueOfAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		b.scheduler("a", func(_ *Config, d *Deps) { d.Elector = silent{} })
		b.quiet()
		b.worker("n1", 1, b.scheduler("b", nil))
	})
}

// A scheduler without a catalog cannot tell which functions there are: it refuses calls for now and does not
// stand for election. The empty catalog of a new cluster is an answer, which holds after a restart, too.
func TestNoCatalogue(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	b.quiet()
	var stands, empty atomic.Bool
	var asked atomic.Int32
	sub, err := b.bus.Subscribe(wire.SubjectCatalog, "", func(m *messaging.Msg) {
		asked.Add(1)
		ch := &wire.CatalogChanges{Code: api.CodeUnavailable}
		if empty.Load() {
			ch.Code = api.CodeOK
		}
		b.send(b.bus, m.Reply, ch)
	})
	b.must(err)
	dir, q := t.TempDir(), b.queue(nil)
	at := func(c *Config, d *Deps) { c.Dir, d.Async, d.Elector = dir, q, &standing{d.Elector, &stands} }
	s := b.start("a", at)
	polltest.Until(t, "it has asked a few times", func() bool { return asked.Load() >= 3 })
	err = s.Ready()
	if api.CodeOf(err) != api.CodeUnavailable || !strings.Contains(err.Error(), "no catalog") || stands.Load() {
		t.Errorf("ready: %v, stands for election: %t", err, stands.Load())
	}
	if a := s.Sessions.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeUnavailable || !a.Rejected {
		t.Errorf("a call: %+v", a)
	}
	if err := s.Sessions.InvokeAsync(b.ctx, invocation("i1")); api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("an asynchronous call: %v", err)
	}
	empty.Store(true)
	polltest.Until(t, "it leads and serves", func() bool { return s.Ready() == nil && s.leads() })
	if a := s.Sessions.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeNotFound {
		t.Errorf("a call, once it is known that there are no functions: %+v", a)
	}
	s.stop()
	s.wait()
	b.must(sub.Stop())
	s = b.start("a2", at)
	polltest.Until(t, "it serves again", func() bool { return s.Ready() == nil })
}

// The copy on disk lacks the latest functions, because the scheduler was killed before it saved them. After its restart
// they are not "not found": the scheduler asks the coordinator before it takes calls.
func TestOldCopyOfTheCatalogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		b.quiet()
		asked, answer := make(chan struct{}, 100), make(chan struct{})
		sub, err := b.bus.Subscribe(wire.SubjectCatalog, "", func(m *messaging.Msg) {
			asked <- struct{}{}
			<-answer
			b.send(b.bus, m.Reply, &wire.CatalogChanges{Rev: 1, Latest: 1, Functions: []api.Function{b.fn}})
		})
		b.must(err)
		dir := t.TempDir()
		b.must(os.WriteFile(filepath.Join(dir, "catalog.json"), []byte(`{"version": 1, "functions": []}`), 0o600))
		s := b.start("a", func(c *Config, _ *Deps) { c.Dir = dir })
		<-asked
		if a := s.Sessions.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeUnavailable || !a.Rejected {
			t.Errorf("a call before the coordinator has answered: %+v", a)
		}
		close(answer)
		polltest.Until(t, "it serves", func() bool { return s.Ready() == nil })
		if _, ok := s.Catalog.Function(b.fn.ID()); !ok {
			t.Error("it serves without the function")
		}
		b.must(sub.Stop())
	})
}

// The coordinators are down, and a standby starts with a copy that was saved before the last deployments. It completes
// the copy from the leader, and keeps what is newer in its own.
func TestOldCopyIsCompletedByTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		g, h := b.fn, b.fn
		g.Name, h.Name, h.Version = "g", "h", 2
		b.deploy(g)
		b.deploy(h)
		b.scheduler("a", nil)
		b.quiet()
		g.Version, h.Version = 2, 1
		saved, err := json.Marshal(map[string]any{"version": 1, "functions": []api.Function{g, h}})
		b.must(err)
		standby := b.start("b", func(c *Config, _ *Deps) {
			b.must(os.WriteFile(filepath.Join(c.Dir, "catalog.json"), saved, 0o600))
		})
		polltest.Until(t, "the standby serves", func() bool { return standby.Ready() == nil })
		for id, want := range map[string]uint64{"t/f": 1, "t/g": 2, "t/h": 2} {
			if f, _ := standby.Catalog.Function(id); f.Version != want {
				t.Errorf("%s has version %d, want %d", id, f.Version, want)
			}
		}
	})
}

// The coordinators fall silent in the middle of the first answer. What they had told by then is not taken for deleted
// when they are back.
func TestCatalogueInTwoHalves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		b.quiet()
		g := b.fn
		g.Name = "g"
		var back atomic.Bool
		serve := func(subject string, h messaging.Handler) {
			sub, err := b.bus.Subscribe(subject, "", h)
			b.must(err)
			t.Cleanup(func() { b.must(sub.Stop()) })
		}
		serve(wire.SubjectCatalog, func(m *messaging.Msg) {
			p, ch := &wire.CatalogPull{}, &wire.CatalogChanges{Latest: 2}
			b.must(wire.Decode(m.Data, p))
			switch {
			case p.Since == 0:
				ch.Rev, ch.More, ch.Functions = 1, true, []api.Function{b.fn}
			case !back.Load():
				ch.Code = api.CodeUnavailable
			case p.Since == 1:
				ch.Rev, ch.Functions = 2, []api.Function{g}
			default:
				ch.Rev = p.Since
			}
			b.send(b.bus, m.Reply, ch)
		})
		s := b.start("a", nil)
		polltest.Until(t, "half of it is here", func() bool { return len(s.Catalog.Functions("")) == 1 })
		if s.Ready() == nil {
			t.Error("ready with half a catalog")
		}
		serve(wire.SubjectLeader("z", "catalog"), func(m *messaging.Msg) {
			b.send(b.bus, m.Reply, &wire.CatalogChanges{Functions: []api.Function{b.fn, g}})
		})
		polltest.Until(t, "it serves by another scheduler's", func() bool { return s.Ready() == nil })
		back.Store(true)
		polltest.Until(t, "the coordinators have told all", func() bool { return s.Catalog.Covers(time.Time{}) })
		if n := len(s.Catalog.Functions("")); n != 2 {
			t.Errorf("%d functions, want 2", n)
		}
	})
}

// standing says whether the scheduler stands for election.
type standing struct {
	membership.Elector
	stands *atomic.Bool
}

func (e *standing) Run(ctx context.Context, changed func(membership.Leadership)) error {
	e.stands.Store(true)
	return e.Elector.Run(ctx, changed)
}

// The catalog may be behind a slow link. So a scheduler fetches it only if an announcement names another revision.
func TestUnchangedCatalogueIsNotFetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var asked atomic.Int64
		sub, err := b.bus.Subscribe(wire.SubjectCatalog, "", func(*messaging.Msg) { asked.Add(1) })
		b.must(err)
		defer func() { b.must(sub.Stop()) }()
		s := b.scheduler("a", func(c *Config, _ *Deps) { c.CatalogInterval = time.Hour })
		polltest.Until(t, "it has asked", func() bool { return asked.Load() > 0 })
		before := asked.Load()
		for i := range 20 {
			b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{
				CatalogRev: 1, Shares: []api.Share{{Class: "*", From: "a", To: "b", Permille: i + 1}},
			})
			polltest.Until(t, "the announcement is there", func() (there bool) {
				b.must(s.sched.Wait(b.ctx,
					func() { there = len(s.sched.shares.table) > 0 && s.sched.shares.table[0].Permille == i+1 }))
				return there
			})
		}
		g := b.fn
		g.Name = "g"
		b.deploy(g)
		b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{CatalogRev: 2})
		polltest.Until(t, "the change is there", func() bool { _, known := s.Catalog.Function("t/g"); return known })
		if n := asked.Load() - before; n != 1 {
			t.Errorf("the catalog was fetched %d times, want once", n)
		}
	})
}

func TestCatalogueSurvivesWithoutTheCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		dir := t.TempDir()
		at := func(c *Config, _ *Deps) { c.Dir = dir }
		first := b.scheduler("a", at)
		first.stop()
		first.wait()
		b.quiet()
		again := b.scheduler("a2", at) // waits until it knows the function
		b.worker("n1", 1, again)
		b.mustRun(again, "i1")
	})
}

// The coordinators lost what they had: what the zone runs is not to go with it when a scheduler starts.
func TestCatalogueThatWasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		dir := t.TempDir()
		at := func(c *Config, _ *Deps) { c.Dir = dir }
		first := b.scheduler("a", at)
		first.stop()
		first.wait()
		b.lose()
		b.deploy(api.FunctionOf("t", &api.ServedModel{ID: "found by another zone"}))
		again := b.scheduler("a2", at)
		polltest.Until(t, "the catalog taken", func() bool { return again.Catalog.Covers(time.Time{}) })
		b.worker("n1", 1, again)
		b.mustRun(again, "i1")
	})
}

// The coordinators were restored from a backup: a scheduler that runs says so, and one that starts has no function
// of the lost time.
func TestCatalogueOfABackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		dir := t.TempDir()
		log, says := logtest.New()
		at := func(c *Config, d *Deps) {
			c.Dir, c.CatalogInterval = dir, 10*time.Millisecond
			d.Log = log
		}
		first := b.scheduler("a", at)
		lost, later := b.fn, b.fn
		later.Version++
		b.deploy(later)
		lost.Name = "lost"
		b.deploy(lost)
		b.deploy(lost) // above where the backup begins
		knows := func(s *instance) bool { _, ok := s.Catalog.Function(lost.ID()); return ok }
		polltest.Until(t, "the function known", func() bool { return knows(first) })
		b.restore()
		polltest.Until(t, "a word of it", func() bool {
			select {
			case line := <-says:
				return strings.Contains(line, "restored from a backup")
			default:
				return false
			}
		})
		first.stop()
		first.wait()
		again := b.scheduler("a2", at)
		polltest.Until(t, "the function gone", func() (gone bool) { // from the core, which hears of it after the gateway
			b.must(again.sched.Wait(b.ctx, func() {
				_, known := again.sched.view.Function(lost.ID())
				gone = !known
			}))
			return gone && !knows(again)
		})
		if f, ok := again.Catalog.Function(b.fn.ID()); !ok || f.Version != b.fn.Version {
			t.Errorf("a function of the backup: %+v, %t", f, ok)
		}
		b.must(again.sched.Wait(b.ctx, func() {
			if f, ok := again.sched.view.Function(b.fn.ID()); !ok || f.Version != b.fn.Version {
				t.Errorf("the core goes by %+v, %t", f, ok)
			}
		}))
	})
}

func (s *instance) committedSettings(b *bed) map[string]string {
	all, err := read(b.ctx, s.sched, func() map[string]string { return s.sched.settings.committed })
	b.must(err)
	return all
}
