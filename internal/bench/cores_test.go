package bench

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox"
)

type echoSandbox struct{ sandbox.Sandbox }

func (echoSandbox) Invoke(_ context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	return &sandbox.Result{Payload: c.Payload}, nil
}

func TestSandboxesOfANodeShareItsCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cores, began := &Shared{Capacity: 1}, time.Now()
		var all sync.WaitGroup
		for work, wantMs := range map[string]int64{"3.00": 6, "800.00": 803} {
			all.Go(func() {
				sb := computingSandbox{echoSandbox{}, cores}
				res, err := sb.Invoke(t.Context(), &sandbox.Call{Payload: []byte(`{"x-work-ms":"` + work + `"}`)})
				tookMs := time.Since(began).Round(time.Millisecond).Milliseconds()
				if err != nil || tookMs != wantMs || string(res.Payload) != `{"x-work-ms":"0"}` {
					t.Errorf("work of %s ms took %d ms, want %d: %v, %v", work, tookMs, wantMs, res, err)
				}
			})
		}
		all.Wait()
	})
}
