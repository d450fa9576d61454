package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// trial is a hub and a site, with accounts and certificates as `rubato init` makes them.
type trial struct {
	dir string
	ids *identities
	ca  *authority
	hub int // port for the site's servers
}

func newTrial(t *testing.T) *trial {
	t.Helper()
	ids, accounts, err := newIdentities()
	must(t, err)
	ca, err := newAuthority("test", time.Now())
	must(t, err)
	port, err := freeport.Port()
	must(t, err)
	x := &trial{t.TempDir(), ids, ca, port}
	x.write(t, "nats.conf", accounts)
	x.write(t, "ca.pem", encode("CERTIFICATE", ca.cert.Raw))
	return x
}

func (x *trial) write(t *testing.T, name string, text []byte) string {
	t.Helper()
	file := filepath.Join(x.dir, name)
	must(t, os.WriteFile(file, text, 0o600))
	return file
}

func (x *trial) credentials(t *testing.T, name string, r *permissions) string {
	t.Helper()
	text, err := x.ids.user(name, r)
	must(t, err)
	return x.write(t, name+".creds", text)
}

// start starts the servers of the hub, or those of a site.
func (x *trial) start(t *testing.T, domain string, change func(*servers.Config)) *servers.Servers {
	t.Helper()
	cert, key, err := x.ca.issue(domain, []string{"127.0.0.1"}, false, time.Now(), time.Hour)
	must(t, err)
	cfg := servers.Loopback(filepath.Join(x.dir, domain))
	cfg.Domain, cfg.Accounts = domain, filepath.Join(x.dir, "nats.conf")
	cfg.TLS = ops.TLSFiles{
		CA: filepath.Join(x.dir, "ca.pem"), Cert: x.write(t, domain+".crt", cert), Key: x.write(t, domain+".key", key),
	}
	change(&cfg)
	s, err := servers.Start(t.Context(), cfg, slog.New(slog.NewTextHandler(t.Output(), nil)))
	must(t, err)
	t.Cleanup(s.Stop)
	return s
}

func (x *trial) connect(t *testing.T, s *servers.Servers, creds, inbox string) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect("", nats.InProcessServer(s.NATS), nats.UserCredentials(creds), nats.CustomInboxPrefix(inbox))
	must(t, err)
	t.Cleanup(nc.Close)
	return nc
}

// A site reaches at the hub what its zones need there, and the hub reads the site's objects and results. Neither sees
// what the other's zones say among themselves.
func TestRightsOfASite(t *testing.T) {
	t.Parallel()
	x := newTrial(t)
	hub := x.start(t, api.HubName, func(c *servers.Config) { c.Ports.Leaf = x.hub })
	creds := x.credentials(t, "site.shop", sitePermissions("shop", map[string]string{"edge": schedulerUser("edge")}))
	site := x.start(t, "shop", func(c *servers.Config) {
		c.Hub = servers.Hub{Addresses: []string{fmt.Sprint("127.0.0.1:", x.hub)}, Credentials: creds}
	})
	// Users without limits: only the rights of the link decide.
	all := x.credentials(t, "all", nil)
	atHub, atSite := x.connect(t, hub, all, "_INBOX.zone.core"), x.connect(t, site, all, "_INBOX.zone.edge")
	listen := func(nc *nats.Conn, subjects ...string) {
		for _, s := range subjects {
			_, err := nc.Subscribe(s, func(m *nats.Msg) { _ = m.Respond(nil) })
			must(t, err)
		}
		must(t, nc.Flush())
	}
	listen(atHub, "rb.g.*", "rb.z.core.>", "rb.x.core.*", "rb.q.core.>", "rb.s.core.>", "other.hub")
	listen(atSite, "rb.z.edge.>", "rb.x.edge.*", "rb.q.edge.>", "rb.s.edge.>", "other.site")
	// What the other side listens to arrives a moment after the link is there.
	for _, c := range []struct {
		from     *nats.Conn
		subjects []string
	}{
		{atSite, []string{"rb.g.control", "rb.g.status", "rb.x.core.forward", "rb.z.core.leader.query"}},
		{atHub, []string{
			"rb.x.edge.forward", "rb.z.edge.leader.query", "$JS.shop.API.STREAM.INFO." + bucketsOf("shop").objects,
		}},
	} {
		for _, s := range c.subjects {
			var err error
			polltest.Until(t, s+" has a responder", func() bool {
				_, err = c.from.Request(s, nil, 5*time.Second)
				return !errors.Is(err, nats.ErrNoResponders)
			})
			if err != nil {
				t.Errorf("%s: %v", s, err)
			}
		}
	}
	for _, c := range []struct {
		from     *nats.Conn
		subjects []string
	}{
		{atSite, []string{
			"rb.g.announce", "rb.z.core.leader.invoke", "rb.z.core.done", "rb.z.core.n.a.run", "rb.q.core.x", "other.hub",
			"rb.s.core.x", "$JS.hub.API.STREAM.MSG.GET.rb_spool_core",
			"$JS.hub.API.STREAM.NAMES", "$JS.hub.API.STREAM.DELETE." + bucketsOf("").objects,
		}},
		{atHub, []string{
			"rb.z.edge.leader.invoke", "rb.z.edge.n.a.run", "rb.q.edge.x", "other.site", "$JS.shop.API.INFO",
			"rb.s.edge.x", "$JS.shop.API.STREAM.MSG.GET.rb_spool_edge",
			"$JS.shop.API.STREAM.MSG.GET.rb_async_edge", "$JS.shop.API.STREAM.PURGE." + bucketsOf("shop").objects,
		}},
	} {
		for _, s := range c.subjects {
			if _, err := c.from.Request(s, nil, time.Second); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("%s crossed the link: %v", s, err)
			}
		}
	}
	asScheduler := func(s *servers.Servers, place, zone string) *nats.Conn {
		u := schedulerUser(zone)
		return x.connect(t, s, x.credentials(t, u, schedulerPermissions(place, zone, u)), "_INBOX."+u)
	}
	schedulerAtHub, schedulerAtSite := asScheduler(hub, "", "core"), asScheduler(site, "shop", "edge")
	bucket(t, bucketsOf("").objects, api.HubName, atHub, schedulerAtSite, true)
	bucket(t, bucketsOf("shop").objects, "shop", atSite, schedulerAtHub, false)

	if m, err := schedulerAtSite.Request("$SYS.REQ.ACCOUNT.PING.STATZ", nil, 5*time.Second); err != nil ||
		!bytes.Contains(m.Data, []byte(`"leafs"`)) {
		t.Errorf("a scheduler asks what crosses the link: %v, %v", m, err)
	}

	// The rights to read at all sites do not reach the hub's own streams.
	queue := "rb_async_other"
	js, err := jetstream.New(atHub)
	must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: queue})
	must(t, err)
	_, err = js.Publish(t.Context(), queue, nil)
	must(t, err)
	for _, nc := range []*nats.Conn{atHub, schedulerAtHub} {
		m, err := nc.Request("$JS.hub.API.STREAM.MSG.GET."+queue, []byte(`{"seq":1}`), 500*time.Millisecond)
		if may := nc == atHub; may != (err == nil) {
			t.Errorf("read the queue of another zone: %v, %v; want it allowed: %t", m, err, may)
		}
	}
}

// bucket lets somebody use a bucket of another place.
func bucket(t *testing.T, stream, domain string, owner, user *nats.Conn, writes bool) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	cfg := jsstore.DefaultConfig()
	cfg.Bucket = strings.TrimPrefix(stream, "OBJ_")
	js, err := jetstream.New(owner)
	must(t, err)
	own, err := jsstore.New(ctx, js, cfg)
	must(t, err)
	js, err = jetstream.NewWithDomain(user, domain)
	must(t, err)
	s, err := jsstore.New(ctx, js, cfg)
	must(t, err)
	if lacks := s.Lacks(); lacks != "" {
		t.Error(lacks)
	}
	text := bytes.Repeat([]byte("0123456789"), 100_000)
	_, err = own.Put(ctx, "a", bytes.NewReader(text))
	must(t, err)
	r, _, err := s.Get(ctx, "a")
	must(t, err)
	got, err := io.ReadAll(r)
	must(t, errors.Join(err, r.Close()))
	if !bytes.Equal(got, text) {
		t.Errorf("%s: %d bytes came back", stream, len(got))
	}
	if !writes {
		return
	}
	_, err = s.Create(ctx, "b", bytes.NewReader(text))
	must(t, err)
	must(t, s.Delete(ctx, "a"))
	var keys []string
	must(t, s.Each(ctx, "", func(in objectstore.Info) { keys = append(keys, in.Key) }))
	if len(keys) != 1 || keys[0] != "b" {
		t.Errorf("%s has %v", stream, keys)
	}
}
