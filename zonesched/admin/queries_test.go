package admin

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/activity"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

var update = flag.Bool("update", false, "rewrite testdata/queries.txt")

// queryLog is a bus that records the queries to leaders.
type queryLog struct {
	messaging.Bus
	lines strings.Builder
}

func (l *queryLog) Request(_ context.Context, subject string, data []byte) ([]byte, error) {
	var q wire.Query
	if err := wire.Decode(data, &q); err != nil {
		return nil, err
	}
	if subject != wire.SubjectStatus {
		fmt.Fprintf(&l.lines, "%s %q\n", q.Kind, q.Arg)
	}
	return wire.Encode(wire.NewQueryReply(&q, []byte("null"), nil))
}

// Leaders of other releases read these bytes. Add lines to the file, but change none.
func TestQueriesKeepTheirEncoding(t *testing.T) {
	bus, log := &queryLog{}, slog.New(slog.DiscardHandler)
	c := New("z", Deps{
		Conn: messaging.NewConn(t.Context(), bus, log), Log: log, Leads: func() bool { return false },
		Linked: func(context.Context) error { return nil }, Functions: func(string) []api.Function { return nil },
		Sign: func([]byte) ([]byte, error) {
			bus.lines.WriteString("signed ")
			return []byte{1}, nil
		},
	})
	sendAllQueries(t.Context(), t, c)
	const file = "testdata/queries.txt"
	if *update {
		if err := os.WriteFile(file, []byte(bus.lines.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || bus.lines.String() != string(want) {
		t.Errorf("%s differs (%v):\n%s", file, err, &bus.lines)
	}
}

func sendAllQueries(ctx context.Context, t *testing.T, c *Client) {
	t.Helper()
	ok := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
	}
	r := &api.Resource{Tenant: "t", Name: "r", Rev: 7}
	ok(c.Zone(ctx, "z"))
	ok(c.DrainZone(ctx, "z", true))
	ok(ask(ctx, c, "z", QueryFindCall, CallLookup{Tenant: "t", ID: "id", Cancel: true}))
	ok(c.Tenants(ctx, 1))
	ok(c.Model(ctx, "z", false))
	c.LLM(ctx)
	ok(c.LiveModels(ctx, "z", true))
	ok(c.Flush(ctx, "z"))
	ok(c.Nodes(ctx, "z"))
	ok(c.LargestNodes(ctx, "z"))
	ok(c.Node(ctx, "z", "n"))
	ok(c.Drain(ctx, "z", "n", false))
	ok(c.Drain(ctx, "z", "n", true))
	ok(c.Modes(ctx, "z"))
	ok(c.SetMode(ctx, "z", "off", "t/f"))
	ok(c.SetPolicy(ctx, "z", "fixed-delay", time.Second))
	ok(c.Trial(ctx, "z"))
	ok(c.StartTrial(ctx, "z", api.TrialPlan{Policies: []string{"random"}}))
	ok(c.StopTrial(ctx, "z"))
	ok(c.Hour(ctx, "z", "t/f"))
	ok(c.Use(ctx, "z", "t/f"))
	ok(c.Routes(ctx, "z", "t/f"))
	c.Sandboxes(ctx, "t/f")
	ok(c.Limits(ctx, "z", "t/f"))
	ok(c.Prewarm(ctx, "z", "t/f", 2))
	ok(c.Stage(ctx, "z", "id", nil, true))
	ok(c.Explain(ctx, "z", "id"))
	ok(c.Decisions(ctx, "z", 5))
	ok(c.Calls(ctx, "z", 0))
	ok(c.Timeline(ctx, "z", 5, "t"))
	ok(c.Summary(ctx, activity.Scope{Minutes: 5}))
	ok(c.Search(ctx, &activity.Filter{Limit: 5}))
	ok(c.CallLog(ctx, "other", CallRef{}))
	ok(c.Logs(ctx, "other", wire.LogFilter{Tenant: "t"}))
	ok(c.Logs(ctx, "z", wire.LogFilter{Tenant: "t"}))
	ok(c.Schedules(ctx, "z", "t"))
	ok(c.Schedule(ctx, "z", "t", "s"))
	ok(c.RunSchedule(ctx, "z", "t", "s"))
	ok(c.Brokers(ctx, "z", "t"))
	ok(c.Sources(ctx, "z", "t"))
	ok(nil, c.CheckSource(ctx, "z", r))
	ok(c.AwaitSource(ctx, "z", r))
	ok(c.SkipSource(ctx, "z", r))
	ok(c.AwaitSecret(ctx, "z", r))
	ok(nil, c.AwaitRevision(ctx, []string{"z"}, 7)[0])
	ok(c.Reach(ctx, 7))
	c.Rejected("t", api.CodeDenied, "no")
	c.ReportRejections(ctx)
	ok(c.HasCall(ctx, "z", "id"))
	ok(c.HeldCalls(ctx, "other", api.Epoch{Generation: 1, Revision: 2}))
	ok(c.ResendResults(ctx, "z"))
	ok(nil, c.Serving(ctx))
	ok(ask(ctx, c, "z", QueryApplies, query.Name{Tenant: "t", Name: "shop"}))
	letters, one := c.Letters("z"), LetterQuery{Tenant: "t", ID: "id"}
	ok(letters.Count(ctx, LetterQuery{Tenant: "t", Function: "f"}))
	ok(letters.List(ctx, LetterQuery{Tenant: "t", After: "id", Limit: 5}))
	ok(letters.Get(ctx, one))
	ok(letters.Payload(ctx, one))
	ok(letters.Resend(ctx, one))
	ok(nil, letters.Delete(ctx, one))
	ok(c.Problems(ctx, "z"))
	ok(ask(ctx, c, "z", QueryRuns, "t/f"))
	ok(c.Certificates(ctx, "z", Renewal{Machine: "m", Certificates: api.Certificates{"cert.pem": "x"}}))
	ok(c.ShortNodes(ctx, "z"))
	ok(ask(ctx, c, "z", QueryLetterTotal, query.None{}))
}

// A relay passes only the queries that it knows.
func TestShortNodesOfAJoinedSiteUseTheFullQuery(t *testing.T) {
	bus := &queryLog{}
	sites := []api.Resource{{Site: &api.Site{Zones: []string{"shop"}}}}
	c := New("z", Deps{
		Conn:      messaging.NewConn(t.Context(), bus, slog.New(slog.DiscardHandler)),
		Resources: func(api.ResourceKind, string) []api.Resource { return sites },
	})
	if _, err := c.ShortNodes(t.Context(), "shop"); err != nil || bus.lines.String() != "nodes \"from \"\n" {
		t.Errorf("sent %s: %v", &bus.lines, err)
	}
}
