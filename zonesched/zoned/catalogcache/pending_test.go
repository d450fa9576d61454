package catalogcache

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

// A site copies one MiB per second, so a large artifact takes longer than a quarter of an hour.
const (
	small = 1 << 20
	large = 1000 << 20
)

// site is a scheduler at an edge site, with a coordinator that sends the test's changes.
type site struct {
	*Cache
	bus        messaging.Bus
	t          *testing.T
	objects    *memstore.Store
	leads, cut atomic.Bool

	mu      sync.Mutex
	changes []wire.CatalogChanges
	sizes   map[string]int64 // of the hub's artifacts
	sent    int64
	log     strings.Builder
}

// newSite returns a site that has not been started. Call it in a synctest bubble.
func newSite(t *testing.T) *site {
	s := &site{t: t, objects: memstore.New(1 << 20), sizes: map[string]int64{}}
	s.leads.Store(true)
	hub, err := membus.NewHub(membus.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir() // before the cleanup, which writes the file
	group, bus, log := tasks.NewGroup(), hub.Connect(), slog.New(slog.NewTextHandler(s, nil))
	t.Cleanup(func() { group.Close(); _ = bus.Close() })
	s.bus = bus
	conn := messaging.NewConn(group.Ctx, bus, log)
	if _, err := conn.Subscribe(messaging.OnRequest(conn, wire.SubjectCatalog, func(p *wire.CatalogPull, to string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		ch := wire.CatalogChanges{Rev: p.Since}
		if n := uint64(len(s.changes)); p.Since < n {
			ch = s.changes[p.Since]
			ch.Rev, ch.More = p.Since+1, p.Since+1 < n
		}
		conn.Send(to, &ch)
	})); err != nil {
		t.Fatal(err)
	}
	s.Cache = New(Config{Zone: "z", Site: "shop", Dir: dir, Interval: time.Second}, Deps{
		Tasks: group, Conn: conn, Log: log, Listener: noListener{}, Leads: s.leads.Load, Objects: s.objects, Fetch: s.fetch,
	})
	return s
}

func (s *site) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(p)
}

func (s *site) fetch(ctx context.Context, key string, report func(int64, error)) error {
	s.mu.Lock()
	size, ok := s.sizes[key]
	s.mu.Unlock()
	if !ok {
		return api.ErrNotFound
	}
	for copied := int64(0); copied < size; {
		if !tasks.Sleep(ctx, time.Second) {
			return api.ErrCanceled
		}
		if s.cut.Load() {
			report(copied, api.ErrUnavailable)
			continue
		}
		copied += 1 << 20
		report(copied, nil)
		s.mu.Lock()
		s.sent += 1 << 20
		s.mu.Unlock()
	}
	_, err := s.objects.Put(ctx, key, strings.NewReader("code"))
	return err
}

// version returns a version whose artifact is at the hub. Equal sizes mean equal code.
func (s *site) version(name string, version uint64, bytes int64) api.Function {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := function(name)
	f.Version, f.Artifact, f.ArtifactBytes = version, fmt.Sprintf("%064x", bytes), bytes
	s.sizes[objectstore.ArtifactKey(f.Tenant, f.Artifact)] = bytes
	return f
}

// commit adds a change to the coordinator's catalog, and waits as long as a small function needs.
func (s *site) commit(ch wire.CatalogChanges) {
	s.mu.Lock()
	s.changes = append(s.changes, ch)
	s.mu.Unlock()
	s.wait(5 * time.Second)
}

func (s *site) deploy(functions ...api.Function) { s.commit(wire.CatalogChanges{Functions: functions}) }

func (s *site) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// expect compares the callable versions, and the number of pending functions.
func (s *site) expect(versions string, pending int) {
	s.t.Helper()
	var got []string
	for _, f := range s.Functions("") {
		got = append(got, fmt.Sprintf("%s:%d", f.Name, f.Version))
	}
	if strings.Join(got, " ") != versions || len(s.Pending()) != pending || s.PendingCount() != pending {
		s.t.Fatalf("the site has %v and waits for %+v, want %s and %d pending", got, s.Pending(), versions, pending)
	}
}

func (s *site) expectLog(text string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !strings.Contains(s.log.String(), text) {
		s.t.Errorf("no %q in the log:\n%s", text, &s.log)
	}
}

func (s *site) sentBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent
}

func TestLargeFunctionDelaysNoOtherChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.Start()
		s.deploy(s.version("big", 1, small), s.version("old", 1, small))
		s.deploy(s.version("big", 2, large))
		secret := api.Resource{Kind: api.KindSecret, Tenant: "t", Name: "S", Secret: &api.Secret{KeyID: "k"}}
		s.commit(wire.CatalogChanges{
			Functions: []api.Function{s.version("new", 1, 2*small)}, Deleted: []string{"t/old"},
			Resources: []api.Resource{secret},
		})
		s.expect("big:1 new:1", 1)
		if _, ok := s.Resource(api.KindSecret, "t", "S"); !ok {
			t.Error("the secret has not arrived")
		}
		if s.Covers(time.Time{}) {
			t.Error("queued calls of a pending function would fail as not found")
		}
		s.wait(logInterval)
		s.expectLog(`msg="function still pending" function=t/big version=2`)
		s.cut.Store(true)
		s.wait(logInterval)
		s.expectLog("WARN msg=\"cannot copy the code")
		if p := s.Pending()[0]; p.Bytes != large || p.CopiedBytes == 0 || p.Error == "" {
			t.Errorf("without a link: %+v", p)
		}
		s.cut.Store(false)
		s.wait(time.Hour)
		s.expect("big:2 new:1", 0)
		if !s.Covers(time.Time{}) {
			t.Error("the copy does not count as complete")
		}
		big, _ := s.Function("t/big")
		if saved, err := os.ReadFile(s.file.path); err != nil || !strings.Contains(string(saved), big.Artifact) {
			t.Errorf("the file lacks the new version: %s, %v", saved, err)
		}
	})
}

func TestPendingChangeIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.Start()
		s.deploy(s.version("a", 1, large), s.version("b", 1, large), s.version("c", 1, large))
		s.wait(time.Minute)
		s.deploy(s.version("a", 2, large))
		s.commit(wire.CatalogChanges{Deleted: []string{"t/b"}})
		s.deploy(s.version("c", 2, small))
		s.expect("c:2", 1)
		s.wait(time.Hour)
		if s.expect("a:2 c:2", 0); s.sentBytes() != large+small {
			t.Errorf("%d bytes were sent, want each artifact once", s.sentBytes())
		}
		s.deploy(s.version("d", 1, 2*large))
		s.commit(wire.CatalogChanges{Deleted: []string{"t/d"}})
		before := s.sentBytes()
		s.wait(time.Hour)
		if s.expect("a:2 c:2", 0); s.sentBytes() != before {
			t.Error("the copy of a deleted function continued")
		}
	})
}

func TestLimitsAndRollbacksOfAPendingFunctionApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.Start()
		v1, v2, v3 := s.version("f", 1, small), s.version("f", 2, 2*small), s.version("f", 3, large)
		publish := func(newest api.Function, live uint64, limit int, versions ...api.Function) {
			s.commit(wire.CatalogChanges{Functions: []api.Function{newest}, Published: map[string]api.Published{"t/f": {
				Versions: versions, Aliases: []api.Alias{{Name: "live", Version: live}},
				Controls: api.Controls{MaxRunning: &limit},
			}}})
		}
		expect := func(live uint64, limit, versions int) {
			t.Helper()
			p := s.Published("t/f")
			if got, _ := p.Choose("live", 0); got != live || !p.Has(live) || *p.Controls.MaxRunning != limit ||
				len(p.Versions) != versions {
				t.Errorf("%+v: want live at %d, the limit %d and %d versions", p, live, limit, versions)
			}
		}
		publish(v2, 2, 9, v1, v2)
		publish(v3, 3, 0, v1, v3)
		expect(2, 0, 2)
		publish(v3, 1, 5, v1, v3)
		expect(1, 5, 1)
		publish(v3, 3, 5, v3)
		expect(1, 5, 1)
		s.expect("f:2", 1)
		used, err := s.artifactsInUse(t.Context())
		if err != nil || len(used) != 3 {
			t.Errorf("artifacts in use: %v, %v; want those of all three versions", used, err)
		}
		s.wait(time.Hour)
		expect(3, 5, 1)
		s.expect("f:3", 0)
	})
}

// A new site is not ready before its small functions are, but does not wait for a large one.
func TestFirstStartOfASite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		lost := function("lost") // the hub does not have its artifact
		s.deploy(s.version("big", 1, large), s.version("f", 1, small), lost)
		s.Start()
		<-s.Loaded()
		s.expect("f:1 lost:1", 1)
		s.expectLog("not at the hub")
	})
}

func TestStandbyUsesTheLeadersCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.leads.Store(false)
		s.Start()
		<-s.Loaded()
		f := s.version("f", 1, small)
		s.deploy(f, s.version("g", 1, 2*small))
		s.expect("", 2)
		if _, err := s.objects.Put(t.Context(), objectstore.ArtifactKey("t", f.Artifact), strings.NewReader("")); err != nil {
			t.Fatal(err)
		}
		s.wait(time.Second)
		if s.expect("f:1", 1); s.sentBytes() != 0 {
			t.Error("the standby has used the link")
		}
		s.leads.Store(true)
		s.wait(time.Minute)
		s.expect("f:1 g:1", 0)
	})
}

func TestOnlyTheFirstCatalogHasFirstCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.deploy(s.version("old", 1, large))
		s.Start()
		s.wait(2 * firstCopiesTimeout)
		s.deploy(s.version("new", 1, 2*large))
		s.expect("", 2)
		if n := s.FirstCopies(); n != 1 || s.Ready() != nil {
			t.Errorf("%d first copies, want 1; ready: %v", n, s.Ready())
		}
	})
}

// withoutLink is the bus of a server that reaches only its own site.
type withoutLink struct{ messaging.Bus }

func (b withoutLink) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if subject == wire.SubjectCatalog {
		return nil, messaging.ErrNoResponders
	}
	return b.Bus.Request(ctx, subject, data)
}

func TestSchedulerWithoutALinkFollowsThroughAPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := newSite(t)
		s.Start()
		s.deploy(s.version("f", 1, small))
		cfg, deps := s.cfg, s.deps
		cfg.Dir, deps.Conn = dir, messaging.NewConn(deps.Tasks.Ctx, withoutLink{s.bus}, deps.Log)
		cutOff := New(cfg, deps)
		cutOff.Start()
		<-cutOff.Loaded()
		s.deploy(s.version("f", 2, small))
		if f, _ := cutOff.Function("t/f"); f.Version != 2 {
			t.Errorf("it has version %d, want 2", f.Version)
		}
	})
}

func TestPrefetchCopiesOnceAndOnlyWhileItIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.Start()
		prefetch := func(f api.Function, timeout time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return s.Prefetch(ctx, &f)
		}
		if err := prefetch(s.version("f", 1, small), time.Minute); err != nil {
			t.Fatal(err)
		}
		s.expect("", 0)

		deployed := s.version("f", 1, 100*small)
		if prefetch(deployed, 10*time.Second) == nil {
			t.Fatal("the code cannot be here yet")
		}
		s.deploy(deployed)
		s.wait(2 * time.Minute)
		s.expect("f:1", 0)
		if sent := s.sentBytes(); sent != 101*small {
			t.Errorf("the deployment did not continue the copy: %d bytes were sent", sent)
		}

		_ = prefetch(s.version("f", 2, large), time.Second)
		s.wait(prefetchLease)
		sent := s.sentBytes()
		s.wait(time.Minute)
		if s.sentBytes() != sent {
			t.Error("the copy of an abandoned version continues")
		}
	})
}
