package globald

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
)

func auditPage(t *testing.T, r *wire.QueryReply) (page api.AuditPage) {
	t.Helper()
	text, err := r.JSON()
	if err == nil {
		err = json.Unmarshal(text, &page)
	}
	if err != nil {
		t.Fatal(err)
	}
	return page
}

// While a replica is old, changes work without records, and only the first one waits for a check.
func TestRecordsBeginAfterAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln, leads, ctx := &idleListener{closed: make(chan struct{})}, make(chan bool, 8), t.Context()
		cfg := raftlog.DefaultConfig()
		cfg.ID, cfg.Peers, cfg.Dir = "a", map[string]string{"a": ln.Addr().String()}, t.TempDir()
		self, checks, old := &replica{ctx: ctx, log: slog.New(slog.DiscardHandler)}, 0, true
		var err error
		if self.raft, err = raftlog.Open(cfg, raftlog.Deps{
			Log: self.log, Listener: ln, LeaderChanged: func(_ string, mine bool) { leads <- mine },
			CheckReaders: func(context.Context, int, []string) error {
				if checks++; old {
					return fmt.Errorf("%w: an old replica", api.ErrInvalid)
				}
				return nil
			},
		}); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = self.raft.Close(ctx) }()
		for !<-leads {
		}
		a := &auditLog{self: self}
		change := func(n int) api.AuditPage {
			t.Helper()
			cmd := catalog.Command{
				Kind: catalog.PutPolicy, RequestID: strconv.Itoa(n), Policy: map[string]string{"k": strconv.Itoa(n)},
				Stamp: &catalog.Stamp{Author: "forged", Verified: true},
			}
			if r, err := a.commit(ctx, cmd, "ci", false); err != nil || r.Err() != nil {
				t.Fatal(r, err)
			}
			return auditPage(t, a.page(ctx, &wire.Query{Arg: "{}"}))
		}
		change(1)
		if page := change(2); len(page.Records) != 0 || page.Off == "" || checks != 1 {
			t.Errorf("with an old replica: %+v after %d checks", page, checks)
		}
		old = false
		a.check(ctx)
		change(2) // a retry
		page := change(3)
		if r := page.Records; page.Off != "" || len(r) != 1 || r[0].Detail != "2 -> 3" ||
			r[0].Author != "ci" || r[0].Verified {
			t.Errorf("after the upgrade: %+v", page)
		}
	})
}
