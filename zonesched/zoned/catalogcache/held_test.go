package catalogcache

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

// hub is a coordinator without a log, whose catalog a test can replace. Use it in a synctest bubble.
type hub struct {
	t    *testing.T
	bus  *membus.Hub
	conn *messaging.Conn

	mu      sync.Mutex
	catalog *catalog.Catalog // nil while it is down
}

func newHub(t *testing.T) *hub {
	bus, err := membus.NewHub(membus.DefaultConfig())
	must(t, err)
	h := &hub{t: t, bus: bus}
	h.restore(0)
	h.conn = h.connect(t.Context())
	_, err = h.conn.Subscribe(
		messaging.OnRequest(h.conn, wire.SubjectControl, func(c *wire.Control, to string) {
			cmd, _ := catalog.DecodeCommand(c.Command)
			r := h.apply(cmd)
			h.conn.Send(to, &wire.Reply{Code: r.Code, Message: r.Message, Revision: r.Rev})
		}),
		messaging.OnRequest(h.conn, wire.SubjectCatalog, func(p *wire.CatalogPull, to string) {
			h.conn.Send(to, h.changes(p.Since))
		}))
	must(t, err)
	return h
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (h *hub) connect(ctx context.Context) *messaging.Conn {
	bus := h.bus.Connect()
	h.t.Cleanup(func() { _ = bus.Close() })
	return messaging.NewConn(ctx, bus, slog.New(slog.DiscardHandler))
}

func (h *hub) apply(cmd catalog.Command) catalog.Result {
	h.mu.Lock()
	defer h.mu.Unlock()
	index, _ := h.catalog.Chain()
	return h.catalog.Apply(index+1, cmd)
}

func (h *hub) changes(since uint64) *wire.CatalogChanges {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.catalog == nil {
		return &wire.CatalogChanges{Code: api.CodeUnavailable}
	}
	entries, rev, more := h.catalog.Changes(since, 2)
	ch := &wire.CatalogChanges{Rev: rev, More: more, Latest: h.catalog.Revision(), AccessSum: h.catalog.AccessSum().Wire(),
		Functions: []api.Function{function("f")}}
	for _, e := range entries {
		if e.Resource != nil {
			ch.Resources = append(ch.Resources, *e.Resource)
		}
	}
	return ch
}

// restore replaces the catalog by one with these resources, at revisions after the given one.
func (h *hub) restore(after uint64, all ...api.Resource) {
	c := catalog.New()
	for i, r := range all {
		r.Rev = 0
		must(h.t, c.Apply(after+uint64(i)+1, catalog.Command{Kind: catalog.SetAccess, Resource: &r}).Err())
	}
	must(h.t, c.Apply(after+uint64(len(all))+1, catalog.Command{Kind: catalog.PutTenant, Tenant: "t"}).Err())
	h.mu.Lock()
	defer h.mu.Unlock()
	h.catalog = c
}

func (h *hub) down() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.catalog = nil
}

// start returns a loaded cache. Each write of its file takes a second, so the next one is a minute later.
func (h *hub) start(dir string) *Cache {
	group := tasks.NewGroup()
	h.t.Cleanup(group.Close)
	c := New(Config{Zone: "z", Dir: dir, Interval: time.Second}, Deps{
		Tasks: group, Conn: h.connect(group.Ctx), Log: slog.New(slog.DiscardHandler), Listener: noListener{},
		Leads: func() bool { return false }, Linked: func(context.Context) error { return nil },
	})
	write := c.file.write
	c.file.write = func(path string, b func(io.Writer) error) error {
		if !tasks.Sleep(group.Ctx, time.Second) { // so stopping it is a crash
			return context.Canceled
		}
		return write(path, b)
	}
	must(h.t, c.Load())
	c.Start()
	<-time.After(3 * time.Second)
	return c
}

func token(text string) api.Resource {
	hash := sha256.Sum256([]byte(text))
	return api.Resource{Kind: api.KindToken, Tenant: "t", Name: api.TokenID(hash[:]),
		Token: &api.Token{Label: "ci", Role: api.RoleDeploy, Hash: hash[:]}}
}

// granted returns a tenant, a token and an issuer that are in use.
func granted() []api.Resource {
	return []api.Resource{
		{Kind: api.KindAccount, Tenant: "t", Name: "t", Account: &api.Account{State: api.TenantActive}},
		token("a"),
		{Kind: api.KindIssuer, Name: "ci", Issuer: &api.Issuer{URL: "https://ci.example.com", Audience: "rubato"}},
	}
}

// setDenied suspends, revokes and removes all of granted, or undoes that as far as possible. Its clock is wrong.
func setDenied(t *testing.T, c *Cache, denied bool) (revision uint64) {
	t.Helper()
	for _, g := range granted() {
		r, err := c.Deployer().ChangeAccess(t.Context(), g.Kind, g.Tenant, g.Name, "", func(r *api.Resource) error {
			if r.Deleted() {
				*r = g
			}
			switch {
			case r.Account != nil && denied:
				r.Account.State = api.TenantSuspended
			case r.Account != nil:
				r.Account.State = api.TenantActive
			case r.Token != nil:
				r.Token.RevokedMs = 1
			case denied:
				r.Issuer.RemovedMs = 1
			default:
				r.Issuer.RemovedMs = 0
			}
			return nil
		})
		must(t, err)
		revision = max(revision, r.Rev)
	}
	synctest.Wait()
	return revision
}

// expect compares what is denied, and the number of held resources.
func expect(t *testing.T, c *Cache, denied string, held int) {
	t.Helper()
	var got []string
	if c.Account("t").Blocked() {
		got = append(got, "tenant")
	}
	if r := c.Token(sha256.Sum256([]byte("a"))); r != nil && r.Token.RevokedMs != 0 {
		got = append(got, "token")
	}
	if r, ok := c.Resource(api.KindIssuer, "", "ci"); ok && r.Issuer.RemovedMs != 0 {
		got = append(got, "issuer")
	}
	if s := c.Saved(); strings.Join(got, " ") != denied || s.HeldCount != held || s.Diverged {
		t.Fatalf("denied: %v, %+v; want %q and %d held", got, s, denied, held)
	}
}

const allDenied = "tenant token issuer"

func TestDenialsSurviveACrashWhileOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		h := newHub(t)
		h.restore(0, granted()...)
		c := h.start(dir)
		before, err := os.ReadFile(c.file.path)
		must(t, err)
		if revision := setDenied(t, c, true); c.Saved().Revision != revision {
			t.Errorf("saved %d of %d", c.Saved().Revision, revision)
		}
		c.deps.Tasks.Close()
		if after, _ := os.ReadFile(c.file.path); string(after) != string(before) {
			t.Error("the whole file was written again")
		}
		journal, err := os.ReadFile(c.file.journal.path)
		must(t, errors.Join(err, os.WriteFile(c.file.journal.path, append(journal, `{"kind":"tok`...), 0o600)))
		h.down()
		expect(t, h.start(dir), allDenied, 0)
	})
}

func TestNothingCountsAsSavedWithoutADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		h := newHub(t)
		c := h.start(dir)
		must(t, os.RemoveAll(dir))
		revision := setDenied(t, c, true)
		if <-time.After(5 * time.Second); c.Saved().Revision >= revision {
			t.Errorf("saved %d of %d", c.Saved().Revision, revision)
		}
		must(t, os.Mkdir(dir, 0o700))
		if <-time.After(2 * maxSaveDelay); c.Saved().Revision != revision {
			t.Errorf("later: saved %d of %d", c.Saved().Revision, revision)
		}
	})
}

func TestDenialsWinOverARestoredCatalog(t *testing.T) {
	for name, c := range map[string]struct {
		after  uint64
		backup []api.Resource
		held   int
	}{"lower revisions": {0, granted(), 3}, "higher revisions": {100, granted(), 3}, "older backup": {0, nil, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, otherDir := t.TempDir(), t.TempDir()
				h := newHub(t)
				h.restore(10, append(granted(), token("later"))...)
				s := h.start(dir)
				setDenied(t, s, true)
				s.deps.Tasks.Close()
				h.restore(c.after, c.backup...)
				for range 2 {
					s.deps.Tasks.Close()
					s = h.start(dir)
					expect(t, s, allDenied, c.held)
				}
				if s.Token(sha256.Sum256([]byte("later"))) != nil {
					t.Error("a token that the coordinator does not know is still valid")
				}
				setDenied(t, s, true)
				expect(t, s, allDenied, 0)
				s.deps.Tasks.Close()
				other := h.start(otherDir)
				expect(t, other, allDenied, 0)
				setDenied(t, other, false)
				expect(t, other, "token", 0)
			})
		})
	}
}

// A running scheduler does not pull a restored catalog from its start, so it must not confirm its revisions.
func TestMissedChangesAreNotSaved(t *testing.T) {
	for _, after := range []uint64{0, 9} { // below the scheduler's revision, and beyond it
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			h := newHub(t)
			h.restore(10, token("b"))
			c := h.start(dir)
			h.restore(after, granted()...)
			if <-time.After(5 * time.Second); !c.Saved().Diverged || c.Saved().Revision != 0 {
				t.Errorf("restored after revision %d: %+v", after, c.Saved())
			}
		})
	}
}

func TestDenialsWinBetweenPeers(t *testing.T) {
	for _, order := range [][2]int{{0, 1}, {1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			dirs := [2]string{t.TempDir(), t.TempDir()}
			h := newHub(t)
			h.restore(0, granted()...)
			c := h.start(dirs[0])
			setDenied(t, c, true)
			c.deps.Tasks.Close()
			h.restore(100, granted()...)
			h.start(dirs[1]).deps.Tasks.Close()
			h.down()
			h.start(dirs[order[0]])
			expect(t, h.start(dirs[order[1]]), allDenied, 0)
		})
	}
}

func TestInvalidAccessIsNotIndexed(t *testing.T) {
	c, _ := newCache(t, nil)
	short, disguised := token("a"), token("b")
	short.Token.Hash, disguised.Kind = []byte{1}, api.KindSecret
	deletion := api.Resource{Kind: api.KindAccount, Tenant: "t", Name: "t"}
	if left := c.withoutInvalid([]api.Resource{short, disguised, deletion, token("c")}); len(left) != 1 {
		t.Errorf("%d are left, want the valid one", len(left))
	}
}

// BenchmarkPeerLoad is what a scheduler does to send 20,000 tokens to a peer.
func BenchmarkPeerLoad(b *testing.B) {
	c, _ := newCache(b, nil)
	for i := range 20_000 {
		c.changeResources([]api.Resource{token(fmt.Sprint(i))})
	}
	for b.Loop() {
		var got []api.Resource
		pages := 0
		for after, more := "", true; more; pages++ {
			ch := c.resourcePage(after)
			got, after, more = slices.Concat(got, ch.Resources), ch.Resources[len(ch.Resources)-1].Key(), ch.More
		}
		if b.ReportMetric(float64(pages), "pages"); len(got) != 20_000 {
			b.Fatalf("%d tokens", len(got))
		}
	}
}
