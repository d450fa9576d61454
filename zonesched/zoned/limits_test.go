package zoned

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// A backlog that is far larger than the queue's room neither delays another function of its tenant, nor runs beyond its
// limit.
func TestBacklogOfALimitedFunction(t *testing.T) {
	t.Parallel() // NATS needs real time
	const backlog = 200
	b := newBed(t)
	limit := func(n int) { b.publish(api.Published{Controls: api.Controls{MaxRunning: &n}}) }
	limit(0)
	g := b.fn
	g.Name = "g"
	b.deploy(g)
	q := b.queue(func(c *asyncq.Config) { c.MaxRunning = 8 })
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	w := b.worker("n1", 16, s)
	accept := func(id, function string) {
		b.must(q.Accept(b.ctx, invocation(id, func(i *api.Invocation) { i.Async, i.Function = true, function })))
	}
	state := func(running, waiting int) {
		polltest.Until(t, fmt.Sprintf("%d calls run and %d wait", running, waiting), func() bool {
			l, err := s.Admin.Limits(b.ctx, "z", "t/f")
			return err == nil && l[0].Running == running && l[0].Waiting == waiting
		})
	}
	for i := range backlog {
		accept(fmt.Sprint(i), "f")
	}
	state(0, backlog)
	if e, err := s.Admin.Explain(b.ctx, "z", "7"); err != nil || !strings.Contains(e.Words, "concurrency limit") {
		t.Errorf("%q, %v", e.Words, err)
	}
	if a := s.Sessions.Invoke(b.ctx, invocation("sync")); a.Code != api.CodeOverloaded || !a.Limited {
		t.Errorf("%+v", a)
	}

	w.holdAll()
	limit(2)
	state(2, backlog-2)
	polltest.Until(t, "both have arrived", func() bool { return len(w.ran()) == 2 })
	held := w.ran()
	w.holdNone()
	accept("other", "g")
	if a := b.ended(s, "other"); a.Code != api.CodeOK || len(w.ran()) != 3 {
		t.Errorf("%+v; ran %v", a, w.ran())
	}
	for _, id := range held {
		w.finish(id)
	}
	for i := range backlog {
		if a := b.ended(s, fmt.Sprint(i)); a.Code != api.CodeOK {
			t.Errorf("%+v", a)
		}
	}
	if n := len(w.ran()); n != backlog+1 {
		t.Errorf("%d runs of %d calls", n, backlog+1)
	}
}

// With a limit of 1, asynchronous calls run in order of arrival, and each explains its wait.
func TestOrderUnderALimit(t *testing.T) {
	t.Parallel() // NATS needs real time
	b := newBed(t)
	b.publish(api.Published{Controls: api.Controls{MaxRunning: new(1)}})
	q := b.queue(nil)
	var ids []string
	for i := range 100 {
		ids = append(ids, fmt.Sprint(i))
		b.must(q.Accept(b.ctx, invocation(ids[i], func(i *api.Invocation) { i.Async = true })))
	}
	s := b.scheduler("a", func(_ *Config, d *Deps) { d.Async = q })
	w := b.worker("n1", 4, s)
	for _, id := range ids {
		b.ended(s, id)
	}
	if ran := w.ran(); !slices.Equal(ran, ids) {
		t.Errorf("the node ran %v", ran)
	}
	if e, err := s.Admin.Explain(b.ctx, "z", "99"); err != nil || !e.Limit.Reached || e.Limit.WaitedMs <= 0 {
		t.Errorf("%+v, %v", e.Limit, err)
	}
}
