package pace

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const chunk = 256 << 10

// read lets readers share a link with a round trip of 40 ms. It returns the longest queue on it after the first
// second, and the share of the time in which it was busy.
func read(t *testing.T, mbps float64, readers int) (longest time.Duration, busy float64) {
	const rtt, length = 40 * time.Millisecond, 30 * time.Second
	var w Window
	var mu sync.Mutex
	var all sync.WaitGroup
	w.RoundTrip(rtt)
	began := time.Now()
	freeAt, sending := began, time.Duration(0)
	for range readers {
		all.Go(func() {
			for time.Since(began) < length {
				ticket, n, err := w.Acquire(t.Context(), chunk, 8)
				if err != nil {
					t.Error(err)
					return
				}
				takes := time.Duration(float64(n*chunk*8) / mbps * 1e3)
				mu.Lock()
				queue := max(time.Until(freeAt), 0) + takes
				freeAt, sending, longest = time.Now().Add(queue), sending+takes, max(longest, queue)
				mu.Unlock()
				<-time.After(queue + rtt)
				ticket.Done(n * chunk)
			}
		})
	}
	all.Wait()
	return longest, float64(sending) / float64(time.Since(began))
}

func TestReadersKeepTheQueueShortAndTheLinkBusy(t *testing.T) {
	for _, mbps := range []float64{1, 20, 200} {
		for _, readers := range []int{1, 20} {
			synctest.Test(t, func(t *testing.T) {
				oneChunk := time.Duration(chunk * 8 / mbps * 1e3)
				if longest, busy := read(t, mbps, readers); longest > max(oneChunk, 200*time.Millisecond) || busy < 0.6 {
					t.Errorf("%v Mbit/s, %d readers: a queue of %v; busy %.2f", mbps, readers, longest, busy)
				}
			})
		}
	}
}

func TestACanceledRequestLeavesNothingBehind(t *testing.T) {
	var w Window
	first := w.Take(chunk)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := w.Acquire(ctx, chunk, 1); err == nil || w.Fits(1) {
		t.Fatalf("a full window: %v, fits: %v", err, w.Fits(1))
	}
	first.Done(0)
	for range 100 { // either outcome is possible now
		if ticket, _, err := w.Acquire(ctx, chunk, 1); err == nil {
			ticket.Done(0)
		}
	}
	if !w.Fits(chunk) {
		t.Error("the empty window has no space")
	}
}
