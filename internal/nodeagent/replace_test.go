package nodeagent

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

// failingBed runs calls of f, which is prepared and has the warm sandbox 1.
type failingBed struct {
	*bed
	change func(*wire.Run)
	calls  int
}

func newFailingBed(t *testing.T, change func(*wire.Run)) *failingBed {
	b := &failingBed{bed: newBed(t, func(c *Config) { c.Slots, c.MemoryMB = 8, 800 }), change: change}
	if change == nil {
		b.change = func(*wire.Run) {}
	}
	b.run("first", "f", b.change)
	b.finish("first", b.up("f"))
	return b
}

// begin returns the ActExec of a call.
func (b *failingBed) begin(id string) *Action {
	b.t.Helper()
	if b.run(id, "f", b.change); b.find(ActStart) != nil {
		b.step(Event{Kind: EvStarted, Sandbox: b.want(ActStart).Sandbox})
	}
	return b.want(ActExec)
}

// call completes a call with result, and returns its sandbox.
func (b *failingBed) call(result Event) uint64 {
	b.t.Helper()
	b.calls++
	exec := b.begin(fmt.Sprint(b.calls))
	result.Kind, result.ID, result.Sandbox = EvExecuted, exec.ID, exec.Sandbox
	b.step(result)
	b.step(Event{Kind: EvAck, Epoch: b.n.epoch, IDs: []string{result.ID}})
	return result.Sandbox
}

var failure = Event{Outcome: api.OutcomeFunctionError, Code: api.CodeFunction}

func TestAFailingSandboxIsReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		result                      Event
		single, noReplace, replaced bool
	}{
		"errors":          {result: failure, replaced: true},
		"status 500":      {result: Event{Status: StatusServerError}, replaced: true},
		"Retry-After":     {result: Event{Status: StatusRetryLater}},
		"turned off":      {result: failure, noReplace: true},
		"cancellations":   {result: Event{Outcome: api.OutcomeCanceled}},
		"timeouts":        {result: Event{Outcome: api.OutcomeTimeout}},
		"a single server": {result: failure, single: true},
	} {
		b := newFailingBed(t, func(m *wire.Run) { m.Fn.SingleServer, m.Fn.NoReplace = c.single, c.noReplace })
		for i := range 10 {
			if b.call(c.result) != 1 {
				t.Errorf("%s: replaced after %d failures", name, i)
			}
		}
		if replaced := b.call(Event{}) != 1; replaced != c.replaced || len(b.n.pool.all) != 1 {
			t.Errorf("%s: replaced: %v; %d sandboxes", name, replaced, len(b.n.pool.all))
		}
	}
}

func TestDeliberateRejectionsDoNotHideFailures(t *testing.T) {
	b := newFailingBed(t, nil)
	for range maxFailures {
		b.call(Event{Status: StatusRetryLater})
		b.call(failure)
	}
	if b.call(Event{}) == 1 {
		t.Error("it was not replaced")
	}
}

func TestAReplacedServerFinishesItsCallsAndStreams(t *testing.T) {
	b := newFailingBed(t, func(m *wire.Run) { m.Fn.Web, m.Fn.Concurrency = &api.Web{}, 4 })
	b.begin("long")
	for range maxFailures {
		b.call(failure)
	}
	if b.call(Event{}) == 1 {
		t.Error("it still takes calls")
	}
	if b.step(Event{Kind: EvExecuted, ID: "long", Sandbox: 1, Streams: true}); b.n.pool.byID[1] == nil {
		t.Fatal("it was closed before its stream")
	}
	b.step(Event{Kind: EvStreamClosed, ID: "long"})
	if a := b.want(ActClose); a.Sandbox != 1 || a.Replaced != "t/f@1" {
		t.Errorf("got %+v", a)
	}
}

func TestCallsAvoidAFailingSandbox(t *testing.T) {
	b := newFailingBed(t, func(m *wire.Run) { m.Fn.NoReplace = true }) // even then
	b.begin("busy")
	b.call(Event{})
	b.finish("busy", 1)
	if broken := b.call(failure); b.call(Event{}) == broken {
		t.Error("the next call got the sandbox that has failed")
	}
}

func TestARetryStartsAnotherSandboxOnce(t *testing.T) {
	b := newFailingBed(t, func(m *wire.Run) { m.Tag = 1 })
	first := b.call(failure)
	b.change = func(m *wire.Run) { m.Tag, m.Call = 1, *callid.Again(&m.Call, callid.Retry(1)) }
	if b.call(failure) == first {
		t.Error("the retry ran in the same sandbox")
	}
	for range api.MaxRetries {
		b.now = b.now.Add(time.Minute)
		b.call(failure)
	}
	if b.n.coldStarts != 2 {
		t.Errorf("%d starts, want 2", b.n.coldStarts)
	}
}

func TestFailuresCauseFewStarts(t *testing.T) {
	for name, c := range map[string]struct{ oneGoodIn, starts int }{
		"it fails everywhere": {math.MaxInt, 2},
		"bad input":           {maxFailures + 2, 9}, // at first, and after 0, 0.5, 1.5, 3.5, 7.5, 15.5, 31.5 and 47.5 minutes
	} {
		b := newFailingBed(t, nil)
		for i := 1; b.now.Sub(t0) < time.Hour; i++ {
			b.now = b.now.Add(time.Second)
			if b.step(Event{Kind: EvTick}); i%c.oneGoodIn == 0 {
				b.call(Event{})
			} else {
				b.call(failure)
			}
		}
		if int(b.n.coldStarts) != c.starts {
			t.Errorf("%s: %d starts in an hour, want %d", name, b.n.coldStarts, c.starts)
		}
	}
}
