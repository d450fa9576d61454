package globald

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
)

func TestOnlyNewFunctionsGetEagerForwarding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, 1, nil, nil)
		change := func(cmd catalog.Command, want bool) {
			t.Helper()
			if r := b.control(cmd); r.Code != api.CodeOK {
				t.Fatalf("%v: %+v", cmd, r)
			}
			all := request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z", 0))
			if got := all.Published["t/f"].Controls.EagerForwarding; got != want {
				t.Errorf("after %v with the request %q: eager forwarding is %v", cmd, cmd.RequestID, got)
			}
		}
		b.artifact(function("f"))
		put := func(id string) catalog.Command {
			return catalog.Command{Kind: catalog.PutFunction, RequestID: id, Function: function("f")}
		}
		change(put("restore-1"), false)
		change(put("update"), false)
		change(catalog.Command{Kind: catalog.DeleteFunction, Tenant: "t", Name: "f"}, false)
		change(put("first"), true)
		change(put("first"), true) // a retry, although the function exists now
		change(put("second"), true)
		if backup := request[wire.CatalogChanges](b, wire.SubjectCatalog, &wire.CatalogPull{Reads: 7}); backup.Rev == 0 {
			t.Errorf("the backup command of 0.7.0 is rejected: %+v", backup)
		}
		change(catalog.Command{Kind: catalog.SetEagerForwarding, Tenant: "t", Name: "f", Controls: &api.Controls{}}, false)
		change(put("third"), false)
	})
}

func TestMarksWaitForAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln, leads, ctx := &idleListener{closed: make(chan struct{})}, make(chan bool, 8), t.Context()
		cfg := raftlog.DefaultConfig()
		cfg.ID, cfg.Peers, cfg.Dir = "a", map[string]string{"a": ln.Addr().String()}, t.TempDir()
		reads := catalog.EagerVersion - 1
		self := &replica{ctx: ctx, log: slog.New(slog.DiscardHandler)}
		var err error
		self.raft, err = raftlog.Open(cfg, raftlog.Deps{
			Log: self.log, Listener: ln, LeaderChanged: func(_ string, mine bool) { leads <- mine },
			CheckReaders: func(_ context.Context, version int, _ []string) error {
				if version > reads {
					return fmt.Errorf("%w: an old replica", api.ErrInvalid)
				}
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = self.raft.Close(ctx) }()
		for !<-leads {
		}
		s := newCatalogService(self, nil)
		for ; reads <= catalog.LogVersion; reads++ {
			cmd := catalog.Command{Kind: catalog.PutFunction, Function: function("f")}
			s.addMarks(ctx, &cmd)
			if cmd.Version() > reads || cmd.EagerIfNew != (reads >= 8) || (len(cmd.Marks) > 0) != (reads >= 9) {
				t.Errorf("replicas read version %d: version %d, %v, %v", reads, cmd.Version(), cmd.EagerIfNew, cmd.Marks)
			}
		}
	})
}
