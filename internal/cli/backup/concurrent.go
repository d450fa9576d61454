package backup

import (
	"cmp"
	"context"

	"golang.org/x/sync/errgroup"
)

const (
	// concurrency limits the functions, resources or objects in transit. The others wait.
	concurrency = 32
	// maxTransitBytes limits the objects in transit to one default chunk, so that none times out on a thin link. A
	// larger object is streamed alone.
	maxTransitBytes = 256 << 10
)

// forEach calls do for the items, concurrently. After an error it starts no more calls, but lets the running ones
// complete, so that they leave no function half restored.
func forEach[T any](ctx context.Context, items []T, do func(T) error) error {
	calls, failed := errgroup.WithContext(ctx)
	calls.SetLimit(concurrency)
	for _, item := range items {
		if failed.Err() != nil {
			break
		}
		calls.Go(func() error { return do(item) })
	}
	return cmp.Or(calls.Wait(), ctx.Err())
}
