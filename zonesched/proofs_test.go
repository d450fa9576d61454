package zonesched

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/proof"
)

func TestWhichFirstCallsFollowAProof(t *testing.T) {
	type setup struct {
		cfg    *Config
		f      api.Function
		marks  api.Controls
		proofs wire.Proofs
	}
	for name, change := range map[string]func(*setup){
		"":                       func(*setup) {},
		"function of 0.8.0":      func(s *setup) { s.marks.ForwardFirstCalls = false },
		"no eager forwarding":    func(s *setup) { s.marks.EagerForwarding = false },
		"host network":           func(s *setup) { s.f.Network = api.NetworkHost },
		"pinned":                 func(s *setup) { s.f.Sites = []string{"core", "z"} },
		"no forward_by_proofs":   func(s *setup) { s.cfg.ForwardByProofs = false },
		"withdrawn":              func(s *setup) { s.proofs.List[0].RunMs = 0 },
		"from an earlier leader": func(s *setup) { s.proofs.Epoch = api.Epoch{} },
	} {
		w := learnedEdge(t)
		s := setup{cfg: &w.z.cfg, marks: api.Controls{EagerForwarding: true, ForwardFirstCalls: true}}
		s.f, _ = w.view().Function("t/f")
		s.f.Name = "rare"
		s.proofs = wire.Proofs{Epoch: api.Epoch{Generation: 1}, From: 1}
		s.proofs.List = []wire.Proof{{ID: proof.ID(&s.f, &api.Invocation{}), Seq: 1, RunMs: 300}}
		change(&s)
		w.step(&Event{Kind: EvFunctions, Functions: []api.Function{s.f}, Marks: map[string]api.Controls{"t/rare": s.marks}})
		w.leaves("asks")
		w.step(&Event{Kind: EvForwardDone, ID: "asks", Response: &wire.Response{
			ID: "asks", Proofs: &s.proofs, Timing: wire.Timing{RunMs: 120},
		}})
		w.invoke("first", "rare")
		d, _ := w.view().Decision("first")
		if left := d.Forward.Zone != ""; left != (name == "") || left != strings.Contains(d.Explain(), "has worked in") {
			t.Errorf("%q: %s", name, d.Explain())
		}
	}
}
