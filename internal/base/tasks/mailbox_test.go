package tasks

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
)

func drainUntilDone[T any](b *Mailbox[T]) {
	for b.Drain(); ; {
		select {
		case <-b.Ready():
			b.Drain()
		case <-b.Done():
			return
		}
	}
}

// The race detector checks that one goroutine owns the handler at a time.
func TestMailboxKeepsEachSendersOrder(t *testing.T) {
	const senders, messages = 8, 2000
	var next [senders]int
	var b *Mailbox[[2]int]
	left := senders * messages
	b = NewMailbox(t.Context(), 4, func(m *[2]int) {
		if m[1] != next[m[0]] {
			t.Errorf("sender %d: got %d, want %d", m[0], m[1], next[m[0]])
		}
		next[m[0]]++
		if left--; left == 0 {
			b.Close()
		}
	})
	var all sync.WaitGroup
	for s := range senders {
		all.Go(func() {
			for i := range messages {
				[]func([2]int) bool{b.Send, b.Run, b.Run}[(s+i/50)%3]([2]int{s, i})
			}
		})
	}
	drainUntilDone(b)
	if all.Wait(); b.Send([2]int{}) || b.Run([2]int{}) {
		t.Error("a closed mailbox accepts a message")
	}
}

func TestRunNeedsNoOwnerUnlessTheHandlerIsBusy(t *testing.T) {
	var got []int
	var b *Mailbox[int]
	b = NewMailbox(t.Context(), 1, func(m *int) {
		if got = append(got, *m); *m == 2 { // beyond the limit
			b.Run(3)
			b.Run(4)
		}
	})
	want := func(want ...int) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	b.Run(1)
	want()
	b.Drain()
	b.Run(2)
	b.Run(5)
	want(1, 2)
	b.Drain()
	want(1, 2, 3, 4, 5)
}

func TestSenderWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		b, sent := NewMailbox(ctx, 1, func(*int) {}), make(chan bool, 3)
		for i := range cap(sent) {
			go func() { sent <- b.Send(i) }()
		}
		for _, want := range []int{1, 2} {
			if synctest.Wait(); len(sent) != want {
				t.Fatalf("%d senders have returned, want %d", len(sent), want)
			}
			if want == 1 {
				b.Drain()
			}
		}
		cancel()
		if got := [...]bool{<-sent, <-sent, <-sent}; got != [...]bool{true, true, false} {
			t.Error("accepted: ", got)
		}
	})
}

func TestWorkersRunAllFunctionsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		w := NewWorkers(ctx, &group)
		for range 2 {
			var started sync.WaitGroup
			started.Add(2 * maxIdleWorkers)
			for range 2 * maxIdleWorkers {
				w.Go(func() { started.Done(); started.Wait() })
			}
			if synctest.Wait(); w.idle.Load() != maxIdleWorkers {
				t.Errorf("%d idle workers", w.idle.Load())
			}
		}
		cancel()
		group.Wait()
	})
}
