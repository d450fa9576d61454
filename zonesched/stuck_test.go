package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

func TestStuckFunctionLeavesHeadroom(t *testing.T) {
	delayOff := func(f *api.Function) { f.DelayOff = true }
	for name, c := range map[string]struct {
		slots, sandboxes, want      int
		declared, alone, unmeasured bool
		sinceSlow                   int // calls since one of a second has succeeded; 0: there was none
		wait                        time.Duration
	}{
		"memory":        {slots: 32, sandboxes: 8, wait: 1500 * time.Millisecond, want: 7},
		"slots":         {slots: 8, sandboxes: 32, declared: true, wait: 1500 * time.Millisecond, want: 7},
		"just busy":     {slots: 8, sandboxes: 8, wait: 500 * time.Millisecond, want: 8},
		"slow before":   {slots: 8, sandboxes: 8, sinceSlow: 40, wait: 1500 * time.Millisecond, want: 8},
		"far slower":    {slots: 8, sandboxes: 8, sinceSlow: 40, wait: 5 * time.Second, want: 7},
		"slow long ago": {slots: 8, sandboxes: 8, sinceSlow: 100, wait: 1500 * time.Millisecond, want: 7},
		"no neighbor":   {slots: 8, sandboxes: 8, alone: true, wait: 1500 * time.Millisecond, want: 8},
		"not measured":  {slots: 8, sandboxes: 8, unmeasured: true, wait: 1500 * time.Millisecond, want: 8},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWired(t, 1, c.sandboxes, delayOff, func(cfg *nodeagent.Config) {
				cfg.Slots, cfg.ByUse = c.slots, !c.declared
			})
			f := w.z.fleet.fns["t/f"]
			if !c.alone {
				w.z.fleet.fns["t/deadline"].arrival(w.now)
				w.z.reindex()
			}
			if !c.unmeasured {
				w.call("")
				w.z.fleet.fns["t/f"].newVersion = false // these starts take no time, and are not measured
			}
			if c.sinceSlow > 0 {
				w.begin("slow", "key")
				w.endAfter("slow", time.Second, api.OutcomeOK)
			}
			for range c.sinceSlow {
				w.call("")
			}
			for i := range 20 {
				w.begin(fmt.Sprint("c", i), "")
				if i == 3 {
					w.tickAfter(c.wait)
				}
			}
			if f.h.refs != c.want || w.hasProblem("t/f is stuck") != (c.want == 7) {
				t.Fatalf("%d calls run; problems: %v", f.h.refs, w.view().Problems(w.now))
			}
			if d, _ := w.view().Decision("c19"); strings.Contains(d.Explain(), "is stuck") != (c.want == 7) {
				t.Error(d.Explain())
			}
			for i := range 20 {
				w.end(fmt.Sprint("c", i))
			}
			w.tickAfter(stuckFor)
			if f.stuck.isStuck {
				t.Error("it has not recovered")
			}
		})
	}
}

func TestOneSlowCallIsNotStuck(t *testing.T) {
	w := newWired(t, 1, 2, func(f *api.Function) { f.DelayOff = true })
	w.z.fleet.fns["t/deadline"].arrival(w.now)
	w.z.reindex()
	w.call("")
	w.z.fleet.fns["t/f"].newVersion = false // these starts take no time, and are not measured
	w.begin("slow", "")
	w.tickAfter(1500 * time.Millisecond)
	if w.begin("next", "") == "" {
		t.Error("the next call waits")
	}
}

func TestStuckFunctionRunsOneCall(t *testing.T) {
	w := newWired(t, 1, 2, func(f *api.Function) { f.DelayOff = true })
	w.z.fleet.fns["t/deadline"].arrival(w.now)
	w.z.reindex()
	w.call("")
	w.z.fleet.fns["t/f"].newVersion = false // these starts take no time, and are not measured
	w.begin("a", "")
	w.begin("b", "")
	w.tickAfter(1500 * time.Millisecond)
	w.end("a")
	w.end("b")
	w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{ID: "other", Tenant: "t", Function: "deadline"}})
	if !w.z.fleet.fns["t/f"].stuck.isStuck || w.begin("c", "") == "" {
		t.Errorf("%+v, %v", w.z.fleet.fns["t/f"].stuck, w.in)
	}
}

func TestCallsJoinAStuckServerOnAnAccelerator(t *testing.T) {
	w := gpuNode(t, 4)
	w.z.fleet.fns["t/other"].arrival(w.now)
	w.z.reindex()
	w.begin("a", "")
	w.begin("b", "")
	w.tickAfter(1500 * time.Millisecond)
	if f := w.z.fleet.fns["t/f"]; !f.stuck.isStuck || w.begin("c", "") == "" {
		t.Errorf("%+v, %v", f.stuck, w.in)
	}
}
