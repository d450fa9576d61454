package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

func newBatch() *api.Invocation {
	return &api.Invocation{ID: "batch", Tenant: "acme", Function: "f", Batch: true}
}

// A rejection uses none of a message's retries.
func TestTenantLimitsRejectBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newFixture(t, "on")
		calls := d.serve(t, d.deps()).Calls
		run := func() *wire.Response { return calls.RunBatch(t.Context(), newBatch(), []byte("{}"), 100) }
		d.setAccount("acme", api.TenantActive, api.TenantLimits{CallsPerSecond: 1})
		if a := run(); a.Code != api.CodeOK || string(a.Result) != "result" {
			t.Errorf("within the limit: %+v", a)
		}
		if a := run(); !a.Rejected || a.Code != api.CodeOverloaded || a.RetryMs != 1000 {
			t.Errorf("beyond the limit: %+v", a)
		}
		d.setAccount("acme", api.TenantSuspended, api.TenantLimits{})
		if a := run(); !a.Rejected || a.Code != api.CodeDenied {
			t.Errorf("suspended: %+v", a)
		}
		if len(d.z.Seen) != 1 {
			t.Errorf("the zone got %d calls, want 1", len(d.z.Seen))
		}
	})
}

func TestLargeBatchAndResult(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	payload, result := bytes.Repeat([]byte("p"), api.InlineBytes+1), bytes.Repeat([]byte("r"), api.InlineBytes+1)
	resultRef := objectstore.BodyKey("acme", "batch/result")
	d.z.Respond = func(ctx context.Context, inv *api.Invocation) *wire.Response {
		stored, _, err := d.results.Get(ctx, inv.PayRef)
		if err != nil {
			t.Fatal(err)
		}
		defer stored.Close()
		if got, err := io.ReadAll(stored); err != nil || !bytes.Equal(got, payload) || inv.Payload != nil {
			t.Errorf("payload: %d bytes stored and %d inline, %v", len(got), len(inv.Payload), err)
		}
		if _, err := d.results.Put(ctx, resultRef, bytes.NewReader(result)); err != nil {
			t.Fatal(err)
		}
		return &wire.Response{ID: inv.ID, ResultRef: resultRef}
	}
	a := d.serve(t, d.deps()).Calls.RunBatch(t.Context(), newBatch(), payload, 1)
	if a.Code != api.CodeOK || !bytes.Equal(a.Result, result) {
		t.Fatalf("%q %s, with %d bytes", a.Code, a.Message, len(a.Result))
	}
	for _, key := range []string{d.z.Seen[0].PayRef, resultRef} {
		if _, err := d.results.Stat(t.Context(), key); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("%s was not deleted: %v", key, err)
		}
	}
}
