package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/proof"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// shop is a site that has never run the function "rare". Its hub, the zone "core", is no faster.
type shop struct {
	*bed
	rare    api.Function
	marks   api.Controls
	senders int
	// paddingMs is how long the padded receipt takes; 0 if none comes.
	paddingMs float64
	seq       uint64
}

func newShop(t *testing.T, change func(*shop)) *shop {
	s := &shop{marks: api.Controls{Anywhere: true}, senders: 2, paddingMs: 100}
	s.bed = newBed(t, func(c *Config) { c.Tier, c.Site = api.TierEdge, "shop" })
	s.rare, _ = s.view().Function("t/f")
	s.rare.Name = "rare"
	change(s)
	s.step(&Event{Kind: EvPredictor, Predictor: knowsNothing{}})
	s.step(&Event{Kind: EvFunctions, Functions: []api.Function{s.rare}, Marks: map[string]api.Controls{"t/rare": s.marks}})
	for range 2 {
		s.refresh()
		s.step(&Event{Kind: EvTick})
		pings := s.acts
		for i := range pings {
			receipt := &wire.Receipt{From: "core", ID: pings[i].ID}
			switch {
			case pings[i].Kind != ActPing, pings[i].Padded && s.paddingMs == 0:
				continue
			case pings[i].Padded:
				s.after(duration(s.paddingMs))
				receipt.Padding = "x"
			default:
				s.after(40 * time.Millisecond)
			}
			s.step(&Event{Kind: EvReceipt, Receipt: receipt})
			break
		}
	}
	s.refresh()
	return s
}

type knowsNothing struct{ byPayload }

func (knowsNothing) Estimate(_ *api.Request, cands []api.Candidate, out []api.Estimate) {
	for i := range cands {
		out[i] = defaultEstimate
	}
}

func (s *shop) refresh() {
	s.seq++
	s.node("a", 4, 1)
	s.step(&Event{Kind: EvGrant, Grant: &wire.Grant{
		ID: s.seq, From: "core", To: "z", Epoch: api.Epoch{Generation: 1}, Slots: 10, TTLMs: 1000, Senders: s.senders,
		ClockUs: s.now.UnixMicro(),
	}})
}

// reason begins a call of rare, and returns why it has left, or "".
func (s *shop) reason(change ...func(*api.Invocation)) string {
	s.seq++
	id := fmt.Sprint("i", s.seq)
	s.invoke(id, "rare", change...)
	d, _ := s.view().Decision(id)
	return d.Forward.Reason
}

func TestWhichFirstCallsGoToAColdHub(t *testing.T) {
	for name, change := range map[string]func(*shop){
		"":                func(*shop) {},
		"not anywhere":    func(s *shop) { s.marks = api.Controls{EagerForwarding: true, ForwardFirstCalls: true} },
		"the only site":   func(s *shop) { s.senders = 1 },
		"thin link":       func(s *shop) { s.paddingMs = 600 },
		"unmeasured link": func(s *shop) { s.paddingMs = 0 },
		"budget":          func(s *shop) { s.z.peers.budget.limit = 1 << 30 },
		"no site":         func(s *shop) { s.z.cfg.Site = "" },
	} {
		s := newShop(t, change)
		s.z.peers.grants["core"].proofs.Apply("t", &wire.Proofs{From: 1, List: []wire.Proof{{ID: 1, Seq: 1}}})
		if got := s.reason(); (got == record.ForwardWarming) != (name == "") || name != "" && got != "" {
			t.Errorf("%q: the reason is %q", name, got)
		}
	}
}

func TestALoneSiteAsksItsHubWhatIsWarm(t *testing.T) {
	if got := newShop(t, func(s *shop) { s.senders = 1 }).reason(); got != record.ForwardWarming {
		t.Errorf("the reason is %q", got)
	}
}

func TestStreamsStayAtTheSite(t *testing.T) {
	for name, request := range map[string]api.HTTPRequest{
		"":          {},
		"WebSocket": {Upgrade: "websocket"},
		"upload":    {Streamed: true},
		"events":    {Header: api.HTTPHeader{"Accept": {"application/json, text/event-stream"}}},
	} {
		s := newShop(t, func(*shop) {})
		if got := s.reason(func(inv *api.Invocation) { inv.HTTP = &request }); (got != "") != (name == "") {
			t.Errorf("%q: the reason is %q", name, got)
		}
	}
}

func TestAProofPricesTheResponseOnAThinLink(t *testing.T) {
	for bytes, want := range map[uint32]string{2000: record.ForwardMiss, 30e6: "", wire.StreamBytes: ""} {
		s := newShop(t, func(s *shop) { s.paddingMs, s.senders = 600, 1 })
		s.z.peers.grants["core"].proofs.Apply("t", &wire.Proofs{
			From: 1, List: []wire.Proof{{ID: proof.ID(&s.rare, &api.Invocation{}), Seq: 1, Bytes: bytes}},
		})
		if got := s.reason(); got != want {
			t.Errorf("with a response of %d bytes, the reason is %q, want %q", bytes, got, want)
		}
	}
}

func TestAMissFillsOnlyFreeMemoryAtOnce(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		s := newShop(t, func(s *shop) {
			if isFull {
				s.rare.MemoryMB = s.report("a", 4, 1).MemMB
			}
		})
		reason := s.reason()
		starts := strings.Contains(text(s.acts), prewarmPrefix)
		if reason == "" || starts == isFull {
			t.Errorf("full: %v; the reason is %q: %s", isFull, reason, text(s.acts))
		}
	}
}

func TestASurveyIsNotRepeatedSoon(t *testing.T) {
	s := newShop(t, func(s *shop) { s.paddingMs = 600 })
	for wait, isDue := range map[time.Duration]bool{time.Minute: false, 2 * time.Hour: true} {
		copied := s.z.peers.grants["core"].link
		if got := copied.Survey(s.now.Add(wait)); got != isDue {
			t.Errorf("after %v, a survey is due: %v", wait, got)
		}
	}
}
