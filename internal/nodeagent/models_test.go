package nodeagent

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// serves reports a server of 10 GB with the models a and b of 4 GB, and c of 30 GB.
func (b *bed) serves(loaded ...string) {
	s := &api.ModelServer{MemoryMB: 10000, Parallel: 2}
	for _, m := range []api.ServedModel{{ID: "a", MemoryMB: 4000}, {ID: "b", MemoryMB: 4000},
		{ID: "c", MemoryMB: 30000}} {
		m.Name, m.Loaded = m.ID, slices.Contains(loaded, m.ID)
		s.Models = append(s.Models, m)
	}
	b.step(Event{Kind: EvServer, Server: s})
}

func (b *bed) chat(id, model string) {
	b.run(id, "x", func(m *wire.Run) {
		m.Fn, m.TimeoutMs, m.Exchange = api.FunctionOf("t", &api.ServedModel{ID: model}), 1e6, true
	})
}

func TestModelHasOneCopyWithItsServersPlaces(t *testing.T) {
	b := newBed(t, nil)
	b.serves()
	b.chat("1", "A:latest")
	sb := b.want(ActStart).Sandbox
	if b.chat("2", "a"); b.find(ActStart) != nil || b.find(ActComplete) != nil || b.n.MemUsedMB() != 4000 {
		t.Fatalf("the second call does not join the load: %v, %d MB", b.acts, b.n.MemUsedMB())
	}
	if b.chat("3", "a"); b.want(ActComplete).Completion.Code != api.CodeOverloaded {
		t.Errorf("a third call for two places: %v", b.acts)
	}
	b.serves("a")
	b.step(Event{Kind: EvStarted, Sandbox: sb})
	b.want(ActReport)
	if r := b.n.Heartbeat(b.now).Sandboxes; len(r) != 1 || r[0].Function != "model:a" ||
		r[0].Busy != 2 || r[0].Servers != 1 {
		t.Errorf("report %+v", r)
	}
}

func TestModelAboveTheMemoryEvictsAllIdleOnes(t *testing.T) {
	b := newBed(t, nil)
	b.serves("a", "b")
	b.chat("1", "a")
	sb := b.want(ActExec).Sandbox
	if b.chat("2", "c"); b.want(ActComplete).Completion.Code != api.CodeOverloaded || b.find(ActClose) != nil {
		t.Fatalf("while a is busy: %v", b.acts)
	}
	b.finish("1", sb)
	b.chat("3", "c")
	var unloaded []string
	for _, a := range b.acts {
		if a.Kind == ActClose {
			unloaded = append(unloaded, a.Key)
		}
	}
	if slices.Sort(unloaded); !slices.Equal(unloaded, []string{"a", "b"}) || b.find(ActStart) == nil {
		t.Errorf("unloaded %v: %v", unloaded, b.acts)
	}
}

func TestNodeFollowsItsServer(t *testing.T) {
	b := newBed(t, nil)
	if b.serves("b"); b.want(ActAdopt).Key != "b" {
		t.Fatalf("actions %v", b.acts)
	}
	b.now = b.now.Add(24 * time.Hour)
	if b.step(Event{Kind: EvTick}); b.find(ActClose) != nil {
		t.Errorf("the node expires a model: %v", b.acts)
	}
	if b.serves(); b.want(ActClose).Key != "" || b.n.MemUsedMB() != 0 {
		t.Errorf("after an unload from outside: %v, %d MB", b.acts, b.n.MemUsedMB())
	}
	if b.run("1", "function"); b.want(ActComplete).Completion.Code != api.CodeUnavailable {
		t.Errorf("a function on a model server: %v", b.acts)
	}
}

func TestSoloTimeLeavesOutOtherModelsTurns(t *testing.T) {
	b := newBed(t, nil)
	b.serves("a", "b")
	b.chat("1", "a")
	first := b.want(ActExec).Sandbox
	b.chat("2", "b")
	second := b.want(ActExec).Sandbox
	b.beginStream("1", first)
	b.now = b.now.Add(4 * time.Second)
	b.step(Event{Kind: EvExecuted, ID: "2", Sandbox: second, HTTP: &api.HTTPResponse{Status: 400}})
	if c := b.want(ActComplete).Completion; c.SoloMs != 0 {
		t.Errorf("a rejected request has a time of %v ms", c.SoloMs)
	}
	b.now = b.now.Add(time.Second)
	b.step(Event{Kind: EvStreamClosed, ID: "1", Outcome: api.OutcomeCanceled})
	if c := b.want(ActComplete).Completion; c.SoloMs < 2990 || c.SoloMs > 3010 || b.find(ActClose) != nil {
		t.Errorf("%v ms, want half of 4 s and 1 s, and the model to stay: %v", c.SoloMs, b.acts)
	}
}

// Both limits hold although the server has memory for all its models.
func TestLoadUnloadsTheModelThatItDisplaces(t *testing.T) {
	for weights, maxLoaded := range map[string]int{"same": 0, "": 1} {
		b := newBed(t, nil)
		b.step(Event{Kind: EvServer, Server: &api.ModelServer{
			MemoryMB: 10, Parallel: 1, MaxLoaded: maxLoaded, Models: []api.ServedModel{
				{Name: "a", MemoryMB: 1, Weights: weights, Loaded: true}, {Name: "b", MemoryMB: 1, Weights: weights},
			},
		}})
		b.chat("1", "a")
		sb := b.want(ActExec).Sandbox
		if b.chat("2", "b"); b.want(ActComplete).Completion.Code != api.CodeOverloaded {
			t.Fatalf("while a is busy: %v", b.acts)
		}
		b.finish("1", sb)
		if b.chat("3", "b"); b.want(ActClose).Key != "a" || b.find(ActStart) == nil {
			t.Errorf("at most %d loaded: %v", maxLoaded, b.acts)
		}
	}
}
