package asyncq

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fair"
)

// recountInterval is how old a gateway's count may be. It counts the calls that it accepts at once, and those of others
// after this time. The limits of the stream itself always hold. recountTimeout limits the wait for a new count. A
// tenant that has not asked for countTTL is forgotten.
const (
	recountInterval = time.Second
	countTTL        = 10 * time.Second
	recountTimeout  = 2 * time.Second
	pendingTimeout  = 200 * time.Millisecond
)

// usage is what a gateway knows about how full the queue is.
type usage struct {
	mu  sync.Mutex
	at  time.Time
	all uint64
	// bytes of all calls, about as the server counts them
	bytes uint64
	// own counts the calls of single tenants, if they asked while the queue was nearly full.
	own map[string]count
}

// count is how many calls a tenant had at a time, with those that this gateway has accepted since.
type count struct {
	calls uint64
	at    time.Time
}

// checkShare returns api.ErrOverloaded if a tenant already has its part of the queue (package fair). If the server does
// not tell how full the queue is, nobody is rejected here: the stream has its own limits. Only one caller at a time
// asks the server, and not for long. The others use the last known count, or wait for their tenant's first one.
func (q *Queue) checkShare(ctx context.Context, tenant string, size int) error {
	if q.counting.TryAcquire(1) || q.awaitFirstCount(ctx, tenant, size) {
		defer q.counting.Release(1)
		q.recount(ctx, tenant, size)
	}
	t := &q.usage
	t.mu.Lock()
	defer t.mu.Unlock()
	if own, known := t.own[tenant]; known && t.tooMany(&q.cfg, own.calls, size) {
		return fmt.Errorf("%w: %d calls with %d bytes are queued (limits: %d and %d), and %d of them are of tenant %s",
			api.ErrOverloaded, t.all, t.bytes, q.cfg.MaxPending, q.cfg.MaxBytes, own.calls, tenant)
	}
	return nil
}

// awaitFirstCount acquires q.counting if the queue is nearly full and the tenant has no count. Otherwise a flood would
// fill the rest of the queue while it is counted.
func (q *Queue) awaitFirstCount(ctx context.Context, tenant string, size int) bool {
	t := &q.usage
	t.mu.Lock()
	_, known := t.own[tenant]
	needed := !known && t.tooMany(&q.cfg, t.all, size)
	t.mu.Unlock()
	if !needed {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recountTimeout)
	defer cancel()
	return q.counting.Acquire(ctx, 1) == nil
}

// tooMany reports whether this number of calls, each of this size, exceeds a tenant's part of calls or of bytes.
func (t *usage) tooMany(c *Config, calls uint64, size int) bool {
	return fair.Over(int64(calls), int64(t.all), c.MaxPending) ||
		fair.Over(int64(calls)*int64(size), int64(t.bytes), c.MaxBytes)
}

// recount updates the tally if it is old. It counts the tenant's own calls only if the queue is nearly full. Until the
// server has replied, the old count of a tenant holds: otherwise a flood would get in each time.
func (q *Queue) recount(ctx context.Context, tenant string, size int) {
	ctx, cancel := context.WithTimeout(ctx, recountTimeout)
	defer cancel()
	t := &q.usage
	t.mu.Lock()
	old, calls, bytes := time.Since(t.at) > recountInterval, t.all, t.bytes
	t.mu.Unlock()
	if old {
		info, err := q.stream.Info(ctx)
		t.mu.Lock()
		if t.at = time.Now(); err == nil {
			// The reply may lack the calls that were accepted meanwhile.
			t.all, t.bytes = info.State.Msgs+t.all-calls, info.State.Bytes+t.bytes-bytes
			maps.DeleteFunc(t.own, func(_ string, c count) bool { return t.at.Sub(c.at) > countTTL })
		} else {
			t.own = nil
		}
		t.mu.Unlock()
		if err != nil {
			q.log.Debug("cannot count the calls in the asynchronous queue", "zone", q.cfg.Zone, "err", err)
			return
		}
	}
	t.mu.Lock()
	known := time.Since(t.own[tenant].at) <= recountInterval
	hasCapacity := !t.tooMany(&q.cfg, t.all, size)
	t.mu.Unlock()
	if known || hasCapacity {
		return
	}
	info, err := q.stream.Info(ctx, jetstream.WithSubjectFilter(q.subject("*", tenant, "*")))
	if err != nil {
		q.log.Debug("cannot count a tenant's calls in the asynchronous queue",
			"zone", q.cfg.Zone, "tenant", tenant, "err", err)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.own == nil {
		t.own = map[string]count{}
	}
	t.own[tenant] = count{uint64(len(info.State.Subjects)), time.Now()}
}

// Pending asks the server how many calls have not completed: those that wait and those that run. It does not wait for
// long.
func (q *Queue) Pending(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, pendingTimeout)
	defer cancel()
	info, err := q.stream.Info(ctx)
	if err != nil {
		return 0, fmt.Errorf("asyncq pending: %w", err)
	}
	return info.State.Msgs, nil
}

// accepted counts a call that this gateway has put into the queue.
func (q *Queue) accepted(tenant string, bytes int) {
	q.usage.mu.Lock()
	defer q.usage.mu.Unlock()
	q.usage.all++
	q.usage.bytes += uint64(bytes)
	if own, known := q.usage.own[tenant]; known {
		own.calls++
		q.usage.own[tenant] = own
	}
}
