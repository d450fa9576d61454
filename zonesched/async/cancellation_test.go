package async

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

var ofF = api.QueueFilter{Tenant: "t", Function: "f"}

func (b *bed) cancelAll() {
	b.cancellation = &Cancellation{Filter: ofF, Through: b.seq, At: b.now}
	b.step(Event{Kind: EvCancelAll, Cancellation: b.cancellation})
}

func (b *bed) wantCanceled(ids []string) {
	b.t.Helper()
	for _, id := range ids {
		if a := b.records[id].Response; a == nil || a.Code != api.CodeCanceled || b.stream[id] != nil {
			b.t.Fatalf("%s has the result %+v, and the message %v", id, a, b.stream[id])
		}
	}
}

func TestCancelAllEndsOnlyEarlierCallsOfItsFunction(t *testing.T) {
	b := newBed(t, 8)
	b.limit(1, api.AsyncPolicy{})
	ids := names("c", 5*sweepBatch)
	b.accept("t/f", ids...)
	b.accept("u/f", "other")
	b.failing[ActLoad] = true
	b.cancelAll()
	b.accept("t/f", "later")
	if page := b.List(ofF, 0, 1); page.Canceling != len(ids) || page.Calls[0].State != "canceling" {
		t.Errorf("while the disk fails: %+v", page)
	}
	if !slices.Contains(b.log, "cancel c0") {
		t.Error("the running call was not stopped")
	}
	b.failing[ActLoad] = false
	b.respond(ids[0], wire.Response{Code: api.CodeUnavailable}) // would be repeated
	b.wait(time.Minute)
	b.wantRan(ids[0], "other", "later")
	b.wantCanceled(ids)
	if page := b.List(ofF, 0, 1); page.Canceling != 0 || page.Total != 1 {
		t.Errorf("afterwards: %+v", page)
	}
}

func TestCancelAllHoldsAcrossAFailover(t *testing.T) {
	b := newBed(t, 2)
	b.limit(0, api.AsyncPolicy{})
	ids := names("c", 100)
	b.accept("t/f", ids...)
	b.cancellation = &Cancellation{Filter: ofF, Through: b.seq, At: b.now}
	b.accept("t/f", "later")
	b.limit(5, api.AsyncPolicy{})
	b.failOver(2)
	b.wait(time.Second)
	b.wantRan("later")
	b.wantCanceled(ids)
}

func TestCancelAllSparesAStreamThatWasCreatedAgain(t *testing.T) {
	b := newBed(t, 2)
	b.seq = 100
	b.cancelAll()
	b.seq = 0
	b.wait(time.Minute)
	b.accept("t/f", "new")
	b.wantRan("new")
}

// newLargeQueue has n calls that cannot start.
func newLargeQueue(t *testing.T, n int) *bed {
	b := newBed(t, 256)
	b.limit(0, api.AsyncPolicy{})
	b.accept("t/f", names("c", n)...)
	return b
}

func TestCancelAllDoesLittleInEachStep(t *testing.T) {
	b := newLargeQueue(t, 80_000)
	x := &Cancellation{Filter: ofF, Through: b.seq, At: b.now}
	began := time.Now()
	actions := b.Step(b.now, &Event{Kind: EvCancelAll, Cancellation: x}, nil)
	page := b.List(ofF, 40_000, 1000)
	t.Logf("the step and a page took %v", time.Since(began))
	if len(actions) != maxRemovals || b.Waiting("t/f") != 80_000-sweepBatch || page.Canceling != 80_000 {
		t.Errorf("%d actions, %d calls wait, %d are canceled", len(actions), b.Waiting("t/f"), page.Canceling)
	}
}

func TestListPagesThroughATenantsCallsInOrder(t *testing.T) {
	b := newBed(t, 1)
	var want []string
	for i, id := range names("c", 60) {
		b.accept([]string{"t/f", "t/g", "u/f"}[i%3], id)
		if i%4 == 1 {
			b.cancel(id)
		} else if i%3 != 2 {
			want = append(want, id)
		}
	}
	var got []string
	for after := uint64(0); len(got) == 0 || after > 0; {
		page := b.List(api.QueueFilter{Tenant: "t"}, after, 7)
		if page.Total != len(want) || len(page.Calls) > 7 {
			t.Fatalf("a page: %+v", page)
		}
		for _, c := range page.Calls {
			got = append(got, c.ID)
		}
		after, _ = strconv.ParseUint(page.Next, 10, 64)
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
}

func TestOnlyDueCallsThatDoNotRunAreStalled(t *testing.T) {
	b := newLargeQueue(t, 1)
	want := func(what string, stalled bool) {
		t.Helper()
		b.wait(10 * time.Second)
		if got := b.Backlogs(b.now)[0]; got.Stalled > 0 != stalled || got.Oldest != b.now.Sub(epoch) {
			t.Errorf("%s: %+v", what, got)
		}
	}
	want("paused", false)
	b.limit(1, api.AsyncPolicy{Retries: 1, RetryDelayMs: 60_000})
	want("running", false)
	b.respond("c0", wire.Response{Code: api.CodeUnavailable, Rejected: true, RetryMs: 30_000})
	want("rejected", true)
	b.waitForRun("c0")
	b.respond("c0", wire.Response{Code: api.CodeFunction})
	want("before a retry", false)
}

func TestBacklogIsReportedButIsNoWait(t *testing.T) {
	b := newLargeQueue(t, 1)
	b.wait(time.Minute)
	b.limit(1, api.AsyncPolicy{})
	b.wait(time.Second)
	attempt := b.runs["c0"].Attempt
	b.respond("c0", wire.Response{})
	reported := b.records["c0"].Response.Timing.BacklogMs
	if attempt.WaitedMs != 0 || attempt.BacklogMs != reported || reported < 60_000 || reported > 60_200 {
		t.Errorf("the attempt %+v has a result with %v ms", attempt, reported)
	}
}
