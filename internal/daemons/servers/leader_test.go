package servers

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// splitHub is three hub servers that do not reach each other, and a site that reaches all of them.
type splitHub struct {
	servers   map[string]*Servers
	addresses map[string]string
	site      *Servers
	link      *hubLink
}

func newSplitHub(t *testing.T) *splitHub {
	t.Helper()
	ca := natstest.NewCA(t)
	files := ops.TLSFiles{CA: ca.File}
	files.Cert, files.Key = ca.Issue()
	run := func(name, domain string, leaf int, hub []string) *Servers {
		cfg := Loopback(t.TempDir())
		cfg.Name, cfg.Domain, cfg.TLS = name, domain, files
		cfg.Ports.Leaf = leaf
		cfg.Hub.Addresses = hub
		s, err := Start(t.Context(), cfg, silent)
		must(t, err)
		t.Cleanup(s.Stop)
		return s
	}
	h := &splitHub{servers: map[string]*Servers{}, addresses: map[string]string{}}
	var all []string
	for _, name := range []string{"a", "b", "c"} {
		port := freePort(t)
		h.servers[name] = run(name, api.HubName, port, nil)
		h.addresses[name] = address("127.0.0.1", port)
		all = append(all, h.addresses[name])
	}
	h.site = run("e", "shop", 0, all)
	var err error
	h.link, err = h.site.hubLink(silent)
	must(t, err)
	return h
}

// linked waits for the link, and returns its ID and its server.
func (h *splitHub) linked(t *testing.T) (id uint64, name string) {
	t.Helper()
	polltest.Until(t, "the site has a link", func() bool {
		info := h.link.info()
		id, name = info.ID, info.Name
		return name != ""
	})
	return id, name
}

// lead sends announcements at a server until the test ends.
func (h *splitHub) lead(t *testing.T, name string) {
	t.Helper()
	nc, err := nats.Connect("", nats.InProcessServer(h.servers[name].NATS), nats.MaxReconnects(-1))
	must(t, err)
	t.Cleanup(nc.Close)
	t.Cleanup(tasks.Background(t.Context(), func(ctx context.Context) {
		for range tasks.Poll(ctx, 100*time.Millisecond) {
			_ = nc.Publish(wire.SubjectAnnounce, nil) // the next one follows
		}
	}))
	polltest.Until(t, "the server says that it has a leader", func() bool {
		return h.link.hub.probeLeader(t.Context(), h.addresses[name], h.link.tls) == name
	})
}

func TestSiteLeavesAServerWithoutALeader(t *testing.T) {
	t.Parallel()
	h := newSplitHub(t)
	id, lone := h.linked(t)
	stays := func(when string) {
		t.Helper()
		if now, name := h.linked(t); now != id {
			t.Fatalf("%s, the link has moved to %s", when, name)
		}
	}
	h.link.leaveLeaderless(t.Context())
	stays("while no server has a leader")

	var led string // the last in the site's list, so that the link has to pass the third server
	for name, at := range h.addresses {
		if name != lone && (led == "" || at == h.site.cfg.Hub.Addresses[2]) {
			led = name
		}
	}
	h.lead(t, led)
	polltest.Until(t, "announcements reach the site", func() bool { return h.site.announced.within(leaderTTL) })
	id, _ = h.linked(t)
	if _, name := h.linked(t); name != led {
		t.Fatalf("the link is at %s, and only %s has a leader", name, led)
	}

	nearer := []nearest.Server{{Address: h.addresses[lone], RTT: -time.Second}, {Address: h.addresses[led]}}
	h.link.Move(t.Context(), nearer)
	stays("although the nearer server has no leader")

	h.lead(t, lone)
	polltest.Until(t, "the link returns to the nearer server once that has a leader", func() bool {
		h.link.Move(t.Context(), nearer)
		_, name := h.linked(t)
		return name == lone
	})
}

func TestLeaderOfAServerExpires(t *testing.T) {
	var a announcements
	if a.within(leaderTTL) {
		t.Error("a server has a leader before the first announcement")
	}
	a.last.Store(new(time.Now().Add(-leaderTTL)))
	if a.within(leaderTTL) {
		t.Error("an old announcement counts")
	}
}
