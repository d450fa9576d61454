package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// crowded is a zone in which two calls of f run, and no further one can.
type crowded struct {
	*bed
	running string
	calls   int
}

func newCrowded(t *testing.T, maxRunning int) *crowded {
	b := &crowded{bed: limitedBed(t, maxRunning), running: "first"}
	if maxRunning == noLimit {
		b.bed = newBed(t, nil)
		b.node("n1", 2, 2)
	}
	b.invoke("first", "f")
	if maxRunning != 1 {
		b.invoke("second", "f")
	}
	return b
}

func (b *crowded) enqueue(count int, fn string, change ...func(*api.Invocation)) (ids []string) {
	for range count {
		b.calls++
		ids = append(ids, fmt.Sprint(fn, b.calls))
		b.after(time.Millisecond)
		b.invoke(ids[len(ids)-1], fn, change...)
	}
	return ids
}

// leave lets callers of f wait and hang up. Without left, they cancel their calls instead.
func (b *crowded) leave(count int, wait time.Duration, left bool) {
	ids := b.enqueue(count, "f")
	b.after(wait)
	for _, id := range ids {
		b.step(&Event{Kind: EvCancel, ID: id, Left: left})
	}
}

// next completes a call, and returns the one that takes its place.
func (b *crowded) next() string {
	b.t.Helper()
	a := find(b.done(b.running, b.z.calls[b.running].run.node.name), ActRun, "")
	if err := b.z.Check(); a == nil || err != nil {
		b.t.Fatal(text(b.acts), err)
	}
	b.running = a.ID
	return a.ID
}

func (b *bed) hasProblem(text string) bool {
	return strings.Contains(fmt.Sprint(b.view().Problems(b.now)), text)
}

func TestNewestCallGoesFirstWhileCallersGiveUp(t *testing.T) {
	for name, c := range map[string]struct {
		limit, served, leaving int
		wait, later            time.Duration
		cancel, async, batch   bool
		want, wantProblem      bool
	}{
		"most give up":           {limit: noLimit, leaving: 6, wait: time.Second, want: true, wantProblem: true},
		"a third gives up":       {limit: noLimit, served: 9, leaving: 5, wait: time.Second, want: true},
		"few give up":            {limit: noLimit, served: 60, leaving: 5, wait: time.Second},
		"one closed tab":         {limit: noLimit, leaving: 1, wait: time.Second},
		"no real wait":           {limit: noLimit, leaving: 30, wait: 50 * time.Millisecond},
		"canceled":               {limit: noLimit, leaving: 6, wait: time.Second, cancel: true},
		"long ago":               {limit: noLimit, leaving: 6, wait: time.Second, later: 2 * time.Minute},
		"asynchronous":           {limit: noLimit, leaving: 6, wait: time.Second, async: true, wantProblem: true},
		"source":                 {limit: noLimit, leaving: 6, wait: time.Second, batch: true, wantProblem: true},
		"limit of one":           {limit: 1, leaving: 6, wait: time.Second, wantProblem: true},
		"limit, most give up":    {limit: 2, leaving: 6, wait: time.Second, want: true, wantProblem: true},
		"limit, a third give up": {limit: 2, served: 9, leaving: 5, wait: time.Second},
		"limit, asynchronous":    {limit: 2, leaving: 6, wait: time.Second, async: true, wantProblem: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := newCrowded(t, c.limit)
			for range c.served {
				b.enqueue(1, "f")
				b.next()
			}
			b.leave(c.leaving, c.wait, !c.cancel)
			b.after(c.later)
			ids := b.enqueue(4, "f", func(inv *api.Invocation) { inv.Async, inv.Batch = c.async, c.batch })
			want := ids[0]
			if c.want {
				want = ids[3]
			}
			if got := b.next(); got != want {
				t.Errorf("of %v, %s ran first", ids, got)
			}
			if d, _ := b.view().Decision(want); strings.Contains(d.Explain(), "newest first") != c.want {
				t.Error(d.Explain())
			}
			if b.hasProblem("most callers of function t/f give up") != c.wantProblem {
				t.Errorf("problems: %v", b.view().Problems(b.now))
			}
		})
	}
}

func TestOldestCallKeepsItsTurn(t *testing.T) {
	for _, limit := range []int{noLimit, 2} {
		b := newCrowded(t, limit)
		b.leave(6, time.Second, true)
		ids := b.enqueue(40, "f")
		var order []string
		for range 32 {
			order = append(order, b.next())
		}
		if slices.Index(order, ids[0]) != 15 || slices.Index(order, ids[1]) != 31 {
			t.Errorf("limit %d: %v", limit, order)
		}
	}
}

func TestOvertakenCallsDoNotWinOtherFunctionsSlots(t *testing.T) {
	b := newCrowded(t, noLimit)
	b.enqueue(10, "f")
	b.leave(6, time.Second, true)
	other := b.enqueue(1, "deadline")[0]
	if b.next() == other {
		t.Fatal("f has lost its share")
	}
	for i := 0; b.next() != other; i++ {
		if i == 8 {
			t.Fatal("the other function starves")
		}
		b.after(100 * time.Millisecond)
		b.enqueue(1, "f")
	}
}

func TestNewCallWithItsInputGoesBeforeTheNewest(t *testing.T) {
	b := &crowded{bed: newBed(t, nil), running: "first"}
	here, elsewhere := api.Object{Key: "here", Bytes: 1 << 24}, api.Object{Key: "elsewhere", Bytes: 1 << 24}
	reads := func(o api.Object) func(*api.Invocation) {
		return func(inv *api.Invocation) { inv.Inputs = []api.Object{o} }
	}
	b.node("n1", 1, 1, here)
	b.invoke("first", "f")
	b.enqueue(1, "f", reads(here))
	b.leave(6, time.Second, true)
	want := append(b.enqueue(1, "f", reads(here)), b.enqueue(2, "f", reads(elsewhere))[1])
	if got := []string{b.next(), b.next()}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestPatientCallersAreNotOvertaken(t *testing.T) {
	for _, limit := range []int{noLimit, 2} {
		b := newCrowded(t, limit)
		patient := b.enqueue(2, "f")
		b.after(1100 * time.Millisecond)
		b.leave(6, time.Second, true)
		newest := b.enqueue(3, "f")[2]
		if got := []string{b.next(), b.next(), b.next()}; !slices.Equal(got, append(patient, newest)) {
			t.Errorf("limit %d: %v", limit, got)
		}
	}
}
