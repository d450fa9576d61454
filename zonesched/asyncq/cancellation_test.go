package asyncq

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/async"
)

func TestLoadFindsTheCancellationOfItsFunction(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.accept("a")
	f := api.QueueFilter{Tenant: "t", Function: "f"}
	_, err := b.q.CancelAll(b.ctx, f)
	b.must(err)
	b.accept("b")
	for _, of := range []api.QueueFilter{f, {Tenant: "t", Function: "g"}, {Tenant: "u", Function: "f"}} {
		ev := b.q.Load(b.ctx, &async.Action{Op: async.Op{ID: "a"}, Seq: 1, Filters: []api.QueueFilter{of}})
		b.must(ev.Err)
		if x := ev.Cancellation; (x != nil) != (of == f) || x != nil && x.Through != 1 {
			t.Errorf("%+v has the cancellation %+v", of, x)
		}
	}
}
