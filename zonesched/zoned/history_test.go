package zoned

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// What callers felt when a leader failed is known even after the next leader has failed, too.
func TestHistoryOfLeadersOutlivesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		first := b.scheduler("a", nil)
		second, third := b.scheduler("b", nil), b.scheduler("c", nil)
		w := b.worker("n1", 2, first, second, third)
		w.holdAll()
		got := b.ask(b.ctx, third, invocation("i1"))
		polltest.Until(t, "it runs", func() bool { return len(w.ran()) == 1 })
		first.Kill()
		polltest.Until(t, "a standby leads", func() bool { return second.leads() || third.leads() })
		if third.leads() {
			second, third = third, second
		}
		<-time.After(100 * time.Millisecond)
		w.finish("i1")
		if a := b.answer(got); a.Code != api.CodeOK {
			t.Fatalf("%+v", a)
		}
		<-time.After(historyDelay + time.Second)
		second.Kill()
		polltest.Until(t, "the other one leads", third.leads)

		v := b.view(third)
		if len(v.Leaders) != 3 || v.Leaders[0].Leader != "a" || v.Leaders[1].Leader != second.cfg.Name ||
			v.Leaders[2].Leader != third.cfg.Name || !v.Leaders[1].Since.After(v.Leaders[0].Since) {
			t.Fatalf("the leaders were %+v", v.Leaders)
		}
		f := v.Leaders[1].Impact
		if f == nil || f.Calls != 1 || f.WaitedMs <= 0 || f.Late+f.Failed != 0 {
			t.Errorf("callers felt %+v", f)
		}
	})
}
