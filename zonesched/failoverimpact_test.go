package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// Only callers of this zone that were there before the new leader felt the change.
func TestWhatCallersFeelOfANewLeader(t *testing.T) {
	b, _ := afterFailover(t)
	waited := func(i *api.Invocation) { i.WaitedMs = ms(b.z.term.LedFor(b.now)) + 70 }
	b.invoke("waited", "f", waited)
	b.done("waited", "near", func(c *wire.Completion) { c.RunMs = 20 })
	b.invoke("late", "f", waited, func(i *api.Invocation) { i.BudgetMs = 2 })
	b.after(term.ReportTimeout)
	b.done("late", "near")
	b.invoke("failed", "f", waited)
	b.done("failed", "near", func(c *wire.Completion) { c.Outcome, c.Code = api.OutcomeInternal, api.CodeInternal })
	b.invoke("new", "f")
	b.done("new", "near")
	b.invoke("nobody waits", "f", waited, again)
	b.done("nobody waits", "near")
	f := b.view().FailoverImpact()
	if f.Calls != 3 || f.Late != 1 || f.Failed != 1 || f.WaitedMs != ms(2*term.ReportTimeout)+70-10 {
		t.Errorf("felt %+v", f)
	}
}
