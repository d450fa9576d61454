package asyncq

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/zonesched/async"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// A call completes in this order: final record, call of its destination, final call of its group, marks, dead letter,
// removal of its payload, removal from the stream. The record keeps it from running again. After a crash the steps
// after the record are repeated, each of which first checks whether it is done. The stream's duplicate window is not
// needed for that: a destination's call is queued or has a record for at least as long as the record before it exists.

// Catalog has the functions that destinations name.
type Catalog interface {
	Function(id string) (api.Function, bool)
	Resolve(inv *api.Invocation) (*api.Invocation, error)
	Target(inv *api.Invocation) (api.Function, bool)
	Published(id string) api.Published
}

// Counters count what has followed the calls that this scheduler has served.
type Counters struct {
	Retries, Destinations, DeadLetters atomic.Uint64
	// Dropped counts the failed calls that could not be kept as dead letters.
	Dropped atomic.Uint64
}

const (
	// depthHeader repeats api.Invocation.Depth in the stream's messages. Stored calls and 0.11.0 need it.
	depthHeader = "Rubato-Depth"
	// sweepInterval is how often a leader deletes expired dead letters. It first does so after firstSweep.
	sweepInterval = time.Hour
	firstSweep    = time.Minute
)

// errLost means that a payload or a result is no longer in its bucket.
var errLost = errors.New("expired or deleted")

// completed is a call with its final record.
type completed struct {
	*async.FollowUp
	q       *Queue
	inv     *api.Invocation
	result  *wire.Response
	catalog Catalog
	results objectstore.Store
}

// Finish carries out async.ActFinish. results is the store of large results.
func (q *Queue) Finish(ctx context.Context, a *async.Action, catalog Catalog, results objectstore.Store) *async.Event {
	c := &completed{a.FollowUp, q, a.Message.Call, a.Response, catalog, results}
	err := c.followUp(ctx)
	if err == nil {
		err = q.Letters.Unmark(ctx, c.inv)
	}
	if err == nil {
		err = q.remove(ctx, a.Message)
	}
	return &async.Event{Kind: async.EvFinished, Op: a.Op, Err: err}
}

func (c *completed) followUp(ctx context.Context) error {
	if c.Canceled {
		return c.q.Letters.Abandon(ctx, c.inv)
	}
	plan, a := c.Plan, c.result
	pass := func(target string, next *api.Invocation) error {
		err := c.callNext(ctx, target, next)
		if undeliverable := errors.Is(err, errLost) || c.Overdue && errors.Is(err, api.ErrOverloaded); !undeliverable {
			return err
		}
		if plan.Code == api.CodeOK {
			plan.Code, plan.Reason = api.CodeUnavailable, "the call succeeded"
		}
		plan.Reason += fmt.Sprintf(", but its result could not be passed to %s: %v", target, err)
		return nil
	}
	// Calls with one idempotency key get one result with one ID, so only one destination follows them in each group,
	// and only the root that has run queues a final call.
	resultID := cmp.Or(a.ID, c.inv.ID)
	if plan.Destination != "" {
		next := &api.Invocation{Group: c.inv.Group.Beside()}
		next.ID = callid.Derive(resultID, "next"+next.Group.Innermost())
		if err := pass(plan.Destination, next); err != nil {
			return err
		}
	}
	if g := c.inv.Group; plan.Then != "" && plan.Code == api.CodeOK && a.Group == g.Root {
		if err := c.q.Letters.Unmark(ctx, c.inv); err != nil { // before the final call can see it
			return err
		}
		next := &api.Invocation{ID: callid.Final(g.Root)}
		next.Group = &api.Group{Path: g.Path, After: g.Root, SinceMs: g.SinceMs}
		if err := pass(plan.Then, next); err != nil {
			return err
		}
	}
	if plan.Code == api.CodeOK {
		c.q.noteSuccess(ctx, versionOf(c.catalog, c.inv))
		return c.q.Letters.Release(ctx, c.inv) // a dead letter still needs its inputs
	}
	payload, err := load(ctx, c.q.bodies, c.inv.PayRef, c.inv.Payload)
	if errors.Is(err, errLost) {
		if has, err := c.q.Letters.Has(ctx, c.inv); has || err != nil { // only the removal is missing
			return err
		}
		return c.q.drop(ctx, c.inv, err)
	}
	if err != nil {
		return err
	}
	l := deadletter.Letter{Attempts: c.Call.Attempts(a), Code: plan.Code, Reason: plan.Reason, Response: string(a.Result)}
	if err := c.q.addLetter(ctx, c.inv, payload, l, false); err != nil {
		return err
	}
	c.q.noteFailure(ctx, versionOf(c.catalog, c.inv), c.q.Letters.QuotaUsed(c.inv.Tenant))
	return nil
}

// callNext queues a call of target, or makes it a dead letter, unless either has been done. next has its ID and group.
func (c *completed) callNext(ctx context.Context, target string, next *api.Invocation) error {
	next.Function, next.Qualifier, _ = strings.Cut(target, ":")
	next.Tenant = c.inv.Tenant
	next.Async = true
	next.Priority = c.inv.Priority
	next.Trace = c.inv.Trace
	next.Depth = c.Call.Depth + 1
	if _, _, err := c.q.Result(ctx, next.Tenant, next.ID); !errors.Is(err, api.ErrNotFound) {
		return err
	}
	if has, err := c.q.Letters.Has(ctx, next); has || err != nil {
		return err
	}
	if err := c.attachRecord(ctx, next); err != nil {
		return err
	}
	addLetter := func(code api.Code, why string, force bool) error {
		why = fmt.Sprintf("%s (destination of %s, call %s)", why, c.inv.Function, c.inv.ID)
		return c.q.addLetter(ctx, next, next.Payload, deadletter.Letter{Code: code, Reason: why}, force)
	}
	if c.TooDeep {
		return addLetter(api.CodeInvalid, fmt.Sprintf("the chain exceeds %d destinations", followup.MaxDepth), false)
	}
	resolved, err := c.q.Prepare(c.catalog, next)
	if errors.Is(err, api.ErrNotFound) {
		return addLetter(api.CodeNotFound, "no function "+target, false)
	}
	if err != nil {
		return addLetter(api.CodeOf(err), err.Error(), false)
	}
	encoded, err := wire.EncodeStored(resolved)
	if err != nil {
		return err
	}
	// The tenant's share of the queue does not apply: this call takes the place of one that leaves.
	added, err := c.q.publish(ctx, resolved, encoded)
	if c.Overdue && errors.Is(err, api.ErrOverloaded) {
		return addLetter(api.CodeOverloaded, "the queue is full", true)
	}
	if added {
		c.q.Counters.Destinations.Add(1)
	}
	return err
}

// attachRecord gives next its payload, and inputs for what does not fit into that.
func (c *completed) attachRecord(ctx context.Context, next *api.Invocation) (err error) {
	a, version := c.result, "$LATEST"
	if c.inv.Qualifier != "" && c.inv.Version != 0 {
		version = strconv.FormatUint(c.inv.Version, 10)
	}
	part := func(name string, from objectstore.Store, key string, b []byte) (json.RawMessage, *followup.Ref, error) {
		payload, err := load(ctx, from, key, b)
		if value, fits := followup.Inline(payload); fits || err != nil {
			return value, nil, err
		}
		ref := &followup.Ref{File: fmt.Sprintf("%02d-%s", len(next.Inputs), name), Bytes: int64(len(payload))}
		ref.Key, err = c.q.Letters.Handoff(ctx, next, name, payload)
		return nil, ref, err
	}
	r := c.Call.NewRecord(time.Now(), sandbox.ARN(c.inv.Tenant, c.inv.Function), version, a)
	r.ResponsePayload, r.ResponseRef, err = part("response", c.results, a.ResultRef, followup.Response(a))
	if err != nil {
		return err
	}
	if r.RequestPayload, r.RequestRef, err = part("request", c.q.bodies, c.inv.PayRef, c.inv.Payload); err != nil {
		return err
	}
	next.Payload = r.Encode()
	next.PayBytes = int64(len(next.Payload))
	return nil
}

// load returns the object with this key, or without a key inline.
func load(ctx context.Context, from objectstore.Store, key string, inline []byte) ([]byte, error) {
	if key == "" {
		return inline, nil
	}
	body, _, err := from.Get(ctx, key)
	if errors.Is(err, api.ErrNotFound) {
		return nil, fmt.Errorf("object %s: %w", key, errLost)
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	return io.ReadAll(body)
}

// addLetter stores a dead letter, also above the quota, unless that is 0. If the bucket is full, it drops the letter,
// or with force returns an error that leads to a retry.
func (q *Queue) addLetter(
	ctx context.Context, inv *api.Invocation, payload []byte, l deadletter.Letter, force bool,
) error {
	added, err := q.Letters.Add(ctx, inv, payload, l, force || q.cfg.DeadLetters.MaxCount > 0)
	switch {
	case added:
		q.Counters.DeadLetters.Add(1)
	case errors.Is(err, api.ErrOverloaded) && force:
		return fmt.Errorf("%w: the queue and the object bucket are full: %s", api.ErrUnavailable, err.Error())
	case errors.Is(err, api.ErrOverloaded):
		return q.drop(ctx, inv, err)
	}
	return err
}

// drop counts a dead letter that cannot be kept, and deletes what only it would need.
func (q *Queue) drop(ctx context.Context, inv *api.Invocation, why error) error {
	total := q.Counters.Dropped.Add(1)
	q.dropping.Do(func() {
		q.log.Error("dead letter dropped", "function", inv.FunctionID(), "id", inv.ID, "total", total, "err", why)
	})
	return q.Letters.Abandon(ctx, inv)
}

// Sweep deletes expired dead letters of the site until ctx is done. Leaders run it.
func (q *Queue) Sweep(ctx context.Context) {
	for wait := firstSweep; ; wait = sweepInterval {
		before := time.Now()
		if !tasks.Sleep(ctx, min(wait, q.cfg.DeadLetters.Keep)) {
			return
		}
		// A clock that was set forward during the wait does not count yet, since it may be corrected soon.
		now := time.Unix(0, min(time.Now().UnixNano(), before.Add(time.Since(before)).UnixNano()))
		if n, err := q.Letters.Sweep(ctx, now); err != nil && ctx.Err() == nil {
			q.log.Warn("cannot delete expired dead letters", "err", err)
		} else if n > 0 {
			q.log.Info("expired dead letters and payloads for destinations deleted", "objects", n)
		}
	}
}
