package allinone_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// fleet is a running hub of one machine, which accepts joined sites.
type fleet struct {
	*edgeSite
	cluster *setup.Cluster
	leaf    string // the hub's address for sites
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{edgeSite: &edgeSite{t: t, dir: t.TempDir(), values: ports(t), ran: map[wire.LogLine]bool{}}}
	f.values["slots"] = 1
	create(t, f.dir, []setup.Named{
		{Zone: "core", Name: "m", Address: "127.0.0.1"}, {Zone: "core", Name: "w", Address: "127.0.0.99", Role: "node"},
	})
	port, err := freeport.Port()
	must(t, err)
	text, err := os.ReadFile(f.file("m"))
	must(t, err)
	must(t, os.WriteFile(f.file("m"), fmt.Appendf(text, "ports: {sites: %d}\n", port), 0o600))
	f.leaf, f.there = fmt.Sprint("127.0.0.1:", port), f.gateway(setup.Client, "", "127.0.0.1")
	f.startHub()
	clustertest.AwaitReady(t, 1, f.there)
	f.cluster, err = setup.Open(f.dir, time.Now(), life)
	must(t, err)
	binary, err := sandboxtest.Build(t.TempDir(), sandboxtest.Guest, sandboxtest.Process)
	must(t, err)
	f.artifact, err = os.ReadFile(binary)
	must(t, err)
	polltest.NoError(t, "deploy", func() error { return deploy(t, f.there, f.artifact) })
	return f
}

func (f *fleet) gateway(file, as, host string) *client.Client {
	return connectWith(f.t, f.dir, file, as, fmt.Sprint("https://", host, ":", f.values["ports.gateway"]))
}

// assign adds a joined site with machines, or without any replaces its tenants.
func (f *fleet) assign(site string, tenants []string, machines ...setup.Named) {
	f.t.Helper()
	f.cluster.Register = func(s api.Site) error {
		s.Tenants = tenants
		_, err := f.there.SetSite(f.t.Context(), site, s)
		return err
	}
	must(f.t, f.cluster.Join(site, tenants[0]))
	must(f.t, f.cluster.Add(site, machines, setup.Pools{}))
	must(f.t, f.cluster.Pack(site))
}

// addTenant creates a tenant with a function, an input, a secret and a token, which all have its name in them.
func (f *fleet) addTenant(name string) *client.Client {
	t, ctx := f.t, f.t.Context()
	_, err := f.there.CreateTenant(ctx, name, client.LimitsPatch{})
	must(t, err)
	_, err = f.there.CreateToken(ctx, client.TokenSettings{Name: name, Tenant: name, Role: api.RoleCall})
	must(t, err)
	c := f.gateway(setup.Client, name, "127.0.0.1")
	_, err = c.SetSecret(ctx, "PW", name+"'s password")
	must(t, errors.Join(err, deploy(t, c, f.artifact), f.put(c, "input", name+"'s input")()))
	return c
}

// revoke returns when the hub enforces a lockout.
func (f *fleet) revoke(l *setup.Lockout, err error) {
	must(f.t, err)
	revision, err := f.there.Revoke(f.t.Context(), l.Revocation)
	must(f.t, err)
	polltest.NoError(f.t, "enforce the revocation", func() error {
		all, err := f.there.Machines(f.t.Context(), false)
		if err == nil && all[0].Credentials.Enforced < revision {
			err = fmt.Errorf("%+v", all[0].Credentials)
		}
		return err
	})
}

// dial connects to the hub's port for clients.
func (f *fleet) dial(creds string) (*nats.Conn, error) {
	nc, err := nats.Connect(fmt.Sprint("tls://127.0.0.1:", f.values["ports.nats"]), nats.UserCredentials(creds),
		nats.RootCAs(filepath.Join(f.dir, "admin", allinone.FileCA)), nats.NoReconnect())
	f.t.Cleanup(nc.Close)
	return nc, err
}

func TestJoinedSiteWorksLikeOthers(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	must(t, f.put(f.there, "old", "old")())
	f.assign("shop", []string{"main"}, setup.Named{Name: "till", Address: "127.0.0.2"})
	ln, err := freeport.Listen()
	must(t, err)
	f.link = relay.New(ln, f.leaf)
	t.Cleanup(f.link.Close)
	f.startSite()
	f.here = f.gateway("client-shop.env", "", "127.0.0.2")
	clustertest.AwaitReady(t, 1, f.here)
	f.sharesData()
	f.forwardsWhenFull()
	if err := deploy(t, f.here, append(f.artifact, 0)); !errors.Is(err, api.ErrDenied) {
		t.Errorf("deploy at the site: %v", err)
	}

	// A tenant comes, goes and returns. Its entries are older than the site's copy each time.
	f.addTenant("acme")
	acme := f.gateway("client-shop.env", "acme", "127.0.0.2")
	f.assign("shop", []string{"main", "acme"})
	polltest.NoError(t, "upload as the new tenant", f.put(acme, "local", "local"))
	polltest.NoError(t, "call as the new tenant", f.read(acme, "shop", "local", "local"))
	f.assign("shop", []string{"main"})
	polltest.NoError(t, "erase the removed tenant", func() error { return f.lacks("t/acme/o/local") })
	f.assign("shop", []string{"main", "acme"})
	polltest.NoError(t, "call after its return", f.read(acme, "", "input", "acme's input"))
	if reach, err := f.there.Reach(t.Context(), 1); err != nil || len(reach.Unreached) > 0 {
		t.Errorf("reach %+v: %v", reach, err)
	}
	f.losesItsLink()
}

// lacks fails while the site has an object.
func (f *fleet) lacks(key string) error {
	nc, err := nats.Connect(fmt.Sprint("tls://127.0.0.2:", f.values["ports.nats"]),
		nats.UserCredentials(f.cluster.Operator("shop")), nats.RootCAs(filepath.Join(f.dir, "till", allinone.FileCA)))
	must(f.t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must(f.t, err)
	store, err := jsstore.Open(f.t.Context(), js, f.till.cfg.Store.Bucket("shop", wire.BucketObjects))
	must(f.t, err)
	if _, err := store.Stat(f.t.Context(), key); !errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("stat %s: %w", key, err)
	}
	return nil
}

func TestRevocationOutlastsTheCatalog(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	current, stolen := filepath.Join(f.dir, "w", allinone.FileNode), filepath.Join(t.TempDir(), "stolen.creds")
	must(t, os.Link(current, stolen))
	must(t, f.cluster.Renew())
	connected, err := f.dial(stolen)
	must(t, err)
	closed := connected.StatusChanged(nats.CLOSED)
	f.revoke(f.cluster.LockOutMachine("w", nil))
	<-closed

	f.hub.end(t)
	must(t, os.RemoveAll(f.hub.cfg.Coordinator.Raft.Dir))
	f.startHub()
	clustertest.AwaitReady(t, 1, f.there)
	_, err = f.dial(f.cluster.Operator(""))
	must(t, err)
	for _, creds := range []string{stolen, current} {
		if _, err := f.dial(creds); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("connect with %s: %v", creds, err)
		}
	}
	must(t, f.cluster.Renew())
	_, err = f.dial(current) // the replacement
	must(t, err)
}
