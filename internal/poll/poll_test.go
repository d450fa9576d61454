package poll

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestEveryYieldsAtOnceAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		var got []time.Duration
		for now := range Every(ctx, time.Second) {
			got = append(got, now.Sub(start))
		}
		if want := []time.Duration{0, time.Second, 2 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("yielded after %v, want %v", got, want)
		}
		if n := len(slices.Collect(Every(ctx, time.Second))); n != 1 {
			t.Errorf("yielded %d times after the context was done, want once", n)
		}
		if !Sleep(t.Context(), time.Hour) || Sleep(ctx, time.Hour) {
			t.Error("Sleep does not report whether its context is done")
		}
	})
}

func TestCancelOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		ctx, cancel := CancelOn(t.Context(), done)
		defer cancel()
		if synctest.Wait(); ctx.Err() != nil {
			t.Error("canceled before the channel was closed")
		}
		close(done)
		<-ctx.Done()
	})
}
