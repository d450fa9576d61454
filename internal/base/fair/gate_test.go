package fair

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGateFollowsItsServer(t *testing.T) {
	for name, c := range map[string]struct {
		parallel           int
		takes              time.Duration
		minAdmit, maxAdmit int64
	}{
		"slow disk":      {1, 20 * time.Millisecond, 500, 600},
		"distant server": {5000, 300 * time.Millisecond, 5000, 5000},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := &Gate{Least: 8, Target: 500 * time.Millisecond, MaxWait: 10 * time.Second}
			server := make(chan struct{}, c.parallel)
			request := func() {
				began := time.Now()
				server <- struct{}{}
				<-time.After(c.takes)
				<-server
				if took := time.Since(began); took > 3*g.Target {
					t.Errorf("%s: a request took %v", name, took)
				}
			}
			var admitted atomic.Int64
			var burst sync.WaitGroup
			for range 5000 {
				burst.Go(func() {
					if g.Do(t.Context(), "busy", request) {
						admitted.Add(1)
					}
				})
			}
			synctest.Wait()
			g.Do(t.Context(), "quiet", func() {})
			ahead := admitted.Load()
			burst.Wait()
			if n := admitted.Load(); n < c.minAdmit || n > c.maxAdmit || ahead > int64(g.Least) {
				t.Errorf("%s: %d were admitted, %d of them before another tenant's", name, n, ahead)
			}
			if g.inside+len(g.waiting)+len(g.turns) > 0 {
				t.Errorf("%s: the idle gate is %+v", name, g)
			}
		})
	}
}
