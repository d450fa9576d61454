package sitestore

import (
	"context"
	"io"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// The pause before a read is retried doubles from minResumeDelay to maxResumeDelay. A link that is too slow for a chunk
// would otherwise carry nothing but retries.
const (
	minResumeDelay = time.Second
	maxResumeDelay = 30 * time.Second
)

// Fetch copies an artifact from the hub, unless it is here. If the link fails during the copy, Fetch waits for it
// until ctx is done, and resumes at the same byte. After each read it calls report with the bytes copied so far, and
// with the error if the read will be retried.
func (s *Store) Fetch(ctx context.Context, key string, report func(copied int64, err error)) error {
	return s.copyFromHub(ctx, key, report)
}

// resumingStore is the hub's store, with the readers that Fetch describes.
type resumingStore struct {
	objectstore.Store
	report func(copied int64, err error)
}

func (s resumingStore) Get(ctx context.Context, key string) (body io.ReadCloser, info objectstore.Info, err error) {
	if body, info, err = s.Store.Get(ctx, key); err != nil {
		return nil, info, err
	}
	return &resumingReader{ReadCloser: body, ctx: ctx, from: s}, info, nil
}

type resumingReader struct {
	io.ReadCloser
	ctx    context.Context
	from   resumingStore
	copied int64
}

func (r *resumingReader) Read(p []byte) (int, error) {
	for delay := minResumeDelay; r.ctx.Err() == nil; delay = min(2*delay, maxResumeDelay) {
		n, err := r.ReadCloser.Read(p)
		r.copied += int64(n)
		if !unreachable(err) {
			r.from.report(r.copied, nil)
			return n, err
		}
		r.from.report(r.copied, err)
		if n > 0 {
			return n, nil
		}
		if !tasks.Sleep(r.ctx, delay) {
			break
		}
	}
	return 0, api.ContextErr(r.ctx)
}
