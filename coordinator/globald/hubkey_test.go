package globald

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
)

func suspension(tenant string) catalog.Command {
	return catalog.Command{Kind: catalog.SetAccess, Tenant: tenant, Resource: &api.Resource{
		Kind: api.KindAccount, Tenant: tenant, Name: tenant, Account: &api.Account{State: api.TenantSuspended},
	}}
}

func TestAccessNeedsTheHubKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), keyring.HubFile)
		b := newBed(t, 1, func(c *Config) { c.HubKeyFile = path }, nil)
		key := keyring.NewHub(keyring.Generate())
		expect := func(want string, signer keyring.Hub, change func(*wire.Control)) {
			t.Helper()
			raw, err := catalog.EncodeCommand(suspension("acme"))
			if err != nil {
				t.Fatal(err)
			}
			c := &wire.Control{RequestID: "r", Author: "ann", Command: raw, Reads: catalog.LogVersion}
			if c.Signature = signer.Sign(c.Signed()); change != nil {
				change(c)
			}
			r := request[wire.Reply](b, wire.SubjectControl, c)
			stored := len(request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z", 0)).Resources) > 0
			if !strings.Contains(r.Message, want) || stored != (want == "") {
				t.Errorf("%+v, stored: %v; want %q", r, stored, want)
			}
		}
		expect("has no hub key", key, nil)
		if err := key.Write(path); err != nil {
			t.Fatal(err)
		}
		expect("is not signed", keyring.Hub{}, nil)
		expect("different hub key", keyring.NewHub(keyring.Generate()), nil)
		expect("different hub key", key, func(c *wire.Control) { c.Author = "bob" })
		expect("different hub key", key, func(c *wire.Control) { c.RequestID, c.Author = "ra", "nn" })
		expect("different hub key", key, func(c *wire.Control) { c.Command, _ = catalog.EncodeCommand(suspension("b")) })
		expect("", key, nil)
	})
}

func TestPagesHaveMoreAccountsThanOtherEntries(t *testing.T) {
	c := catalog.New()
	const accounts, tenants = 300, 300
	for i := range accounts + tenants {
		cmd := suspension(fmt.Sprint("t", i))
		if i >= accounts {
			cmd = catalog.Command{Kind: catalog.PutTenant, Tenant: cmd.Tenant}
		}
		if r := c.Apply(uint64(i+1), cmd); r.Code != api.CodeOK {
			t.Fatal(r)
		}
	}
	if ch := changesFor(c, pull("z", 0)); len(ch.Resources) != accounts || ch.Rev != accounts+wire.MaxChanges || !ch.More {
		t.Errorf("%d accounts up to revision %d, more: %v", len(ch.Resources), ch.Rev, ch.More)
	}
}
