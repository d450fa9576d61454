package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
)

// logCluster is a bus with the zones edge and core, one whose leader runs 0.4.0, and one that is silent. The zones
// have a current node, one of 0.4.0 and a silent one.
type logCluster struct{ messaging.Bus }

func (b logCluster) client(zone string) *Client {
	log := slog.New(slog.DiscardHandler)
	return New(zone, Deps{
		Conn: messaging.NewConn(context.Background(), b, log), Log: log,
		Leads: func() bool { return false }, Linked: func(context.Context) error { return nil },
		Functions: func(tenant string) []api.Function { return []api.Function{{Tenant: tenant, Name: "f"}} },
	})
}

func (b logCluster) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if strings.Contains(subject, ".silent.") {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if strings.HasSuffix(subject, ".logs") {
		return nodeReply(strings.Split(subject, ".")[4], data)
	}
	var q wire.Query
	var reply any
	err := wire.Decode(data, &q)
	switch zone := strings.Split(subject, ".")[2]; {
	case subject == wire.SubjectStatus:
		reply = json.RawMessage(`{"Zones": [{"Name": "edge"}, {"Name": "core"}, {"Name": "silent"}]}`)
	case q.Kind == "printers":
		reply = []string{"new", "silent"}
	default:
		var f wire.LogFilter
		if err = json.Unmarshal([]byte(q.Arg), &f); err == nil {
			reply, err = b.client(zone).PullLogs(ctx, f)
		}
	}
	text, _ := json.Marshal(reply)
	return wire.Encode(wire.NewQueryReply(&q, text, err))
}

func nodeReply(node string, data []byte) ([]byte, error) {
	var pull wire.LogsPull
	err := wire.Decode(data, &pull)
	if err != nil {
		return nil, err
	}
	logs := wire.Logs{Lines: []wire.LogLine{
		{Function: "f", Node: node, UnixMs: 20}, {Function: "f", Node: node, UnixMs: 30},
	}}
	return wire.Encode(&logs)
}

func TestLogsOfAllZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := logCluster{}.client("edge")
		page, err := c.Logs(t.Context(), "", wire.LogFilter{Tenant: "t", SinceMs: 15, Last: 20})
		var got []string
		for _, l := range page.Lines {
			got = append(got, fmt.Sprint(l.UnixMs, " ", l.Zone, " ", l.Node, " ", l.Function))
		}
		want := []string{"20 core new f", "20 edge new f", "30 core new f", "30 edge new f"}
		if err != nil || !slices.Equal(got, want) || page.Truncated {
			t.Errorf("got %q, want %q; truncated: %t, %v", got, want, page.Truncated, err)
		}
		if !slices.Equal(page.Missing, []string{"core/silent", "edge/silent", "silent"}) {
			t.Errorf("missing %q", page.Missing)
		}

		page, err = c.Logs(t.Context(), "core", wire.LogFilter{Tenant: "t", Last: 1})
		if err != nil || len(page.Lines) != 1 || page.Lines[0].UnixMs != 30 || page.Lines[0].Zone != "core" ||
			!page.Truncated {
			t.Errorf("the last entry of one zone: %+v, %v", page, err)
		}
		if _, err = c.Logs(t.Context(), "silent", wire.LogFilter{Tenant: "t"}); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("no zone replies: %v", err)
		}
	})
}
