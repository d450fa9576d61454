package noded

import (
	"cmp"
	"context"
	"errors"
	"io"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/internal/base/stall"
)

const (
	// linkChunk is the largest write, in bytes, between two checks of the link's limit.
	linkChunk = 64 << 10
	// A limited copy reads one second ahead, within these numbers of chunks. That covers a batch of the object store.
	minAhead, maxAhead = 8, 64
)

// copyLimited copies no faster than link allows, if that is not nil. It reads ahead while it waits for the limit.
// Otherwise that wait would add to the time on the real link. After an error, it closes r to interrupt a read.
func copyLimited(ctx context.Context, w io.Writer, r io.ReadCloser, link *rate.Limiter) (err error) {
	if link == nil {
		_, err = io.Copy(w, r)
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	chunks := make(chan []byte, int(min(max(link.Limit()/linkChunk, minAhead), maxAhead)))
	var readErr error
	go func() {
		defer close(chunks)
		for readErr == nil {
			chunk := make([]byte, linkChunk)
			n, err := r.Read(chunk)
			chunks <- chunk[:n]
			readErr = cmp.Or(err, ctx.Err())
		}
	}()
	for chunk := range chunks {
		if err != nil {
			continue // until the reader has stopped
		}
		if err = link.WaitN(ctx, len(chunk)); err == nil {
			stall.Progress(ctx)
			_, err = w.Write(chunk)
		}
		if err != nil {
			cancel()
			_ = r.Close()
		}
	}
	if errors.Is(readErr, io.EOF) {
		return err
	}
	return cmp.Or(err, readErr)
}
