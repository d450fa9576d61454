package zonesched

import (
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/places"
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

func TestSiteTakesProofsOnlyFromTrustedPlaces(t *testing.T) {
	for name, c := range map[string]struct {
		place   places.Place
		trusted bool
	}{
		"hub":         {places.New("", "", false), true},
		"region":      {places.New("eu", api.SiteRegion, false), true},
		"edge site":   {places.New("plant", "", false), false},
		"joined site": {places.New("kiosk", "", true), false},
	} {
		w := learnedEdge(t)
		if !w.leaves("c") || find(w.acts, ActForward, "c").Call.ProofsFrom != 1 {
			t.Fatalf("no call asks for proofs: %s", text(w.acts))
		}
		sender := w.z.peers.grants["core"]
		sender.place = c.place
		proofs := &wire.Proofs{Epoch: sender.epoch, From: 1, List: []wire.Proof{{ID: 7, Seq: 1, RunMs: 300}}}
		w.step(&Event{Kind: EvForwardDone, ID: "c", Response: &wire.Response{ID: "c", Proofs: proofs}})
		if taken := sender.proofs.Of("t", 7).RunMs > 0; taken != c.trusted {
			t.Errorf("%s: proof taken: %t", name, taken)
		}
		if w.responded("c", api.CodeOK).Proofs != nil {
			t.Errorf("%s: the caller gets the proofs", name)
		}
	}
}

func TestWhichCallsGetAProof(t *testing.T) {
	type setup struct {
		cfg    *Config
		marks  *api.Controls
		inv    api.Invocation
		code   api.Code
		result string
	}
	for name, change := range map[string]func(*setup){
		"":                     func(*setup) {},
		"not asked":            func(s *setup) { s.inv.ProofsFrom = 0 },
		"not forwarded":        func(s *setup) { s.inv.Forwarded = "" },
		"no forward_by_proofs": func(s *setup) { s.cfg.ForwardByProofs = false },
		"no eager forwarding":  func(s *setup) { s.marks.EagerForwarding = false },
		"failure":              func(s *setup) { s.code = api.CodeFunction },
		"client error":         func(s *setup) { s.result = `{"statusCode":404}` },
		"large result":         func(s *setup) { s.result = strings.Repeat("1", 16<<10+1) },
	} {
		b := newBed(t, nil)
		b.node("a", 8, 1)
		f := b.z.fleet.fns["t/f"]
		f.marks.EagerForwarding = true
		s := setup{cfg: &b.z.cfg, marks: &f.marks}
		s.inv = api.Invocation{ID: "c", Tenant: "t", Function: "f", Forwarded: "shop", ProofsFrom: 1}
		change(&s)
		b.step(&Event{Kind: EvShares, Shares: []api.Share{{From: "shop", To: "z", Permille: 1000}}})
		grant := find(b.step(&Event{Kind: EvTick}), ActGrant, "").Grant
		b.step(&Event{Kind: EvArrive, Call: &s.inv, GrantID: grant.ID, GrantEpoch: grant.Epoch})
		b.done("c", "a", func(m *wire.Completion) {
			m.Code = s.code
			m.Result = []byte(s.result)
		})
		got := b.responded("c", s.code).Proofs
		want := &wire.Proofs{Epoch: b.z.Epoch(), From: 1}
		want.List = []wire.Proof{{ID: proof.ID(f.spec, &s.inv), Seq: 1, RunMs: 10, Bytes: 2048}}
		proven := got != nil && got.List[0].RunMs > 0
		if proven != (name == "") {
			t.Errorf("%q: %+v", name, got)
		} else if proven && !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
