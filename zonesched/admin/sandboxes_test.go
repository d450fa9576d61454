package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
)

// sandboxCluster is logCluster, where each node but the silent one has a sandbox.
type sandboxCluster struct {
	logCluster
	nodes []string
}

func (b sandboxCluster) client(zone string) *Client {
	log := slog.New(slog.DiscardHandler)
	return New(zone, Deps{
		Conn: messaging.NewConn(context.Background(), b, log), Log: log,
		Leads: func() bool { return false }, Linked: func(context.Context) error { return nil },
	})
}

func (b sandboxCluster) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	switch zone := strings.Split(subject, ".")[2]; {
	case zone != "edge" && zone != "core" || strings.Contains(subject, ".silent."):
		return b.logCluster.Request(ctx, subject, data)
	case strings.HasSuffix(subject, ".sandboxes"):
		return wire.Encode(&wire.Sandboxes{List: []wire.Sandbox{{AgeMs: 7}}})
	default:
		text, err := json.Marshal(b.client(zone).PullSandboxes(ctx, "t/f", b.nodes))
		return wire.Encode(wire.NewQueryReply(&wire.Query{}, text, err))
	}
}

func TestSandboxesOfAllZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := sandboxCluster{nodes: []string{"n1", "silent", "n1"}} // a node is named once for each version
		got := b.client("edge").Sandboxes(t.Context(), "t/f")
		want := []wire.Sandbox{{Zone: "core", Node: "n1", AgeMs: 7}, {Zone: "edge", Node: "n1", AgeMs: 7}}
		if !slices.Equal(got.List, want) || got.Truncated ||
			!slices.Equal(got.Missing, []string{"core/silent", "edge/silent", "silent"}) {
			t.Errorf("got %+v", got)
		}
		for i := range sandboxNodes {
			b.nodes = append(b.nodes, fmt.Sprint("m", i))
		}
		if got = b.client("edge").Sandboxes(t.Context(), "t/f"); len(got.List) != 2*sandboxNodes || !got.Truncated {
			t.Errorf("%d sandboxes, truncated: %v", len(got.List), got.Truncated)
		}
	})
}
