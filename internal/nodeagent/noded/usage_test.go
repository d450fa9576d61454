package noded

import (
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	usage "github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/messaging"
)

func TestUsageSurvivesARestartWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t, func(*api.Function, *sandbox.Call) (*sandbox.Result, error) { return &sandbox.Result{}, nil })
		stop, _ := b.start()
		b.run("i1")
		b.completion("i1")
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		reports := make(chan usage.Report, 1)
		b.subscribe(wire.SubjectLeader("z", "query"), func(m *messaging.Msg) {
			var q wire.Query
			var r usage.Report
			if err := errors.Join(wire.Decode(m.Data, &q), json.Unmarshal([]byte(q.Arg), &r)); err != nil {
				t.Error(err)
			}
			b.send(m.Reply, &wire.QueryReply{Data: []byte(`{"received": 1, "stored": 1}`)})
			reports <- r
		})
		<-time.After(time.Second) // the next boot needs another number
		b.start()
		select {
		case r := <-reports:
			if r.Epoch != epoch || r.Batch != 1 || len(r.Rows) != 1 || r.Rows[0].Calls != 1 {
				t.Errorf("report %+v, want the call", r)
			}
		case <-b.ctx.Done():
			t.Error("no report")
		}
	})
}
