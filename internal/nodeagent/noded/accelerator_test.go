package noded

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

func TestAHandlersCUDAErrorReplacesItsSandbox(t *testing.T) {
	b := newBed(t, func(*api.Function, *sandbox.Call) (*sandbox.Result, error) {
		return &sandbox.Result{FunctionError: []byte(`{"errorMessage": "CUDA error: device-side assert triggered"}`)}, nil
	})
	b.cfg.Node.Accelerator = "gpu-h200"
	b.fn.Needs.Accelerator = "gpu"
	b.start()
	for _, id := range []string{"i1", "i2"} {
		b.run(id)
		if c := b.completion(id); c.Outcome != api.OutcomeFunctionError || c.Start == api.SandboxWarm {
			t.Errorf("completion %+v", c)
		}
	}
}

// smallGPU has memory for one sandbox, which takes a second to free it.
type smallGPU struct {
	sandbox.Runtime
	full atomic.Bool
}

type onSmallGPU struct {
	sandbox.Sandbox
	gpu *smallGPU
}

func (g *smallGPU) Start(
	ctx context.Context, fn *api.Function, path string, out sandbox.Output,
) (sandbox.Sandbox, error) {
	if g.full.Swap(true) {
		return nil, fmt.Errorf("%w: CUDA out of memory", api.ErrFunction)
	}
	sb, err := g.Runtime.Start(ctx, fn, path, out)
	return onSmallGPU{sb, g}, err
}

func (s onSmallGPU) Close() error {
	<-time.After(time.Second)
	s.gpu.full.Store(false)
	return s.Sandbox.Close()
}

func TestAStartWaitsUntilItsVictimHasFreedTheGPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, nil)
		b.over = &smallGPU{Runtime: b.rt}
		b.cfg.Node.Accelerator = "gpu-h200"
		b.fn.Needs.Accelerator = "gpu"
		b.start()
		b.run("i1")
		b.completion("i1")
		synctest.Sleep(15 * time.Second)
		b.run("i2", func(m *wire.Run) { m.Fn.Version, m.Call.Version = 2, 2 })
		if c := b.completion("i2"); c.Outcome != api.OutcomeOK {
			t.Errorf("completion %+v", c)
		}
	})
}
