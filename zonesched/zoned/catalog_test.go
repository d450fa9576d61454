package zoned

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/logtest"
	"github.com/rubato-faas/rubato/membership"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore"
	"github.com/rubato-faas/rubato/objectstore/memstore"
)

// The coordinators are away, and a standby that never had a catalogue comes to lead.
func TestCatalogueOfTheZonesLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", nil)
		if _, err := lead.Query(b.ctx, "policy", "fixed-delay,123ms"); err != nil {
			t.Fatal(err)
		}
		large := b.fn // too many for one message, and too large
		large.Env = map[string]string{"E": strings.Repeat("x", 3000)}
		for i := range wire.MaxChanges + 10 {
			large.Name = fmt.Sprint("f", i)
			b.deploy(large)
		}
		all := wire.MaxChanges + 11
		b.until("the leader knows all, and the setting", func() bool {
			return len(lead.Functions("")) == all && len(*lead.catalog.policy.Load()) == 1
		})
		b.quiet()
		follow := b.start("b", nil)
		b.until("the standby serves", func() bool { return follow.Ready() == nil })
		if n := len(follow.Functions("")); n != all {
			t.Errorf("%d functions, want %d", n, all)
		}
		lead.Kill()
		b.until("the standby leads", follow.leads)
		b.worker("n1", 1, follow)
		b.mustRun(follow, "i1")
		if z := b.view(follow); z.Policy != "fixed-delay" || z.WaitMs != 123 {
			t.Errorf("it goes by %s of %v ms", z.Policy, z.WaitMs)
		}
	})
}

// Where nobody leads, a standby gives its catalogue.
func TestCatalogueOfAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		b.scheduler("a", func(_ *Config, d *Deps) { d.Elector = silent{} })
		b.quiet()
		b.worker("n1", 1, b.scheduler("b", nil))
	})
}

// A scheduler without a catalogue cannot tell which functions there are: it refuses calls for now and does not
// stand for election. The empty catalogue of a new cluster is an answer, which holds after a restart, too.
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
	b.until("it has asked a few times", func() bool { return asked.Load() >= 3 })
	err = s.Ready()
	if api.CodeOf(err) != api.CodeUnavailable || !strings.Contains(err.Error(), "no catalogue") || stands.Load() {
		t.Errorf("ready: %v, stands for election: %t", err, stands.Load())
	}
	if a := s.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeUnavailable || !a.Refused {
		t.Errorf("a call: %+v", a)
	}
	if err := s.InvokeAsync(b.ctx, invocation("i1")); api.CodeOf(err) != api.CodeUnavailable {
		t.Errorf("an asynchronous call: %v", err)
	}
	empty.Store(true)
	b.until("it leads and serves", func() bool { return s.Ready() == nil && s.leads() })
	if a := s.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeNotFound {
		t.Errorf("a call, once it is known that there are no functions: %+v", a)
	}
	s.stop()
	s.wait()
	b.must(sub.Stop())
	s = b.start("a2", at)
	b.until("it serves again", func() bool { return s.Ready() == nil })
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
		if a := s.Invoke(b.ctx, invocation("i1")); a.Code != api.CodeUnavailable || !a.Refused {
			t.Errorf("a call before the coordinator has answered: %+v", a)
		}
		close(answer)
		b.until("it serves", func() bool { return s.Ready() == nil })
		if _, ok := s.Function(b.fn.ID()); !ok {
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
		saved, err := json.Marshal(catalogFile{Version: 1, Functions: []api.Function{g, h}})
		b.must(err)
		standby := b.start("b", func(c *Config, _ *Deps) {
			b.must(os.WriteFile(filepath.Join(c.Dir, "catalog.json"), saved, 0o600))
		})
		b.until("the standby serves", func() bool { return standby.Ready() == nil })
		for id, want := range map[string]uint64{"t/f": 1, "t/g": 2, "t/h": 2} {
			if f, _ := standby.Function(id); f.Version != want {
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
		b.until("half of it is here", func() bool { return len(s.Functions("")) == 1 })
		if s.Ready() == nil {
			t.Error("ready with half a catalogue")
		}
		serve(wire.SubjectLeader("z", lendKind), func(m *messaging.Msg) {
			b.send(b.bus, m.Reply, &wire.CatalogChanges{Functions: []api.Function{b.fn, g}})
		})
		b.until("it serves by another scheduler's", func() bool { return s.Ready() == nil })
		back.Store(true)
		b.until("the coordinators have told all", func() bool { return s.catalog.asOf.Load() != nil })
		if n := len(s.Functions("")); n != 2 {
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

// The file holds all functions: it is not written for each that changes, but for the last one when the scheduler ends.
func TestCatalogueIsNotWrittenForEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		cfg := DefaultConfig()
		cfg.Zone, cfg.Name, cfg.Dir = "z", "a", t.TempDir()
		elector, err := b.reg.Elector("z", "a")
		b.must(err)
		d, err := New(cfg, Deps{Bus: b.bus, Store: b.store, Elector: elector})
		if err != nil {
			t.Fatal(err)
		}
		writes, begun, let := 0, make(chan struct{}, 1), make(chan struct{})
		write := d.catalog.write
		d.catalog.write = func(path string, b []byte) error {
			if writes++; writes == 1 {
				begun <- struct{}{}
				<-let
			}
			return write(path, b)
		}
		d.task(d.catalog.saveRegularly)
		const many = 50
		for i := range many {
			f := b.fn
			f.Name = fmt.Sprint("f", i)
			d.catalog.change([]api.Function{f}, nil, nil)
			d.catalog.stale()
			if i == 0 {
				<-begun
			}
		}
		close(let)
		d.stop()
		d.tasks.Wait()
		f, err := d.catalog.read()
		if err != nil || len(f.Functions) != many || writes != 2 {
			t.Errorf("%d functions after %d writes, %v: want %d after 2", len(f.Functions), writes, err, many)
		}
	})
}

// BenchmarkDeployment is what a scheduler does for a function that is deployed anew, beside all that it has.
func BenchmarkDeployment(b *testing.B) {
	for _, n := range []int{200, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			d := &Daemon{mail: make(chan mail, 1), ctx: b.Context()}
			d.catalog = newCatalogCopy(d)
			fns := make([]api.Function, n)
			for i := range fns {
				fns[i] = api.Function{Tenant: "t", Name: fmt.Sprint("f", i)}
			}
			d.catalog.change(fns, nil, nil)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				<-d.mail
				d.catalog.change(fns[i%n:i%n+1], nil, nil)
				d.catalog.stale()
			}
		})
	}
}

// The catalogue may be behind a slow link. So a scheduler fetches it only if an announcement names another revision.
func TestUnchangedCatalogueIsNotFetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var asked atomic.Int64
		sub, err := b.bus.Subscribe(wire.SubjectCatalog, "", func(*messaging.Msg) { asked.Add(1) })
		b.must(err)
		defer func() { b.must(sub.Stop()) }()
		s := b.scheduler("a", func(c *Config, _ *Deps) { c.CatalogEvery = time.Hour })
		b.until("it has asked", func() bool { return asked.Load() > 0 })
		before := asked.Load()
		for i := range 20 {
			b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{
				CatalogRev: s.catalog.reached.Load(), Shares: []api.Share{{Class: "*", From: "a", To: "b", Permille: i + 1}},
			})
			b.until("the announcement is there", func() (there bool) {
				b.must(s.view(b.ctx, func() { there = len(s.shares.table) > 0 && s.shares.table[0].Permille == i+1 }))
				return there
			})
		}
		g := b.fn
		g.Name = "g"
		b.deploy(g)
		b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{CatalogRev: s.catalog.reached.Load() + 1})
		b.until("the change is there", func() bool { _, known := s.Function("t/g"); return known })
		if n := asked.Load() - before; n != 1 {
			t.Errorf("the catalogue was fetched %d times, want once", n)
		}
	})
}

// A site deletes copies of artifacts that no function needs, but only while it knows all functions.
func TestUnusedCopiesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		old, copies := b.fn, memstore.New(1<<20)
		old.Version, old.Artifact = 0, strings.Repeat("b", 64)
		b.publish(api.Published{Versions: []api.Function{old}})
		s := b.scheduler("a", func(_ *Config, d *Deps) { d.Objects = copies })
		key := func(digest string) string { return objectstore.ArtifactKey("t", digest) }
		unused := key(strings.Repeat("c", 64))
		used := []string{key(b.fn.Artifact), key(old.Artifact), objectstore.ObjectKey("t", "input")}
		for _, k := range append(used, unused) {
			_, err := copies.Put(b.ctx, k, strings.NewReader("x"))
			b.must(err)
		}
		has := func(k string) bool { _, err := copies.Stat(b.ctx, k); return err == nil }
		b.until("the catalogue is complete", s.catalog.fresh)
		s.catalog.copies.Keep = 0
		for _, want := range []int{3, 2} { // the first sweep only remembers what is unused
			if kept, _, err := s.catalog.copies.Sweep(b.ctx); err != nil || kept != want {
				t.Errorf("%d copies are kept, want %d: %v", kept, want, err)
			}
		}
		if has(unused) || !has(used[0]) || !has(used[1]) || !has(used[2]) {
			t.Error("want the unused copy to go, and nothing else")
		}
		b.quiet()
		b.until("the catalogue is old", func() bool { return !s.catalog.fresh() })
		if _, _, err := s.catalog.copies.Sweep(b.ctx); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("a sweep with an old catalogue: %v", err)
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
		again := b.scheduler("a2", at)
		b.until("the catalogue taken", func() bool { return again.catalog.asOf.Load() != nil })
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
			c.Dir, c.CatalogEvery = dir, 10*time.Millisecond
			d.Log = log
		}
		first := b.scheduler("a", at)
		lost, later := b.fn, b.fn
		later.Version++
		b.deploy(later)
		lost.Name = "lost"
		b.deploy(lost)
		b.deploy(lost) // above where the backup begins
		knows := func(s *scheduler) bool { _, ok := s.Function(lost.ID()); return ok }
		b.until("the function known", func() bool { return knows(first) })
		b.restore()
		b.until("a word of it", func() bool {
			select {
			case line := <-says:
				return strings.Contains(line, "restart all schedulers")
			default:
				return false
			}
		})
		first.stop()
		first.wait()
		again := b.scheduler("a2", at)
		b.until("the function gone", func() (gone bool) { // from the core, which hears of it after the gateway
			b.must(again.view(b.ctx, func() {
				_, known := again.core.Function(lost.ID())
				gone = !known
			}))
			return gone && !knows(again)
		})
		if f, ok := again.Function(b.fn.ID()); !ok || f.Version != b.fn.Version {
			t.Errorf("a function of the backup: %+v, %t", f, ok)
		}
		b.must(again.view(b.ctx, func() {
			if f, ok := again.core.Function(b.fn.ID()); !ok || f.Version != b.fn.Version {
				t.Errorf("the core goes by %+v, %t", f, ok)
			}
		}))
	})
}

// The copy on disk is only a copy: one of another version is left alone until the coordinator gives the zone another.
func TestCatalogueOfAnotherVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		dir := t.TempDir()
		first := b.scheduler("a", func(c *Config, _ *Deps) { c.Dir = dir })
		first.stop()
		first.wait()
		path := filepath.Join(dir, "catalog.json")
		written, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(written, []byte(`"version":1`)) {
			t.Fatalf("%s, %v: want version 1", written, err)
		}
		for with, known := range map[string]int{
			`"version":1`: 1, `"version":1,"more":true`: 1, `"version":2`: 1, `"version":0`: 0,
			fmt.Sprintf(`"version":%d`, catalogVersion+1): 0,
		} {
			if err := os.WriteFile(path, bytes.Replace(written, []byte(`"version":1`), []byte(with), 1), 0o600); err != nil {
				t.Fatal(err)
			}
			cfg, log := DefaultConfig(), new(bytes.Buffer)
			cfg.Dir = dir
			c := newCatalogCopy(&Daemon{cfg: cfg, deps: Deps{Log: slog.New(slog.NewTextHandler(log, nil))}})
			f, err := c.read()
			if err != nil || len(f.Functions) != known {
				t.Errorf("%s: %d functions, %v: want %d", with, len(f.Functions), err, known)
			}
			if told := strings.Contains(log.String(), "this program reads 1"); told != (known == 0) {
				t.Errorf("%s: log %q", with, log)
			}
		}
	})
}
