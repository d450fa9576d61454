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

func TestMaximumAgeLimitsOnlyTheStart(t *testing.T) {
	b := newBed(t, 8)
	b.settings["t/f"] = Settings{Async: api.AsyncPolicy{MaxAgeMs: 5000}}
	b.accept("t/f", "runs", "waits")
	if got := b.runs["waits"].Attempt; got.StartWithinMs != 5001 || got.BudgetMs != 0 {
		t.Errorf("the zone gets %+v", got)
	}
	b.now = b.now.Add(6 * time.Second)
	b.respond("waits", wire.Response{Code: api.CodeOverloaded, Rejected: true, RetryMs: 1000})
	if a := b.records["waits"].Response; a == nil || a.Code != api.CodeDeadline {
		t.Errorf("the call that the zone has returned has the record %+v", a)
	}
	b.onNodes = []string{"runs"}
	b.failOver(8)
	b.wait(time.Second)
	b.respond("runs", wire.Response{})
	if a := b.records["runs"].Response; a == nil || a.Code != api.CodeOK {
		t.Errorf("the call that ran across a failover has the record %+v", a)
	}
}
