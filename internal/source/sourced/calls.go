package sourced

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/source"
)

// storeTimeout limits the write of a dead letter. The core retries it.
const storeTimeout = time.Minute

// newCall returns a call of a source's function, without an ID.
func newCall(r *api.Resource) *api.Invocation {
	inv := &api.Invocation{Tenant: r.Tenant}
	inv.Function, inv.Qualifier, _ = strings.Cut(r.Source.Function, ":")
	return inv
}

func (c *consumer) call(b *source.Batch) {
	s, deps := c.source.Source, &c.runner.deps
	inv := newCall(&c.source)
	b.Describe(inv, strings.ToLower(ulid.Make().String()), s)
	response := deps.Zone.Call(deps.Tasks.Ctx, inv, c.format.Event(b.Records), len(b.Records))
	c.forwarded.Store(response.Timing.Zone != "" && response.Timing.Zone != c.runner.zone)
	result := c.format.Result(b.Records, response)
	if result.Reason != "" && c.ctx.Err() == nil {
		c.runner.callFailed(&result)
	}
	c.post(source.Event{Kind: source.EvCalled, Batch: b, Result: result})
}

// store stores a dead letter. Its payload is an event with only its messages, so it can be resent like any other.
func (c *consumer) store(l *source.Letter) {
	r, message := c.runner, c.format.ID(l.Records[0])
	if n := len(l.Records); n > 1 {
		message += fmt.Sprintf(" and %d more up to %s", n-1, c.format.ID(l.Records[n-1]))
	}
	reason := l.Reason
	if l.Attempts == 0 && l.Records[0].TooLarge == "" {
		reason = strings.TrimSuffix("not tried, because earlier messages of its key have failed: "+reason, ": ")
	}
	// Every leader derives the same ID, so a message that repeats becomes one letter.
	at, _ := ulid.New(ulid.Timestamp(l.Records[0].Time), nil) // the zero value for a time out of range
	inv := newCall(&c.source)
	inv.ID, inv.Async, inv.Batch = callid.Derive(strings.ToLower(at.String()), r.id+"/"+message), true, true
	err := errors.New("this zone stores no dead letters")
	if r.deps.Letters != nil {
		ctx, cancel := context.WithTimeout(c.ctx, storeTimeout)
		defer cancel()
		_, err = r.deps.Letters.Add(ctx, inv, c.format.Event(l.Records), deadletter.Letter{
			Attempts: l.Attempts, Code: cmp.Or(l.Code, api.CodeFunction), Response: l.Response,
			Reason: fmt.Sprintf("%s (message %s of source %s)", reason, message, r.name),
		}, false)
	}
	c.post(source.Event{Kind: source.EvStored, Letter: l, Err: err})
}

// releaseLanes is the shell of source.Holds.
func (c *consumer) releaseLanes() {
	var mu sync.Mutex // guards holds
	holds := source.NewHolds(time.Now())
	for range tasks.Poll(c.ctx, source.HoldInterval) {
		calls, complete, err := c.runner.deps.Zone.Running(c.ctx, c.runner.id)
		if err != nil {
			continue
		}
		mu.Lock()
		lanes, forwarded := holds.Update(time.Now(), calls, complete)
		released := holds.Released()
		mu.Unlock()
		for _, id := range forwarded {
			c.actions.Go(func() {
				c.askAbout(calls[id], id, func(running bool) bool {
					mu.Lock()
					defer mu.Unlock()
					return holds.Replied(id, running)
				})
			})
		}
		if c.post(source.Event{Kind: source.EvRelease, Lanes: lanes}); released {
			return
		}
	}
}

// askAbout asks another zone whether it still has a call, until replied returns false.
func (c *consumer) askAbout(zone, id string, replied func(running bool) bool) {
	for range tasks.Poll(c.ctx, source.ForwardedInterval) {
		ctx, cancel := context.WithTimeout(c.ctx, source.ForwardedTimeout)
		running, _ := c.runner.deps.Zone.HasCall(ctx, zone, id)
		if cancel(); !replied(running) {
			return
		}
	}
}
