package asyncq

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// writeTimeout limits the wait for the outcome of a write. It outlasts the election of a stream's leader, which
	// begins 4 to 9 s after a server has failed. After it the write fails, although the servers may still commit it.
	writeTimeout = 12 * time.Second
	// attemptTimeout limits the wait for one reply.
	attemptTimeout = 2 * time.Second
	retryInterval  = 50 * time.Millisecond
)

// retryWrite retries an idempotent write until the servers have committed or rejected it, or have no space.
func retryWrite[T any](ctx context.Context, write func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		v, err := write(attempt)
		cancel()
		if !undecided(err) || errors.Is(err, api.ErrNoSpace) {
			return v, err
		}
		if !tasks.Sleep(ctx, retryInterval) {
			return v, err
		}
	}
}

// undecided reports whether an error leaves the outcome of a write open.
func undecided(err error) bool {
	if e, ok := errors.AsType[*jetstream.APIError](err); ok {
		// An earlier write of the same key waits for its quorum. The stream either commits it, or drops it when its
		// leader changes.
		return e.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequenceConstant
	}
	return err != nil && !errors.Is(err, nats.ErrConnectionClosed) && !errors.Is(err, nats.ErrMaxPayload) &&
		!errors.Is(err, jetstream.ErrInvalidKey)
}
