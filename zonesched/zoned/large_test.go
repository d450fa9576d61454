package zoned

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
)

// A standby lists all nodes, although they do not fit into one message even if it is compressed.
func TestStandbyListsMoreNodesThanFitIntoAMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes, functions = 1000, 6
		b := newBed(t)
		leader := b.scheduler("a", func(c *Config, _ *Deps) { c.Sched.NodeTimeout = time.Hour })
		standby := b.scheduler("b", nil)
		random := rand.NewChaCha8([32]byte{})
		for _, i := range rand.New(random).Perm(nodes) {
			hb := &wire.Heartbeat{Zone: "z", Node: fmt.Sprintf("n%04d", i), Boot: 1, Slots: 1, HTTP: true}
			for range functions {
				noise := make([]byte, 200) // long names do not compress, so few of them are enough
				_, _ = random.Read(noise)
				name := "t/f" + base64.RawURLEncoding.EncodeToString(noise) + "@1"
				hb.Sandboxes = append(hb.Sandboxes, wire.SandboxReport{Function: name, State: api.SandboxWarm, Idle: 1})
			}
			leader.sched.post(zonesched.Event{Kind: zonesched.EvHeartbeat, Heartbeat: hb})
		}
		b.must(leader.sched.Wait(b.ctx, func() {}))
		all, err := standby.Admin.Nodes(b.ctx, "z")
		b.must(err)
		raw, err := json.Marshal(all)
		b.must(err)
		if wire.NewQueryReply(&wire.Query{TakesZip: true}, raw, nil).Code != api.CodeTooLarge {
			t.Error("the nodes fit into one message")
		}
		if len(all) != nodes {
			t.Fatalf("%d nodes, want %d", len(all), nodes)
		}
		for i := range all {
			if all[i].Name != fmt.Sprintf("n%04d", i) || len(all[i].Sandboxes) != functions {
				t.Fatalf("node %d is %s, with %d functions", i, all[i].Name, len(all[i].Sandboxes))
			}
		}
		for _, s := range []*instance{leader, standby} {
			short, err := s.Admin.ShortNodes(b.ctx, "z")
			wrong := func(n zoneview.Node) bool { return n.Sandboxes != nil || n.IdleSandboxes != functions }
			if i := slices.IndexFunc(short, wrong); len(short) != nodes || i >= 0 {
				t.Errorf("the short list has %d nodes, and the first wrong one is %d: %v", len(short), i, err)
			}
		}
	})
}

// If the table is not announced, the zone grants room by its own rows, and views still show all rows.
func TestSharesComeWithTheCatalogue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		table := []api.Share{
			{Class: api.AllClasses, From: "x", To: "y", Permille: 10}, {Class: api.AllClasses, From: "y", To: "z", Permille: 10},
		}
		granted := make(chan struct{}, 1)
		_, err := b.bus.Subscribe(wire.SubjectGrants("y"), "", func(*messaging.Msg) {
			select {
			case granted <- struct{}{}:
			default:
			}
		})
		b.must(err)
		s := b.scheduler("a", nil)
		b.share(table[1:])
		b.send(b.bus, wire.SubjectAnnounce, &wire.Announce{PullShares: true})
		polltest.Until(t, "the zone grants room", func() bool { return len(granted) > 0 })
		shown := func() []api.Share { return b.view(s).Shares }
		if got := shown(); !slices.Equal(got, table[1:]) {
			t.Errorf("without a coordinator, the view has %v", got)
		}
		_, err = b.bus.Subscribe(wire.SubjectStatus, "", func(m *messaging.Msg) {
			status, err := json.Marshal(map[string]any{"shares": table})
			b.send(b.bus, m.Reply, wire.NewQueryReply(&wire.Query{}, status, err))
		})
		b.must(err)
		polltest.Until(t, "the view has the whole table", func() bool { return slices.Equal(shown(), table) })
	})
}
