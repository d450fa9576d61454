package async

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestPurgedCallsAreForgottenWithoutTheirTurn(t *testing.T) {
	b := newBed(t, 8)
	b.limit(1, api.AsyncPolicy{})
	ids := names("c", 3*maxChecks)
	b.accept("t/f", ids...)
	b.accept("u/f", "other")
	for _, id := range ids {
		delete(b.stream, id)
	}
	b.step(Event{Kind: EvPurged, Tenant: "t"})
	if b.wait(time.Second); b.Len() != 2 || b.count("cancel") != 1 {
		t.Fatalf("%d calls are left after %v, want the two that run", b.Len(), b.log)
	}
	b.respond(ids[0], wire.Response{Code: api.CodeCanceled})
	if b.wait(time.Second); !slices.Equal(b.Tenants(), []string{"u"}) {
		t.Errorf("tenants %v", b.Tenants())
	}
	b.wantRan(ids[0], "other")
}
