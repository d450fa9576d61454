package asyncq

import (
	"errors"
	"fmt"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestAboveTheQuotaLettersStayAndOnlyFailingFunctionsAreRejected(t *testing.T) {
	t.Parallel()
	catalog := policies{"f": {}, "g": {}}
	c := newBed(t, func(c *Config) { c.DeadLetters.MaxCount = 2 }).lead(catalog)
	const failures = 2 + failingStreak
	for i := range failures {
		if err := c.q.Admit(c.ctx, catalog, call("new")); err != nil {
			t.Fatalf("after %d failures: %v", i, err)
		}
		c.accept(fmt.Sprint("i", i))
		c.run("f", boom)
		c.drained()
	}
	if l := c.drained(); len(l) != failures || c.q.Counters.Dropped.Load() != 0 {
		t.Errorf("%d dead letters, and %d dropped", len(l), c.q.Counters.Dropped.Load())
	}
	isRejected := func() bool { return errors.Is(c.q.Admit(c.ctx, catalog, call("new")), api.ErrOverloaded) }
	polltest.Until(t, "f is rejected", isRejected)
	other, repaired := call("other"), call("repaired")
	other.Function = "g"
	repaired.Version = 2
	c.must(errors.Join(c.q.Admit(c.ctx, catalog, other), c.q.Admit(c.ctx, catalog, repaired)))

	polltest.Until(t, "a probe passes", func() bool { return !isRejected() })
	c.accept("probe")
	c.run("f", wire.Response{})
	polltest.Until(t, "f is accepted again", func() bool {
		isRejected() // may be a probe
		return !isRejected()
	})
}

func TestAQuotaOfZeroKeepsNoLetterAndRejectsNothing(t *testing.T) {
	t.Parallel()
	c := newBed(t, func(c *Config) { c.DeadLetters.MaxCount = 0 }).lead(nil)
	for i := range failingStreak + 1 {
		c.accept(fmt.Sprint("i", i))
		c.run("f", boom)
		c.drained()
	}
	if l := c.drained(); len(l) != 0 || c.q.Counters.Dropped.Load() != failingStreak+1 {
		t.Errorf("dead letters %+v, and %d dropped", l, c.q.Counters.Dropped.Load())
	}
	c.must(c.q.Admit(c.ctx, policies{"f": {}}, call("new")))
}
