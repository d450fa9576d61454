package sim

import (
	"fmt"
	"hash/fnv"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/storytest"
	"github.com/rubato-faas/rubato/zonesched"
)

// everything is the world of several, with what the published scenarios leave out: lost messages, idempotent functions,
// sandboxes that stay warm, priorities, tenants, affinity keys, budgets, labels, and functions that need most of a
// node's memory.
func everything(seed uint64) Config {
	cfg := several(seed)
	cfg.Loss, cfg.Record = .005, true
	cfg.Functions[0].Spec.Idempotent = true
	cfg.Functions[1].Spec.MinWarm = 2
	cfg.Functions[1].Spec.Objective = api.Objective{Deadline: 300 * time.Millisecond, PriceWeight: 20, MissWeight: 50}
	large := functionOf(3, 150*time.Millisecond)
	large.Spec.Tenant, large.Spec.MemoryMB, large.Spec.Needs.Tags = "u", 900, []string{"big"}
	quick := functionOf(4, 5*time.Millisecond)
	quick.Spec.Tenant, quick.Spec.DelayOff, quick.Spec.Objective.Share = "v", true, .99
	cfg.Functions = append(cfg.Functions, large, quick)
	for z := range cfg.Zones {
		zone := &cfg.Zones[z]
		zone.Core.Records, zone.Core.MaxWaiting = 1<<15, 64
		zone.Core.WhenLate = []string{zonesched.LateRun, zonesched.LateForward, zonesched.LateReject}[z]
		zone.Nodes[0].Core.PricePerHour, zone.Nodes[0].Core.Tags = .2, []string{"big"}
		for i := range zone.Nodes {
			zone.Nodes[i].Core.CacheBytes = 24 << 20
		}
		for f, perS := range []float64{3: 2, 4: 40} {
			if perS > 0 {
				cfg.Streams = append(cfg.Streams, Stream{
					Function: f, Zone: z, PerS: perS, Objects: -1, BudgetMs: 4000, Affinity: 3, PayloadBytes: 30_000,
				})
			}
		}
	}
	for i := range cfg.Streams {
		cfg.Streams[i].Priority = []uint8{0, 2, 9}[i%3]
	}
	return cfg
}

// writeDecisions writes all decisions of a zone's scheduler since the beginning: which call, when, where, and with
// which outcome. It leaves out reasons and messages, whose wording may change.
func (s *shard) writeDecisions(w io.Writer) {
	records, _ := s.core.Inspect().Decisions(1, 1<<20)
	for i := range records {
		d, chosen := &records[i], ""
		if d.Best >= 0 {
			chosen = d.Candidates[d.Best].Node
		}
		fmt.Fprintf(w, "%s %d %s %q %q %q %d %q %s %q %v\n", d.ID, d.At.UnixNano(), d.Kind, chosen, d.Forward.Zone,
			d.Hedge.Node, d.Started.UnixNano(), d.Timing.Node, d.Start, d.Code, d.TotalMs)
	}
}

// writeSteps covers what has no record, such as prewarming: the time of each step, its number of actions, and what has
// completed on which node.
func (s *shard) writeSteps(w io.Writer) {
	for i := range s.steps {
		step := &s.steps[i]
		fmt.Fprintln(w, step.At.UnixNano(), len(step.Actions))
		if step.Event.Kind == zonesched.EvCompletion {
			fmt.Fprintln(w, step.Event.Completion.ID, step.Event.Completion.Node)
		}
	}
}

// failover replaces the zone's scheduler, as if its process was killed. The next one has had the nodes' reports, like
// a standby. The zone's own asynchronous calls are sent again. All other callers get an error.
func (s *shard) failover(t *testing.T) {
	core := s.cfg.Zones[s.index].Core
	core.Seed = 1
	next, err := zonesched.New(core)
	if err != nil {
		t.Error(err)
		return
	}
	epoch, calls, away := s.core.Epoch(), map[string]*api.Invocation{}, map[string]bool{}
	epoch.Revision++
	s.core = next
	for i := range s.steps {
		switch ev := &s.steps[i].Event; ev.Kind {
		case zonesched.EvFunctions, zonesched.EvHeartbeat, zonesched.EvTick:
			s.core.Step(s.steps[i].At, ev, nil)
		case zonesched.EvArrive:
			calls[ev.Call.ID] = ev.Call
		}
		for _, a := range s.steps[i].Actions {
			if id, forwarded := strings.CutPrefix(a, "forward "); forwarded {
				id, _, _ = strings.Cut(id, " ")
				away[id] = true
			}
		}
	}
	s.predictor.publish()
	s.step(&zonesched.Event{Kind: zonesched.EvLead, Epoch: epoch})
	for i := range s.calls.slots {
		c := &s.calls.slots[i]
		switch inv := calls[c.id]; {
		case !c.live:
		case inv.Async && c.home < 0 && !away[c.id]:
			again := *inv
			again.WaitedMs = ms(s.now - c.arrived)
			s.step(&zonesched.Event{Kind: zonesched.EvArrive, Call: &again})
		default:
			s.respond(&wire.Response{ID: c.id, Code: api.CodeUnavailable, Message: "the leader was killed"})
		}
	}
}

// Moving code within a core must not change decisions. So those of a world in which nearly everything happens must
// match the hashes in the file. For an intended change of decisions, rewrite the file with -update.
func TestDecisionsStayAsTheyWere(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		needtest.Lacks(t, "the expected hashes are those of amd64; other processors round differently")
	}
	var out strings.Builder
	for seed := uint64(1); seed <= 2; seed++ {
		cfg := everything(seed)
		w, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		lines := make([]string, len(w.shards)) // zones run in parallel
		for z, s := range w.shards {
			sums := fnv.New64a()
			for i, m := range []string{
				zonesched.ModeCanary, zonesched.ModeShadow, zonesched.ModeOn, zonesched.ModeOff, zonesched.ModeOn,
			} {
				at := time.Duration(2+z+3*i) * time.Second
				w.At(z, at, func() { w.Command(z, "rubato", zonesched.Mode{Kind: m, Share: -1}) })
			}
			w.At(z, time.Duration(7+z)*time.Second, func() {
				s.writeDecisions(sums)
				s.failover(t)
			})
			w.At(z, 17*time.Second, func() {
				s.writeDecisions(sums)
				s.writeSteps(sums)
				c := s.core.Inspect().Counters()
				lines[z] = fmt.Sprintf("seed %d zone %d: %016x of %d steps; after the failover %d calls, %d delayed, %d queued, "+
					"%d refused, %d forwarded, %d hedged, %d prewarmed, %d retried, %d sent again, %d nodes lost\n", seed, z,
					sums.Sum64(), len(s.steps), c.Accepted, c.Delayed, c.Queued, c.Rejected, c.ForwardedOut, c.Hedged,
					c.Prewarmed, c.Retries, c.Resent, c.NodesLost)
			})
		}
		w.Run(17 * time.Second)
		for _, line := range lines {
			out.WriteString(line)
		}
		if v := w.Violation(); v != "" {
			t.Error(v)
		}
	}
	storytest.Same(t, "testdata/decisions.txt", out.String())
}
