package zoned

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// InvokeAsync writes a call to disk. The leader runs it at least once, and writes exactly one final record.
func (d *Daemon) InvokeAsync(ctx context.Context, inv *api.Invocation) error {
	if d.deps.Async == nil {
		return fmt.Errorf("%w: asynchronous calls are not configured in zone %s", api.ErrInvalid, d.cfg.Zone)
	}
	if err := d.Catalogued(); err != nil {
		return err
	}
	if _, ok := d.Function(inv.FunctionID()); !ok {
		return fmt.Errorf("%w: no function %q", api.ErrNotFound, inv.Function)
	}
	inv, err := d.choose(inv)
	if err != nil {
		return err
	}
	return d.deps.Async.Accept(ctx, inv)
}

// Result returns the answer of an asynchronous call, if it has ended.
func (d *Daemon) Result(ctx context.Context, tenant, id string) (*wire.Answer, bool, error) {
	if d.deps.Async == nil {
		return nil, false,
			fmt.Errorf("%w: asynchronous calls are not configured in zone %s", api.ErrNotFound, d.cfg.Zone)
	}
	return d.deps.Async.Result(ctx, tenant, id)
}

// acceptAsync gives a queued call to the core, unless the call has ended. Whoever cancels a call first writes its
// record, and then tells the loop. So the loop must know the call before its record is looked up, or it could miss a
// cancellation.
func (d *Daemon) acceptAsync(ctx context.Context, it *asyncq.Item, tell func(*wire.Answer)) bool {
	incoming(it.Call)
	if !d.call(func() { d.looked[it] = false }) {
		return false
	}
	ended, err := it.Ended(ctx)
	if !ended && err == nil {
		d.identify(ctx, it.Call)
		return d.call(func() { d.lookedUp(ctx, it, tell) })
	}
	d.call(func() { delete(d.looked, it) })
	if err != nil {
		d.deps.Log.Warn("cannot look up whether an asynchronous call has ended; trying again",
			"id", it.Call.ID, "err", err)
		it.Return(time.Second)
	}
	return false
}

// lookedUp gives the core a call that has no record yet, unless the call was canceled meanwhile. Call it on the loop.
func (d *Daemon) lookedUp(lead context.Context, it *asyncq.Item, tell func(*wire.Answer)) {
	canceled := d.looked[it]
	delete(d.looked, it)
	if lead.Err() != nil { // runAsync does not wait for the answer, and would not settle the call
		return
	}
	if canceled {
		tell(&wire.Answer{ID: it.Call.ID, Code: api.CodeCanceled, Message: onRequest})
		return
	}
	if it.Late {
		tell(&wire.Answer{ID: it.Call.ID, Code: api.CodeDeadline,
			Message: "the deadline passed while the call was queued"})
		return
	}
	d.arrive(&callers.Arrival{Call: it.Call, Async: true, Tell: tell})
}

// runAsync handles one queued call until its record is written, or returns it to the queue.
// If this scheduler stops leading first, the queue gives the call to the next leader, when its acknowledgement is
// overdue.
func (d *Daemon) runAsync(lead context.Context, it *asyncq.Item) {
	d.invoking.Add(1)
	defer d.invoking.Add(-1)
	got := make(chan *wire.Answer, 1)
	if !d.acceptAsync(lead, it, func(a *wire.Answer) { got <- a }) {
		return
	}
	var a *wire.Answer
	select {
	case a = <-got:
	case <-lead.Done():
		select {
		case a = <-got: // the answer came together with the end
		default:
			return
		}
	}
	behind := a.Refused && a.Code == api.CodeNotFound && !d.catalog.knows(it.Accepted())
	fate, pause := callers.FateOf(a, it.Late, behind)
	if fate != callers.FateNone {
		defer d.call(func() { d.tend(&callers.Event{Kind: callers.EvSettled, ID: it.Call.ID}) })
	}
	if fate == callers.FateLost && d.tries.add(it.Call.ID) >= asyncTries && time.Since(it.Accepted()) > d.cfg.AsyncGiveUp {
		last := *a // a copy, since other callers may have the same answer
		last.Message = fmt.Sprintf("given up %v after it was accepted, and after at least %d tries: %s",
			time.Since(it.Accepted()).Round(time.Second), asyncTries, a.Message)
		fate, a = callers.FateRecord, &last
	}
	switch fate {
	case callers.FateRecord:
		d.record(lead, it, a)
	case callers.FateReturn, callers.FateLost:
		it.Return(pause)
	case callers.FateNone:
	}
}

// record writes the final record of an asynchronous call. It tries as long as this scheduler leads:
// without a record, the call would run again.
func (d *Daemon) record(lead context.Context, it *asyncq.Item, a *wire.Answer) {
	for {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(d.ctx), recordWithin) // also while the scheduler stops
		err := it.Done(ctx, a)
		cancel()
		if err == nil {
			d.tries.forget(it.Call.ID)
			if node := callers.Forgets(a, d.cfg.Zone); node != "" {
				d.call(func() { d.ack(node, a.ID) })
			}
			return
		}
		d.deps.Log.Warn("cannot save the result of an asynchronous call; trying again", "id", it.Call.ID, "err", err)
		if !pause(lead, time.Second) {
			return
		}
	}
}

// asyncTries is the least number of tries before an asynchronous call is given up. Only tries count in which it may
// have run and returned nothing. Config.AsyncGiveUp is the least time, since a store or nodes can be away for a
// while. Without an end, a call that crashes its nodes would go from node to node for ever.
const asyncTries = 5

// tries counts tries of asynchronous calls, by id. The next leader starts from zero.
type tries struct {
	mu sync.Mutex
	of map[string]int
}

func (t *tries) add(id string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == nil || len(t.of) >= maxTries {
		t.of = map[string]int{}
	}
	t.of[id]++
	return t.of[id]
}

func (t *tries) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.of)
}

func (t *tries) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.of, id)
}

// maxTries limits the number of calls in tries. When it is reached, all of them start from zero.
const maxTries = 100_000

// recordWithin limits the time to write a final record.
const recordWithin = 5 * time.Second
