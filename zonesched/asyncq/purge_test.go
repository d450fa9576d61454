package asyncq

import (
	"errors"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestPurgeRemovesCallsAndRecordsOfOneTenant(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	for _, tenant := range []string{"t", "t2"} {
		_, err := b.q.createRecord(b.ctx, tenant, "done", &wire.Response{})
		queued := &api.Invocation{ID: tenant, Tenant: tenant, Function: "f"}
		if err := errors.Join(err, b.q.Accept(b.ctx, queued)); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.q.Purge(b.ctx, "t"); err != nil {
		t.Fatal(err)
	}
	for tenant, want := range map[string]error{"t": api.ErrNotFound, "t2": nil} {
		for _, id := range []string{tenant, "done"} {
			if _, _, err := b.q.Result(b.ctx, tenant, id); !errors.Is(err, want) {
				t.Errorf("call %s of %s: %v, want %v", id, tenant, err, want)
			}
		}
	}
}
