package globald

import (
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestOnlyNewFunctionsGetEagerForwarding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, 1, nil, nil)
		change := func(cmd catalog.Command, want bool) {
			t.Helper()
			if r := b.control(cmd); r.Code != api.CodeOK {
				t.Fatalf("%v: %+v", cmd, r)
			}
			all := request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z", 0))
			if got := all.Published["t/f"].Controls.EagerForwarding; got != want {
				t.Errorf("after %v with the request %q: eager forwarding is %v", cmd, cmd.RequestID, got)
			}
		}
		b.artifact(function("f"))
		put := func(id string) catalog.Command {
			return catalog.Command{Kind: catalog.PutFunction, RequestID: id, Function: function("f")}
		}
		change(put("restore-1"), false)
		change(put("update"), false)
		change(catalog.Command{Kind: catalog.DeleteFunction, Tenant: "t", Name: "f"}, false)
		change(put("first"), true)
		change(put("first"), true) // a retry, although the function exists now
		change(put("second"), true)
		change(catalog.Command{Kind: catalog.SetEagerForwarding, Tenant: "t", Name: "f", Controls: &api.Controls{}}, false)
		change(put("third"), false)
	})
}
