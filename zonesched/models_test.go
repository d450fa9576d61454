package zonesched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

var llama = api.ServedModel{Name: "llama", ID: "llama:latest", MemoryMB: 4000}

// attach reports a server with one place in each model.
func (b *bed) attach(name string, models ...api.ServedModel) {
	b.attachServer(name, &api.ModelServer{MemoryMB: 8000, Parallel: 1, Models: models})
}

func (b *bed) attachServer(name string, s *api.ModelServer) {
	hb := b.report(name, s.Slots(), 0)
	hb.Server = s
	hb.MemMB, hb.HTTP, hb.ClassName, hb.Class = 8000, true, name, api.HardwareClass(name)
	hb.Labels, hb.Sandboxes = api.Labels{Runs: []string{api.RunsModels}}, nil
	for _, m := range s.Models {
		hb.Labels.Models = append(hb.Labels.Models, m.Name)
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
}

func (b *bed) discover(owner string) {
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{api.FunctionOf(owner, &llama)}})
}

func (b *bed) chat(id, owner string) []Action {
	return b.invoke(id, api.ModelFunction("llama"), func(inv *api.Invocation) { inv.ModelOwner = owner })
}

func TestModelServersRunNoFunctions(t *testing.T) {
	b := newBed(t, nil)
	b.attach("gpu", llama)
	b.invoke("1", "f")
	if a := b.responded("1", api.CodeUnavailable); !strings.Contains(a.Message, "only model servers") {
		t.Errorf("message %q", a.Message)
	}
}

func TestWaitingCallsFailWhenTheLastServerLosesTheModel(t *testing.T) {
	b := newBed(t, nil)
	b.discover("lab")
	b.attach("gpu", llama)
	b.chat("1", "lab")
	b.ran("1", "gpu")
	b.chat("2", "lab")
	b.attach("gpu")
	if a := b.responded("2", api.CodeUnavailable); !strings.Contains(a.Message, "has the model llama") {
		t.Errorf("message %q", a.Message)
	}
}

func TestOldAndNewOwnerShareALoadedModel(t *testing.T) {
	b := newBed(t, nil)
	b.discover("old")
	b.discover("new")
	b.attach("gpu", llama)
	b.chat("1", "old")
	if acts := b.chat("2", "new"); find(acts, ActRun, "2") != nil {
		t.Fatalf("two calls in one place: %s", text(acts))
	}
	b.step(&Event{Kind: EvFunctions, Deleted: []string{"old/" + api.ModelFunction("llama")}})
	acts := b.done("1", "gpu", func(c *wire.Completion) {
		c.Sandboxes = []wire.SandboxReport{{Function: "model:llama", Idle: 1, Servers: 1, MemoryMB: 4000}}
	})
	if d, _ := b.view().Decision("2"); find(acts, ActRun, "2") == nil || d.Freed.Slot.Sandbox != "warm" ||
		b.z.Check() != nil {
		t.Errorf("%s, in %q; %v", text(acts), d.Freed.Slot.Sandbox, b.z.Check())
	}
}

func TestModelQueueIsLimitedByItsOwnRunTime(t *testing.T) {
	b := newBed(t, nil)
	b.discover("t")
	b.attach("gpu", llama)
	b.node("cpu", 1, 0)
	b.z.fleet.fns["t/"+api.ModelFunction("llama")].runMs.add(10_000)
	for i := range 62 { // one runs, and the last one waits for 10 minutes
		if acts := b.chat(fmt.Sprint(i), "t"); find(acts, ActRespond, fmt.Sprint(i)) != nil {
			t.Fatalf("call %d: %s", i, text(acts))
		}
	}
	b.chat("late", "t")
	b.responded("late", api.CodeOverloaded)
	b.invoke("function", "f")
	b.ran("function", "cpu")
}

func TestServersGetDistinctClassesInAnyOrder(t *testing.T) {
	const servers = 40
	up, down := newBed(t, nil), newBed(t, nil)
	for i := range 2 * servers { // a class may change with the next report
		up.attach(fmt.Sprint("gpu", i%servers), llama)
		down.attach(fmt.Sprint("gpu", servers-1-i%servers), llama)
	}
	classes := map[uint8]bool{}
	for name, n := range up.z.fleet.byName {
		if classes[n.spec.class] = true; down.z.fleet.byName[name].spec.class != n.spec.class {
			t.Errorf("schedulers disagree about %s", name)
		}
	}
	if len(classes) != servers || up.z.Check() != nil {
		t.Errorf("%d classes; %v", len(classes), up.z.Check())
	}
}

func TestModelThatFailsToLoadIsTriedOnEachServerOnce(t *testing.T) {
	b := newBed(t, nil)
	b.discover("t")
	b.attach("a", llama)
	b.attach("b", llama)
	fail := func(id, node string, attempt uint8) []Action {
		return b.done(id, node, func(c *wire.Completion) {
			c.Outcome, c.Code, c.Message, c.RunMs = api.OutcomeFunctionError, api.CodeFunction, "damaged", 0
			c.Attempt, c.Sandboxes = attempt, []wire.SandboxReport{{Function: "model:llama"}}
		})
	}
	bad := find(b.chat("1", "t"), ActRun, "1").Node
	other := map[string]string{"a": "b", "b": "a"}[bad]
	fail("1", bad, 0)
	b.ran("1", other)
	b.after(time.Second)
	if acts := b.chat("2", "t"); find(acts, ActRun, "2") != nil {
		t.Errorf("the next call does not wait for the other server: %s", text(acts))
	}
	if fail("1", other, 1); b.responded("1", api.CodeFunction).Message != "damaged" {
		t.Error("the caller does not get the server's message")
	}
}

func TestCallsGoOnlyToZonesWithTheirModel(t *testing.T) {
	b := newBed(t, nil)
	b.discover("t")
	b.attach("gpu", llama)
	b.chat("1", "t")
	b.step(&Event{Kind: EvGrant, Grant: &wire.Grant{ID: 1, From: "cpus", To: "z", Slots: 9, TTLMs: 1000}})
	if acts := b.chat("2", "t"); find(acts, ActForward, "2") != nil {
		t.Fatalf("forwarded to a zone without servers: %s", text(acts))
	}
	full := &wire.Grant{From: "gpus", To: "z", TTLMs: 1000, Models: b.z.grantor.totalCapacity(b.now).Models}
	b.step(&Event{Kind: EvGrant, Grant: full})
	b.attach("gpu")
	if a := find(b.acts, ActForward, "2"); a == nil || a.To != "gpus" {
		t.Errorf("not forwarded to the only zone with the model: %s", text(b.acts))
	}
}

// Both limits hold although the server has memory for all its models.
func TestLoadWaitsForTheModelThatItDisplaces(t *testing.T) {
	first, second := llama, api.ServedModel{Name: "long", ID: "long", MemoryMB: 1000}
	for _, maxLoaded := range []int{0, 1} {
		if first.Weights, second.Weights = "", ""; maxLoaded == 0 {
			first.Weights, second.Weights = "w", "w"
		}
		b := newBed(t, nil)
		b.discover("t")
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{api.FunctionOf("t", &second)}})
		b.attachServer("gpu", &api.ModelServer{
			MemoryMB: 8000, Parallel: 1, MaxLoaded: maxLoaded, Models: []api.ServedModel{first, second},
		})
		b.chat("1", "t")
		b.invoke("2", api.ModelFunction("long"))
		b.ran("2", "")
		b.done("1", "gpu", idleLlama)
		if b.ran("2", "gpu"); !slices.Equal(find(b.acts, ActRun, "2").Run.Evict, []string{"model:llama"}) {
			t.Errorf("at most %d loaded: %s", maxLoaded, text(b.acts))
		}
	}
}

func idleLlama(c *wire.Completion) {
	c.Sandboxes = []wire.SandboxReport{{Function: "model:llama", Idle: 1, Servers: 1, MemoryMB: 4000}}
}

func TestModelRunsOnlyAsManyCallsAsItCan(t *testing.T) {
	b, serial := newBed(t, nil), llama
	serial.Parallel = 1
	b.discover("t")
	b.attachServer("gpu", &api.ModelServer{MemoryMB: 8000, Parallel: 4, Models: []api.ServedModel{serial}})
	b.chat("1", "t")
	b.ran("1", "gpu")
	b.chat("2", "t")
	b.ran("2", "")
}
