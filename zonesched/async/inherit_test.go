package async

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

func (b *bed) Inherited(id string) bool { return slices.Contains(b.onNodes, id) }

func TestStartedCallsContinueWhateverTheLimit(t *testing.T) {
	for limit := range 2 {
		b := newBed(t, 8)
		b.accept("t/f", "first", "retry", "late", "never")
		b.backoffs["retry"] = Backoff{Retries: 1, Due: b.now}
		b.onNodes = []string{"first", callid.Derive("retry", callid.Retry(1))}
		b.limit(limit, api.AsyncPolicy{Retries: 1})
		b.failOver(8)
		b.wait(time.Second)
		b.wantRan("first", "retry")
		b.onNodes = []string{"late"}
		b.wait(time.Second)
		b.respond("late", wire.Response{})
		if b.wantRan("first", "retry", "late"); b.records["late"].Response == nil {
			t.Errorf("limit %d: the result is not stored", limit)
		}
	}
}

func TestAnyCallMayResumeUntilTheQueueIsScanned(t *testing.T) {
	b := newBed(t, 8)
	b.step(Event{Kind: EvStart})
	b.accept("t/f", "queued")
	before := b.MayResume("other")
	if b.step(Event{Kind: EvScanned}); !before || b.MayResume("other") || !b.MayResume("queued") {
		t.Errorf("an unknown call: %v, then %v; a queued one: %v", before, b.MayResume("other"), b.MayResume("queued"))
	}
}
