package zoned

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// far is another zone that takes one call and grants room under an epoch.
type far struct {
	b        *bed
	calls    chan wire.Invoke
	resumed  chan wire.Invoke
	revision int64
	subs     []messaging.Subscription
}

func newFar(b *bed) *far {
	f := &far{b: b, calls: make(chan wire.Invoke, 8), resumed: make(chan wire.Invoke, 8), revision: 1}
	for subject, to := range map[string]chan wire.Invoke{
		wire.SubjectForward("far"): f.calls, wire.SubjectForwardResume("far"): f.resumed,
	} {
		sub, err := b.bus.Subscribe(subject, "", func(m *messaging.Msg) {
			var i wire.Invoke
			b.must(wire.Decode(m.Data, &i))
			to <- i
			if to == f.resumed {
				b.send(b.bus, m.Reply, &wire.Response{ID: i.Call.ID, Result: []byte("far")})
			}
		})
		b.must(err)
		f.subs = append(f.subs, sub)
	}
	b.t.Cleanup(f.vanish)
	return f
}

// vanish ends the zone, or the link to it.
func (f *far) vanish() {
	for _, s := range f.subs {
		f.b.must(s.Stop())
	}
	f.subs = nil
}

func (f *far) grant(slots int) {
	f.b.send(f.b.bus, wire.SubjectGrants("z"), &wire.Grant{
		ID: 1, From: "far", To: "z", Epoch: api.Epoch{Generation: 1, Revision: f.revision}, Slots: slots, TTLMs: 60_000,
	})
}

// take fills the zone of lead and returns the first call that comes here.
func (f *far) take(lead *instance) (sent wire.Invoke, got chan *wire.Response) {
	b := f.b
	w := b.worker("n1", 1, lead)
	w.holdAll()
	b.ask(b.ctx, lead, invocation("runs"))
	polltest.Until(b.t, "it runs", func() bool { return len(w.ran()) == 1 })
	f.grant(1)
	responses := map[string]chan *wire.Response{}
	for i := 0; sent.Call.ID == ""; i++ { // the grant may still be under way, and a new leader holds calls briefly
		id := fmt.Sprint("i", i)
		responses[id] = b.ask(b.ctx, lead, invocation(id))
		select {
		case sent = <-f.calls:
		case <-time.After(50 * time.Millisecond):
		case <-b.ctx.Done():
			b.t.Fatal("nothing was forwarded")
		}
	}
	return sent, responses[sent.Call.ID]
}

// The link to the other zone is cut while it has a call. Nobody can tell whether the call has run, so it is not
// repeated.
func TestForwardedCallIsInDoubtWithoutALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		lead := b.scheduler("a", func(c *Config, _ *Deps) { c.AskAfter = 50 * time.Millisecond })
		f := newFar(b)
		_, got := f.take(lead)
		f.vanish()
		if a := b.answer(got); a.Code != api.CodeUnavailable || a.Rejected || !strings.Contains(a.Message, "may or may not") {
			t.Errorf("%+v", a)
		}
	})
}

// A zone fails over while it has a call of this one. The call goes on at its next leader, under the same id. This zone
// was disconnected meanwhile, and says so: perhaps the call has ended.
func TestForwardedCallGoesOnAtTheNextLeaderThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		var cuts atomic.Uint64
		lead := b.scheduler("a", func(_ *Config, d *Deps) { d.Cuts = cuts.Load })
		f := newFar(b)
		sent, got := f.take(lead)
		cuts.Add(1)
		f.revision++
		f.grant(0)
		select {
		case again := <-f.resumed:
			if again.Call.ID != sent.Call.ID || !again.Call.MayHaveEnded {
				t.Errorf("it is %+v now, was %+v", again.Call, sent.Call)
			}
		case <-b.ctx.Done():
			t.Fatal("the call is lost")
		}
		if a := b.answer(got); a.Code != api.CodeOK || string(a.Result) != "far" {
			t.Errorf("%+v", a)
		}
	})
}

// A forwarded asynchronous call completes, but its leader fails before it writes the record. The next leader has the
// result from the other zone, and does not run the call again.
func TestForwardedAsyncCallRunsOnce(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	b.fn.Sites = []string{"far"}
	q := b.queue(func(c *asyncq.Config) { c.AckWait = 200 * time.Millisecond })
	withQueue := func(_ *Config, d *Deps) { d.Async = q }
	lead := b.scheduler("a", withQueue)
	standby := b.scheduler("b", withQueue)
	f := newFar(b)
	b.must(lead.Sessions.InvokeAsync(b.ctx, invocation("i1", func(i *api.Invocation) { i.Async = true })))
	var sent wire.Invoke
	polltest.Until(t, "the call is forwarded", func() bool {
		f.grant(1)
		select {
		case sent = <-f.calls:
		default:
		}
		return sent.Call.ID != ""
	})
	b.send(b.bus, wire.SubjectForwardKept("z"), &wire.Kept{
		Call: sent.Call.Keyed, Response: &wire.Response{ID: "i1", Result: []byte("kept")},
	})
	name, epoch, _ := lead.Leader()
	_, err := standby.deps.Elector.Depose(b.ctx, membership.Leadership{Leader: name, Epoch: epoch})
	b.must(err)
	if a := b.ended(standby, "i1"); string(a.Result) != "kept" {
		t.Errorf("result %+v", a)
	}
}
