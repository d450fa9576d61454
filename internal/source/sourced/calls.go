package sourced

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/source"
)

const (
	// priority is in the lowest class: messages can wait at the broker, while the callers of other calls cannot.
	priority = 3
	// storeTimeout limits the write of a dead letter. The core retries it.
	storeTimeout = time.Minute
	// releaseInterval is how often a new consumer asks which calls of earlier ones still run, and hasCallInterval how
	// often it asks another zone.
	releaseInterval = 25 * time.Millisecond
	hasCallInterval = 250 * time.Millisecond
	// reportTimeout limits its wait for the reports of nodes and zones, and hasCallTimeout one question to another zone.
	// After them, a batch can run concurrently with its repetition.
	reportTimeout  = 5 * time.Second
	hasCallTimeout = time.Second
)

// newCall returns a call of a source's function, without an ID.
func newCall(r *api.Resource) *api.Invocation {
	inv := &api.Invocation{Tenant: r.Tenant}
	inv.Function, inv.Qualifier, _ = strings.Cut(r.Source.Function, ":")
	return inv
}

func (c *consumer) call(b *source.Batch) {
	s, deps := c.source.Source, &c.runner.deps
	inv := newCall(&c.source)
	inv.ID = source.CallID(strings.ToLower(ulid.Make().String()), s.ID, b.Lane)
	inv.Priority, inv.Batch = priority, true
	if s.Order != api.OrderNone {
		inv.Affinity = fmt.Sprint(s.ID, "/", b.Lane)
	}
	response := deps.Zone.Call(deps.Tasks.Ctx, inv, c.format.Event(b.Records), len(b.Records))
	result := c.format.Result(b.Records, response)
	if result.Reason != "" && c.ctx.Err() == nil {
		c.runner.callFailed(&result)
	}
	c.post(source.Event{Kind: source.EvCalled, Batch: b, Result: result})
}

// store stores a dead letter. Its payload is an event with only that message, so it can be resent like any other.
func (c *consumer) store(l *source.Letter) {
	r, message := c.runner, c.format.ID(l.Record)
	// Every leader derives the same ID, so a message that repeats becomes one letter.
	at, _ := ulid.New(ulid.Timestamp(l.Record.Time), nil) // the zero value for a time out of range
	inv := newCall(&c.source)
	inv.ID = callid.Derive(strings.ToLower(at.String()), r.id+"/"+message)
	err := errors.New("this zone stores no dead letters")
	if r.deps.Letters != nil {
		ctx, cancel := context.WithTimeout(c.ctx, storeTimeout)
		defer cancel()
		_, err = r.deps.Letters.Add(ctx, inv, c.format.Event([]*source.Record{l.Record}), deadletter.Letter{
			Attempts: l.Attempts, Code: l.Code, Response: l.Response,
			Reason: fmt.Sprintf("%s (message %s of source %s)", l.Reason, message, r.name),
		}, false)
	}
	c.post(source.Event{Kind: source.EvStored, Letter: l, Err: err})
}

// releaseLanes releases each lane when no call of an earlier consumer runs in it, of this leader or another.
func (c *consumer) releaseLanes() {
	began, forwarded := time.Now(), map[string]*forwardedCall{}
	held := source.AllLanes
	for range tasks.Poll(c.ctx, releaseInterval) {
		calls, complete, err := c.runner.deps.Zone.Running(c.ctx, c.runner.id)
		if err != nil || !complete && time.Since(began) < reportTimeout {
			continue
		}
		var busy source.LaneSet
		for id, zone := range calls {
			if zone == "" {
				busy |= source.LaneOfCall(id)
			} else if forwarded[id] == nil { // this zone forgets it after some seconds, and never learns of its end
				f := &forwardedCall{id: id, zone: zone}
				forwarded[id] = f
				c.actions.Go(func() { c.awaitForwarded(f) })
			}
		}
		for id, f := range forwarded {
			if !f.completed.Load() {
				busy |= source.LaneOfCall(id)
			}
		}
		c.post(source.Event{Kind: source.EvRelease, Lanes: held &^ busy})
		if held &= busy; held == 0 {
			return
		}
	}
}

// forwardedCall is a call that an earlier leader has forwarded.
type forwardedCall struct {
	id, zone  string
	completed atomic.Bool
}

// awaitForwarded returns when the other zone no longer has a call, or does not reply.
func (c *consumer) awaitForwarded(f *forwardedCall) {
	defer f.completed.Store(true)
	for range tasks.Poll(c.ctx, hasCallInterval) {
		ctx, cancel := context.WithTimeout(c.ctx, hasCallTimeout)
		running, _ := c.runner.deps.Zone.HasCall(ctx, f.zone, f.id)
		if cancel(); !running {
			return
		}
	}
}
