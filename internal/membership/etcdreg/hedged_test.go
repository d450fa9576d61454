package etcdreg

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHedgedAttempts(t *testing.T) {
	for name, c := range map[string]struct {
		lost, wantSent int32
		wantErr        error
	}{
		"a healthy server gets one request":      {lost: 0, wantSent: 1},
		"six attempts in a row reach a dead one": {lost: 6, wantSent: 7},
		"no server responds":                     {lost: 1000, wantSent: maxHedged, wantErr: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var sent atomic.Int32
				_, err := hedged(ctx, func(ctx context.Context) (struct{}, error) {
					attempt := sent.Add(1)
					if attempt <= c.lost {
						<-ctx.Done()
					}
					return struct{}{}, ctx.Err()
				})
				if !errors.Is(err, c.wantErr) || sent.Load() != c.wantSent {
					t.Errorf("got %v after %d attempts, want %v after %d", err, sent.Load(), c.wantErr, c.wantSent)
				}
			})
		})
	}
}
