package globald

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

func TestLeaderCompletesADeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, keyFile := keyring.NewHub(keyring.Generate()), filepath.Join(t.TempDir(), keyring.HubFile)
		if err := key.Write(keyFile); err != nil {
			t.Fatal(err)
		}
		b := newBed(t, 1, func(c *Config) { c.AnnounceInterval, c.HubKeyFile = time.Second, keyFile }, nil)
		f, log := function("f"), b.leader().Log()
		want := func(state api.TenantState) {
			t.Helper()
			tasks.Sleep(b.ctx, 2*time.Second)
			if err := log.ReadStale(func(c *catalog.Catalog) {
				if a := c.Account(f.Tenant); a.State != state || c.Function(f.Tenant, f.Name) != nil || len(c.Tenants()) > 0 {
					t.Errorf("account %+v and tenants %v, want %s and none", a, c.Tenants(), state)
				}
			}); err != nil {
				t.Fatal(err)
			}
		}
		b.artifact(f)
		deploy := catalog.Command{Kind: catalog.PutFunction, Function: f}
		b.control(deploy)
		conn := messaging.NewConn(b.ctx, b.bus, b.leader().deps.Log)
		for seq := range uint64(2) { // the first digest only registers the zone
			conn.Send(wire.SubjectDigest, &api.Digest{Zone: "z", Seq: seq + 1})
			synctest.Wait()
		}
		if _, err := log.Apply(b.ctx, catalog.Command{Kind: catalog.SetAccess, Resource: &api.Resource{
			Kind: api.KindAccount, Tenant: f.Tenant, Name: f.Tenant, Account: &api.Account{State: api.TenantDeleting},
		}}); err != nil {
			t.Fatal(err)
		}
		want(api.TenantDeleting)

		retire := catalog.Command{Kind: catalog.RetireZone, Name: "z"}
		if r := b.control(retire); !strings.Contains(r.Message, "not signed") {
			t.Errorf("without the hub key: %+v", r)
		}
		raw, err := catalog.EncodeCommand(retire)
		if err != nil {
			t.Fatal(err)
		}
		signed := &wire.Control{Command: raw, Reads: catalog.LogVersion}
		signed.Signature = key.Sign(signed.Signed())
		if r := request[wire.Reply](b, wire.SubjectControl, signed); !strings.Contains(r.Message, "zone z is connected") {
			t.Errorf("a zone that reports: %+v", r)
		}
		tasks.Sleep(b.ctx, 5*time.Second)
		if r := request[wire.Reply](b, wire.SubjectControl, signed); r.Code != api.CodeOK {
			t.Errorf("a silent zone: %+v", r)
		}
		want(api.TenantDeleted)
		if r := b.control(deploy); !strings.Contains(r.Message, "is deleted") {
			t.Errorf("a deployment: %+v", r)
		}
		want(api.TenantDeleted)
	})
}
