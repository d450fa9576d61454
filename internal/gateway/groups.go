package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// mapWrites is how many lines of one batch are stored at once.
const mapWrites = 16

// joinGroup makes a nested asynchronous call a member of its parent's group, if there is one. A retried parent repeats
// its calls, so one with an idempotency key gets an ID that follows from the key and the request, and is queued
// once. Another request with that key is queued too, and fails as usual.
func (s *Calls) joinGroup(ctx context.Context, inv *api.Invocation) (known bool, err error) {
	c, nested := ctx.Value(nestedKey{}).(*nestedCaller)
	if !nested || c.group == nil {
		return false, nil
	}
	if inv.Group = c.group; inv.IdemKey == "" {
		return false, nil
	}
	digest := cmp.Or(inv.Same, api.SHA256(inv.Payload))
	if inv.Same == "" && inv.PayRef != "" {
		info, err := s.objects.store.Stat(ctx, inv.PayRef)
		if err != nil {
			return false, err
		}
		digest = info.Digest
	}
	id := callid.Derive(c.group.Innermost(), fmt.Sprintf("%s:%s %q %s %v", inv.Function, inv.Qualifier, inv.IdemKey,
		digest, inv.Inputs))
	inv.ID = callid.Mark(id, c.Parent.Function)
	return s.isKnown(ctx, inv)
}

// batch is a request that queues one call for each line.
type batch struct {
	*Calls
	request *http.Request
	caller  Caller
	lines   [][]byte
	member  *api.Invocation // what all lines share; its ID is the group's
	final   *api.Invocation // nil without one
	isRetry bool
}

// serveMap serves POST /v1/functions/{name}/map. It responds when all calls are on disk.
func (s *Calls) serveMap(w http.ResponseWriter, r *http.Request, c Caller) error {
	if err := s.admission.limits.admitCall(r.Context(), &c.Identity); err != nil {
		return notStarted{err}
	}
	body, memory, err := s.admission.readBody(r, c.Tenant, api.MaxMapBytes, "let each line name a part of the work")
	if err != nil {
		return notStarted{err}
	}
	defer memory.Release()
	b := &batch{Calls: s, request: r, caller: c}
	if err := b.parse(r.Context(), body); err != nil {
		return notStarted{err}
	}
	isComplete, err := b.findEarlier(r.Context())
	if err != nil {
		return err
	}
	if !isComplete {
		err = b.submit(r.Context())
	}
	if err != nil { // not wrapped: some lines have started, so it must not be notStarted
		return api.CodeOf(err).Err(fmt.Sprintf("%v (a part of group %s may be queued, but not its final call: retry with "+
			"the same idempotency key, or cancel it)", err, b.member.ID))
	}
	status := api.GroupStatus{ID: b.member.ID, Zone: s.zone, Pending: len(b.lines)}
	if b.final != nil {
		status.Then = b.final.ID
		status.Pending++
	}
	w.Header().Set("Location", apiPath(r, "groups/"+status.ID+"?zone="+s.zone))
	return s.pacer.JSON(w, http.StatusAccepted, status)
}

// splitLines returns the values of a body in the format JSON Lines.
func splitLines(body []byte) (lines [][]byte, _ error) {
	number := 0
	for line := range bytes.Lines(bom.Decode(body)) {
		number++
		switch line = bytes.TrimSpace(line); {
		case len(line) == 0:
		case !jsontext.Value(line).IsValid(jsontext.AllowDuplicateNames(true)):
			return nil, fmt.Errorf("%w: line %d is not JSON in UTF-8: %.60q (want one value on each line, as from jq -c)",
				api.ErrInvalid, number, line)
		case len(lines) == api.MaxMapLines:
			return nil, fmt.Errorf("%w: more than %d lines: let each line name a part of the work, whose function "+
				"calls others", api.ErrTooLarge, api.MaxMapLines)
		default:
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return nil, fmt.Errorf("%w: no lines: want one JSON value on each line", api.ErrInvalid)
	}
	return lines, nil
}

// parse checks all that it can before anything is queued.
func (b *batch) parse(ctx context.Context, body []byte) (err error) {
	if b.lines, err = splitLines(body); err != nil {
		return err
	}
	name, then := b.request.PathValue("name"), b.request.URL.Query().Get("then")
	if b.member, err = b.newCall(ctx, name); err != nil {
		return err
	}
	if err := b.ResolveInputs(ctx, b.member, b.request.Header); err != nil {
		return err
	}
	if key := b.request.Header.Get("Idempotency-Key"); key != "" { // a retry gets the same IDs
		sum := api.SHA256(fmt.Appendf(nil, "%q", []string{b.caller.Tenant, b.zone, name, then, key, api.SHA256(body)}))
		b.member.ID = ("map-" + sum)[:ulid.EncodedSize]
	}
	group, now := b.member.ID, time.Now().UnixMilli()
	b.member.Group = &api.Group{Path: []string{group}, SinceMs: now}
	if then == "" {
		return nil
	}
	if b.final, err = b.newCall(ctx, then); err != nil {
		return fmt.Errorf("then: %w", err)
	}
	b.final.ID = callid.Final(group)
	b.final.Group = &api.Group{After: group, SinceMs: now}
	return nil
}

func (b *batch) newCall(ctx context.Context, name string) (*api.Invocation, error) {
	inv, err := ParseInvocation(b.request.Header, b.caller, name)
	if err != nil {
		return nil, err
	}
	inv.Async, inv.IdemKey, inv.Event = true, "", false // a key of the request would be the same for all lines
	if err := b.finder.CheckCallable(inv.Tenant, inv.Function, inv.Qualifier); err != nil || b.admitAsync == nil {
		return inv, err
	}
	return inv, b.admitAsync(ctx, inv)
}

func (b *batch) markKey(name string) string {
	return objectstore.MarkPrefix(b.caller.Tenant, b.zone, b.member.ID) + name
}

// findEarlier sets isRetry, and reports whether an earlier request has queued all calls. Once their results expire, the
// key is rejected: the calls would run again, in a group that has the marks of the first run.
func (b *batch) findEarlier(ctx context.Context) (isComplete bool, err error) {
	hasMark := func(name string) bool {
		_, statErr := b.objects.store.Stat(ctx, b.markKey(name))
		if !errors.Is(statErr, api.ErrNotFound) {
			err = cmp.Or(err, statErr)
		}
		return statErr == nil
	}
	b.isRetry, err = b.isKnown(ctx, b.line(0))
	isComplete = hasMark(objectstore.MarkBatch)
	isOver := hasMark(objectstore.MarkCanceled) || isComplete && !b.isRetry
	if isOver && err == nil {
		err = fmt.Errorf("%w: this idempotency key and these lines were submitted before, as group %s: use a new key "+
			"to run them again", api.ErrExists, b.member.ID)
	}
	return isComplete, err
}

// submit stores the final call after all members, so that an interrupted request joins nothing.
func (b *batch) submit(ctx context.Context) error {
	writes, failed := errgroup.WithContext(ctx)
	writes.SetLimit(mapWrites)
	if f := b.finder.Published(b.member.FunctionID()); f.Controls.MaxRunning != nil { // it promises their order
		writes.SetLimit(1)
	}
	if err := b.queueOnce(ctx, b.line(0), b.lines[0]); err != nil { // before all others, since it shows a retry
		return err
	}
	for i := 1; i < len(b.lines) && failed.Err() == nil; i++ {
		b.admission.limits.chargeCall(b.caller.Tenant)
		writes.Go(func() error { return b.queueOnce(ctx, b.line(i), b.lines[i]) })
	}
	if err := errors.Join(writes.Wait(), ctx.Err()); err != nil {
		return err
	}
	if b.final != nil {
		result := &wire.Response{}
		record := (&followup.Call{ID: b.member.ID}).NewRecord(
			time.Now(), sandbox.ARN(b.caller.Tenant, b.member.Function), "$LATEST", result)
		record.ResponsePayload = fmt.Appendf(nil, `{"lines":%d}`, len(b.lines))
		if err := b.queueOnce(ctx, b.final, record.Encode()); err != nil {
			return err
		}
	}
	_, err := b.objects.store.Put(ctx, b.markKey(objectstore.MarkBatch), bytes.NewReader(nil))
	return err
}

func (b *batch) line(i int) *api.Invocation {
	inv := new(*b.member)
	inv.ID = callid.Derive(b.member.ID, "line"+strconv.Itoa(i))
	return inv
}

// queueOnce queues a call with a trace of its own, since one trace of a whole batch would be too large to view.
func (b *batch) queueOnce(ctx context.Context, inv *api.Invocation, payload []byte) error {
	if b.isRetry {
		if known, err := b.isKnown(ctx, inv); known || err != nil {
			return err
		}
	}
	r := b.request.Clone(ctx)
	r.Header = http.Header{"Content-Type": {"application/json"}}
	r = b.startSpan(r, time.Now())
	inv.Trace = r.Header.Get("Traceparent")
	if err := b.Attach(r, inv, payload); err != nil {
		return err
	}
	return b.queue(r.Context(), inv)
}
