package tasks

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestCloseWaitsForGoroutinesAndAllowsLateOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGroup()
		returned, late := false, make(chan error, 1)
		g.Go(func() {
			<-g.Ctx.Done()
			Sleep(context.Background(), time.Second)
			g.Go(func() { late <- g.Ctx.Err() })
			returned = true
		})
		g.Close()
		if err := <-late; !returned || err == nil {
			t.Errorf("the first goroutine has returned: %t; the late one's context: %v", returned, err)
		}
	})
}

func TestWaitsEndWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		ticks, ch := 0, make(chan struct{}, 1)
		if !Sleep(ctx, time.Second) || !Notify(ch) || Notify(ch) || !Await(ctx, ch) || !Send(ctx, ch, struct{}{}) {
			t.Error("a wait failed before the deadline")
		}
		if Every(ctx, time.Second, func() { ticks++ }); ticks != 2 {
			t.Errorf("%d ticks, want 2", ticks)
		}
		if Sleep(ctx, time.Second) || Send(ctx, ch, struct{}{}) || Await(ctx, nil) {
			t.Error("a wait succeeded after the deadline")
		}
	})
}
