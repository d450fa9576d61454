package simulator

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/internal/sim"
)

// On one core of speed 2, work of 200 and 600 ms shares the core until the first is done.
func TestComputationsShareCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{hardware: &hardware{speed: func(int, sim.Kernel, time.Duration) float64 { return 2 }}}
		m.cores.Capacity = 1
		var all sync.WaitGroup
		began := time.Now()
		for work, want := range map[float64]float64{200: 200, 600: 400} {
			all.Go(func() {
				err := m.compute(t.Context(), work, sim.KernelCPU, 1, began)
				if took := 1e3 * time.Since(began).Seconds(); err != nil || math.Abs(took-want) > .001 {
					t.Errorf("work of %v ms took %v ms, want %v: %v", work, took, want, err)
				}
			})
		}
		all.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.compute(ctx, 1e6, sim.KernelCPU, 1, time.Now()); err == nil {
			t.Error("no error after a timeout")
		}
		began = time.Now()
		err := m.compute(t.Context(), 200, sim.KernelCPU, 1, began)
		if err != nil || time.Since(began) > 101*time.Millisecond {
			t.Errorf("the core is still in use: work of 100 ms took %v: %v", time.Since(began), err)
		}
	})
}
