package fanout

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func unlessSilent(ctx context.Context, zone string) (string, error) {
	if zone == "silent" {
		<-ctx.Done()
	}
	return zone, ctx.Err()
}

func TestAskReturnsWhatItHasAndNamesTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Ask(t.Context(), Only("a", "silent", "z"), time.Second, unlessSilent)
		if !slices.Equal(r.Values, []string{"a", "z"}) || !slices.Equal(r.Missing, []string{"silent"}) || r.Err() != nil {
			t.Errorf("with a silent zone: %+v", r)
		}
		offline := All(t.Context(), "own", time.Second, func(ctx context.Context) ([]string, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		r = Ask(t.Context(), offline, time.Second, unlessSilent)
		if !slices.Equal(r.Values, []string{"own"}) || !slices.Equal(r.Missing, []string{Coordinator}) {
			t.Errorf("without coordinators: %+v", r)
		}
		r = Ask(t.Context(), Only("a", "silent").Among([]string{"silent"}), time.Second, unlessSilent)
		if !errors.Is(r.Err(), context.DeadlineExceeded) {
			t.Errorf("without any reply: %+v", r)
		}
	})
}

func TestAskLimitsItsConcurrency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int64
		release := make(chan struct{})
		defer close(release)
		go Ask(t.Context(), Only(make([]string, 3*Concurrency)...), time.Second, func(context.Context, string) (int, error) {
			started.Add(1)
			<-release
			return 0, nil
		})
		synctest.Wait()
		if started.Load() != Concurrency {
			t.Errorf("%d queries are in flight", started.Load())
		}
	})
}
