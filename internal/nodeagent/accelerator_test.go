package nodeagent

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

const gpuFull = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 40.00 GiB."

func onGPU(m *wire.Run) { m.Fn.Needs.Accelerator = "gpu" }

// gpuBed has idle sandboxes: first one without a GPU, then those of the functions a and b.
type gpuBed struct {
	*bed
	calls int
}

func newGPUBed(t *testing.T, neighbor ...func(*wire.Run)) *gpuBed {
	b := &gpuBed{bed: newBed(t, func(c *Config) { c.Accelerator, c.MemoryMB = "gpu-h200", 1000 })}
	b.run("c", "c")
	b.finish("c", b.up("c"))
	for _, fn := range []string{"a", "b"} {
		b.run(fn, fn, append(neighbor, onGPU)...)
		b.finish(fn, b.up(fn))
	}
	b.now = b.now.Add(minIdleToRelieve)
	return b
}

// call calls fn, and fails each start with failure, until the call has evicted the needed number of sandboxes. It
// returns the functions of the evicted sandboxes, and the completion.
func (b *gpuBed) call(fn, failure string, needed int, change ...func(*wire.Run)) (string, *wire.Completion) {
	b.t.Helper()
	b.calls++
	id := fmt.Sprint(b.calls)
	before := slices.Clone(b.n.pool.all)
	evicted := ""
	b.run(id, fn, append([]func(*wire.Run){onGPU}, change...)...)
	if a := b.find(ActFetchArtifact); a != nil {
		b.step(Event{Kind: EvArtifact, Digest: a.Digest})
	}
	if a := b.find(ActPrepare); a != nil {
		b.step(Event{Kind: EvPrepared, Digest: a.Digest})
	}
	for start := b.find(ActStart); start != nil; start = b.find(ActStart) {
		ev := Event{Kind: EvStarted, Sandbox: start.Sandbox}
		if len(evicted) < needed {
			ev.Err, ev.Outcome, ev.Code = "exit status 1", api.OutcomeCrash, api.CodeFunction
			ev.Result = []byte(failure)
		}
		for _, a := range b.step(ev) {
			i := slices.IndexFunc(before, func(s *sandboxState) bool { return s.id == a.Sandbox })
			if a.Kind == ActClose && i >= 0 {
				evicted += strings.TrimPrefix(before[i].fnKey, "t/")[:1]
			}
		}
	}
	if exec := b.find(ActExec); exec != nil {
		return evicted, b.finish(id, exec.Sandbox)
	}
	return evicted, b.want(ActComplete).Completion
}

func TestAFullGPUEvictsOnlyWhatTheStartNeeds(t *testing.T) {
	for needed, want := range []string{"", "a", "ab"} {
		evicted, c := newGPUBed(t).call("f", gpuFull, needed)
		if evicted != want || c.Outcome != api.OutcomeOK {
			t.Errorf("evicted %q, want %q; completion %+v", evicted, want, c)
		}
	}
}

func TestWhichFailedStartsEvict(t *testing.T) {
	unchanged := func(*wire.Run) {}
	single := func(m *wire.Run) { m.Fn.SingleServer = true }
	minWarm := func(m *wire.Run) { m.Fn.MinWarm = 1 }
	for name, c := range map[string]struct {
		fn, failure      string
		neighbor, change func(*wire.Run)
		want             string
	}{
		"an import error":   {"f", "no module", unchanged, unchanged, ""},
		"the host's memory": {"f", "out of memory: used 165 of 128 MB", unchanged, unchanged, ""},
		"no accelerator":    {"f", gpuFull, unchanged, func(m *wire.Run) { m.Fn.Needs.Accelerator = "" }, ""},
		"a prewarm":         {"f", gpuFull, unchanged, func(m *wire.Run) { m.Prewarm = true }, ""},
		"a deployment":      {"f", gpuFull, unchanged, func(m *wire.Run) { m.Prewarm, m.Staged = true, true }, "a"},
		"others' min-warm":  {"f", gpuFull, minWarm, unchanged, ""},
		"its own min-warm":  {"b", gpuFull, minWarm, func(m *wire.Run) { m.Fn.Version++ }, "b"},
		"its single server": {"b", gpuFull, single, func(m *wire.Run) { m.Fn.Version++ }, ""},
	} {
		evicted, done := newGPUBed(t, c.neighbor).call(c.fn, c.failure, 1, c.change)
		hasStarted := done.Outcome == api.OutcomeOK
		if evicted != c.want || hasStarted != (c.want != "") {
			t.Errorf("%s: evicted %q, want %q; completion %+v", name, evicted, c.want, done)
		}
	}
}

func TestAModelThatNeverFitsDoesNotKeepEvicting(t *testing.T) {
	b := newGPUBed(t)
	b.call("a", "", 0) // it is in use
	if evicted, c := b.call("f", gpuFull, 9); evicted != "b" || c.Outcome != api.OutcomeCrash || c.SlotsInUse != 0 {
		t.Fatalf("evicted %q; completion %+v", evicted, c)
	}
	b.now = b.now.Add(time.Minute)
	b.step(Event{Kind: EvTick})
	if evicted, _ := b.call("f", gpuFull, 9); evicted != "" {
		t.Fatalf("evicted %q during the pause", evicted)
	}
	b.now = b.now.Add(gpuEvictionPause)
	b.step(Event{Kind: EvTick})
	if evicted, _ := b.call("f", gpuFull, 1); evicted != "a" || len(b.n.gpuEvictions) != 0 {
		t.Errorf("evicted %q after the pause; pauses after a start: %v", evicted, b.n.gpuEvictions)
	}
}

func TestAStickyCUDAErrorReplacesTheSandboxEachTime(t *testing.T) {
	const sticky = "AcceleratorError: CUDA error: device-side assert triggered"
	for name, c := range map[string]struct {
		message             string
		cpu, kept, replaced bool
	}{
		"a failed assertion": {message: sticky, replaced: true},
		"a bad address":      {message: "CUDA_ERROR_ILLEGAL_ADDRESS: an illegal memory access was", replaced: true},
		"a large batch":      {message: "OutOfMemoryError: CUDA out of memory"},
		"a relayed error":    {message: sticky, cpu: true},
		"--no-replace":       {message: sticky, kept: true},
	} {
		b := &failingBed{bed: newBed(t, func(c *Config) { c.Accelerator = "gpu-h200" })}
		b.change = func(m *wire.Run) {
			m.Fn.NoReplace = c.kept
			if !c.cpu {
				onGPU(m)
			}
		}
		b.run("first", "f", b.change)
		b.finish("first", b.up("f"))
		for range 2 {
			failed := b.call(Event{Outcome: api.OutcomeFunctionError, Code: api.CodeFunction, Result: []byte(c.message)})
			if replaced := b.call(Event{}) != failed; replaced != c.replaced {
				t.Errorf("%s: replaced: %v", name, replaced)
			}
		}
	}
}
