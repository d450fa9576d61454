package asyncq

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// policies is a Catalog with these functions of tenant t.
type policies map[string]api.AsyncPolicy

func (policies) Resolve(inv *api.Invocation) (*api.Invocation, error) { return inv, nil }

func (p policies) Function(id string) (api.Function, bool) {
	_, ok := p[strings.TrimPrefix(id, "t/")]
	return api.Function{}, ok
}

func (policies) Target(*api.Invocation) (api.Function, bool) { return api.Function{}, true }

func (p policies) Published(id string) api.Published {
	return api.Published{Controls: api.Controls{Async: p[strings.TrimPrefix(id, "t/")]}}
}

// leader connects a queue to the production core. The test plays the zone.
type leader struct {
	*bed
	policies policies
	changes  []func(*async.Settings)
	runs     chan *async.Action
	stop     func()

	term    context.Context
	working sync.WaitGroup
	mu      sync.Mutex
	core    *async.Queue
}

func (b *bed) lead(p policies, changes ...func(*async.Settings)) *leader {
	term, cancel := context.WithCancel(b.ctx)
	l := &leader{bed: b, policies: p, changes: changes, runs: make(chan *async.Action, 1024), term: term}
	l.core, l.stop = async.New(b.q.CoreConfig(time.Hour), l), func() { cancel(); l.working.Wait() }
	b.t.Cleanup(l.stop)
	l.step(&async.Event{Kind: async.EvStart})
	l.working.Go(func() { b.q.Read(term, l.step) })
	l.working.Go(func() { tasks.Every(term, 5*time.Millisecond, func() { l.step(&async.Event{Kind: async.EvTick}) }) })
	return l
}

func (l *leader) KnowsRunning(time.Time) bool { return true }

func (l *leader) Settings(function string) (s async.Settings) {
	s.Async = l.policies[strings.TrimPrefix(function, "t/")]
	for _, change := range l.changes {
		change(&s)
	}
	return s
}

func (l *leader) step(ev *async.Event) (known int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.term.Err() != nil {
		return 0
	}
	for _, a := range l.core.Step(time.Now(), ev, nil) {
		switch a.Kind {
		case async.ActLoad:
			l.working.Go(func() { l.step(l.q.Load(l.term, &a)) })
		case async.ActSave:
			l.working.Go(func() { l.step(l.q.Save(l.term, &a)) })
		case async.ActFinish:
			l.working.Go(func() { l.step(l.q.Finish(l.term, &a, l.policies, memstore.New(1))) })
		case async.ActRun:
			l.runs <- &a
		case async.ActCancel, async.ActSettle:
		}
	}
	return l.core.Len()
}

// run completes the next attempt, which must be one of this function.
func (l *leader) run(function string, a wire.Response) *api.Invocation {
	l.t.Helper()
	select {
	case run := <-l.runs:
		if run.Attempt.Function != function {
			l.t.Fatalf("%s runs, want %s", run.Attempt.Function, function)
		}
		a.ID = run.Attempt.ID
		a.Group = run.Attempt.Group.Innermost()
		l.step(&async.Event{Kind: async.EvResponse, Op: run.Op, Response: &a})
		return run.Attempt
	case <-l.ctx.Done():
		l.t.Fatal("no call runs")
		return nil
	}
}

// expect lets these calls of f succeed, in this order.
func (l *leader) expect(ids ...string) {
	l.t.Helper()
	for _, id := range ids {
		if inv := l.run("f", wire.Response{}); inv.ID != id {
			l.t.Fatalf("%s runs, want %s", inv.ID, id)
		}
	}
}

func (b *bed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}
