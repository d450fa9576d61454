package asyncq

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// cancellationKey is among the tenant's records, and expires like them. Its value is async.Cancellation.Through.
func cancellationKey(f api.QueueFilter) string {
	return recordKey(f.Tenant, api.SHA256([]byte(f.Function+"/"+f.Group))) + ".cancel"
}

// CancelAll stores a cancellation of the calls that are queued now, so that it survives a failover. The leader must
// then pass it to its core.
func (q *Queue) CancelAll(ctx context.Context, f api.QueueFilter) (*async.Cancellation, error) {
	if f.Group != "" { // first, so that its final call cannot run, and its letters cannot be resent
		if err := q.Letters.Mark(ctx, f.Tenant, objectstore.MarkCanceled, f.Group); err != nil {
			return nil, err
		}
	}
	info, err := q.info(ctx)
	if err == nil {
		_, err = retryWrite(ctx, func(ctx context.Context) (uint64, error) {
			return q.records.Put(ctx, cancellationKey(f), strconv.AppendUint(nil, info.State.LastSeq, 10))
		})
	}
	if err != nil {
		return nil, unavailable("cancel calls of", f.Function+f.Group, err)
	}
	return &async.Cancellation{Filter: f, Through: info.State.LastSeq, At: time.Now()}, nil
}

// loadCancellation returns nil if there is none.
func (q *Queue) loadCancellation(ctx context.Context, f api.QueueFilter) (*async.Cancellation, error) {
	if f.Tenant == "" { // the reader could not decode the call
		return nil, nil
	}
	e, err := q.records.Get(ctx, cancellationKey(f))
	if errors.Is(err, jetstream.ErrKeyNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, unavailable("look up cancellations of", f.Function+f.Group, err)
	}
	through, err := strconv.ParseUint(string(e.Value()), 10, 64)
	return &async.Cancellation{Filter: f, Through: through, At: q.clock.Load().toLocal(e.Created())}, err
}
