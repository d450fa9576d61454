package noded

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"
)

// batches delivers 8 MB at 2 MB/s, like the object store: it requests the next MB when the last one was read.
type batches struct{ sent int }

func (b *batches) Read(p []byte) (int, error) {
	if b.sent == 8e6 {
		return 0, io.EOF
	}
	if b.sent%1e6 == 0 {
		<-time.After(500 * time.Millisecond)
	}
	n := min(len(p), 1e6-b.sent%1e6)
	b.sent += n
	return n, nil
}

func TestTheLimitDoesNotAddToTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for limit, wantSeconds := range map[rate.Limit]float64{1e6: 8, 2e6: 4, 8e6: 4} {
			var got bytes.Buffer
			began := time.Now()
			err := copyLimited(t.Context(), &got, io.NopCloser(&batches{}), rate.NewLimiter(limit, linkChunk))
			if took := time.Since(began).Seconds(); err != nil || got.Len() != 8e6 || took < wantSeconds ||
				took > wantSeconds+0.5 {
				t.Errorf("limit %v: %d bytes in %v s, want %v s; %v", limit, got.Len(), took, wantSeconds, err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if copyLimited(ctx, io.Discard, io.NopCloser(&batches{}), rate.NewLimiter(1e6, linkChunk)) == nil {
			t.Error("an incomplete copy has succeeded")
		}
	})
}
