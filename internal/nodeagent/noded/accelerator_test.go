package noded

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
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
