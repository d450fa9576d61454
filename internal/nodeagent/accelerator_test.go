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
	b := &gpuBed{bed: newBed(t, func(c *Config) { c.Accelerator, c.MemoryMB, c.Slots = "gpu-h200", 1000, 4 })}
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
	for _, pause := range []time.Duration{10, 40, 160, 600, 600} {
		evictedAt := b.now
		b.call("b", "", 0)
		b.call("a", "", 0, func(m *wire.Run) { m.Fn.MinWarm = 1 })
		b.now = evictedAt.Add((pause - 1) * time.Second)
		b.step(Event{Kind: EvTick})
		if evicted, _ := b.call("f", gpuFull, 9); evicted != "" {
			t.Fatalf("evicted %q during the pause of %d s", evicted, pause)
		}
		b.now = b.now.Add(maxBackoff)
		if evicted, _ := b.call("f", gpuFull, 9); evicted != "b" {
			t.Fatalf("evicted %q after the pause of %d s", evicted, pause)
		}
	}
	b.now = b.now.Add(maxBackoff)
	if b.call("f", "", 0); len(b.n.gpuEvictions) != 0 {
		t.Errorf("pauses after a start: %v", b.n.gpuEvictions)
	}
}

// failStart fails the start of a call's sandbox on a full GPU.
func (b *gpuBed) failStart(id string) {
	b.step(Event{
		Kind: EvStarted, Sandbox: b.n.runs[id].sb.id, Err: gpuFull, Outcome: api.OutcomeCrash, Code: api.CodeFunction,
	})
}

func TestACallWaitsForItsBusySandboxIfNoOtherFits(t *testing.T) {
	b := newGPUBed(t)
	b.run("1", "b", onGPU)
	busy := b.want(ActExec).Sandbox
	b.run("2", "b", onGPU)
	b.failStart("2")
	if b.find(ActComplete) != nil || b.find(ActStart) != nil || len(b.n.pool.all) != 3 || len(b.n.failures) != 0 {
		t.Fatalf("the call does not wait; %d sandboxes, failures %v", len(b.n.pool.all), b.n.failures)
	}
	if held := b.n.held(b.n.runs["2"]); held != api.LentShare {
		t.Errorf("the queued call holds %d thousandths of a slot", held)
	}
	b.finish("1", busy)
	if exec := b.want(ActExec); exec.ID != "2" || exec.Sandbox != busy {
		t.Fatalf("%v", exec)
	}
	if c := b.finish("2", busy); c.Outcome != api.OutcomeOK || c.SlotsInUse != 0 {
		t.Errorf("completion %+v", c)
	}
}

func TestAQueuedCallStartsASandboxWhenTheBusyOneCrashes(t *testing.T) {
	b := newGPUBed(t)
	b.run("1", "b", onGPU)
	busy := b.want(ActExec).Sandbox
	b.run("2", "b", onGPU)
	b.failStart("2")
	b.step(Event{Kind: EvExecuted, ID: "1", Sandbox: busy, Broken: true, Outcome: api.OutcomeCrash})
	if start := b.want(ActStart); start.Run.Call.ID != "2" || !start.GPUFull {
		t.Errorf("%v", start)
	}
}

func TestABurstOnAFullGPUEvictsForOneCopy(t *testing.T) {
	for _, fits := range []bool{true, false} {
		b := newGPUBed(t)
		b.call("f", "no module", 9) // prepares its artifact
		b.call("b", "", 0)          // it is in use
		b.run("x", "f", onGPU)
		b.run("y", "f", onGPU)
		b.run("z", "f", onGPU)
		b.failStart("y")
		if b.find(ActStart) != nil {
			t.Fatal("restarted while an earlier copy starts")
		}
		b.failStart("x")
		start := *b.want(ActStart)
		b.failStart("z")
		if !start.GPUFull || len(b.n.pool.all) != 3 {
			t.Fatalf("%+v with %d sandboxes", start, len(b.n.pool.all))
		}
		if fits {
			b.step(Event{Kind: EvStarted, Sandbox: start.Sandbox})
			b.finish("x", start.Sandbox)
			b.finish("y", start.Sandbox)
			if c := b.finish("z", start.Sandbox); c.Outcome != api.OutcomeOK {
				t.Errorf("completion %+v", c)
			}
		} else {
			b.failStart("x")
		}
		if len(b.n.order) != 0 {
			t.Errorf("fits: %v; %d calls are left", fits, len(b.n.order))
		}
	}
}

func TestABurstEvictsAsMuchAsOneCallWould(t *testing.T) {
	b := newGPUBed(t)
	b.call("f", "no module", 9) // prepares its artifact
	b.run("x", "f", onGPU)
	b.run("y", "f", onGPU)
	b.failStart("x") // evicts a
	b.failStart("x") // waits for y
	b.failStart("y") // evicts b
	start := b.want(ActStart).Sandbox
	b.step(Event{Kind: EvStarted, Sandbox: start})
	for _, id := range []string{"y", "x"} {
		if c := b.finish(id, start); c.Outcome != api.OutcomeOK {
			t.Errorf("completion %+v", c)
		}
	}
}

func TestASteadyLoadDoesNotPileUpBehindAModelThatNeverFits(t *testing.T) {
	b := newGPUBed(t)
	b.call("f", gpuFull, 9) // evicts all that it can
	async := func(m *wire.Run) { m.Call.Async = true }
	b.run("0", "f", onGPU, async)
	for i := range 20 { // a later copy starts whenever one fails
		b.now = b.now.Add(3 * time.Second)
		b.run(fmt.Sprint("k", i), "f", onGPU, async)
		oldest := slices.IndexFunc(b.n.order, func(r *run) bool { return r.phase == phaseStart })
		b.failStart(b.n.order[oldest].m.Call.ID)
		if len(b.n.order) > 3 {
			t.Fatalf("%d calls wait after %d failed starts", len(b.n.order), i+1)
		}
	}
}

func TestABurstWaitsForItsLastCopyAlsoAfterAnOutage(t *testing.T) {
	b := newGPUBed(t)
	for range 6 {
		b.call("f", gpuFull, 9)
		b.now = b.now.Add(maxBackoff)
	}
	for _, id := range []string{"w", "x", "y"} {
		b.run(id, "f", onGPU)
	}
	loading := b.want(ActStart).Sandbox
	b.failStart("w")
	b.run("z", "f", onGPU) // in the slot that w has lent
	if c := b.find(ActComplete); c != nil {
		t.Fatalf("completion %+v while a copy loads", c.Completion)
	}
	b.now = b.now.Add(maxBackoff)
	b.failStart("x")
	b.failStart("z")
	b.step(Event{Kind: EvStarted, Sandbox: loading})
	for _, id := range []string{"y", "w", "x", "z"} {
		if c := b.finish(id, loading); c.Outcome != api.OutcomeOK {
			t.Errorf("completion %+v", c)
		}
	}
}

func TestAQueuedCallWaitsForTheMemoryOfADrainingSandbox(t *testing.T) {
	b := newGPUBed(t)
	shared := func(m *wire.Run) { m.Fn.Concurrency = 2 }
	b.run("1", "f", onGPU, shared)
	draining := b.up("f")
	b.run("2", "f", onGPU, shared)
	b.run("3", "f", onGPU, shared)
	b.failStart("3")
	b.step(Event{
		Kind: EvExecuted, ID: "1", Sandbox: draining, Outcome: api.OutcomeFunctionError, Code: api.CodeFunction,
		Result: []byte("CUDA error: device-side assert triggered"),
	})
	if start := b.find(ActStart); start != nil {
		t.Fatalf("%v while the old sandbox holds the memory", start)
	}
	b.finish("2", draining)
	if start := b.want(ActStart); start.Run.Call.ID != "3" || !start.GPUFull {
		t.Errorf("%v", start)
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
