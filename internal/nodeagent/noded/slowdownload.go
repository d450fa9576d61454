package noded

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/eta"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// errSlow is the error of a download that has given up because of fetchOptions.minMbps.
var errSlow = fmt.Errorf("%w: the download is too slow", api.ErrDeadline)

// storeLead is how many times faster than a peer the store must be to replace it. Both have shared the node's link.
const storeLead = 2

// minPeerMbps returns the speed below which the peer of an input is slow.
func (f *files) minPeerMbps() float64 {
	mbps := max(float64(f.storeKbps.Load())/1000, eta.AssumedMbps)
	if f.link != nil {
		mbps = min(mbps, float64(f.link.Limit())*8/1e6)
	}
	return mbps / eta.Factor
}

// awaitSlow watches the download of a file of the given size. It returns true as soon as that should give up, and false
// if it never should.
func (f *files) awaitSlow(ctx context.Context, x *fetch, size int64, received func() int64) bool {
	meter := eta.Start(time.Now(), 0)
	for tasks.Sleep(ctx, eta.Window) {
		got := received()
		mbps, measured := meter.Measure(time.Now(), got, eta.Window)
		if measured && eta.TooSlow(size-got, size, mbps, x.minMbps) {
			return !x.ifStoreIsFaster || f.storeReaches(ctx, x, storeLead*mbps*float64(size)/float64(size-got))
		}
	}
	return false
}

// storeReaches reads the file from the store for at most one window, and reports whether it arrives at this speed. A
// peer may be slow only because it waits for a slow store. If all its receivers then turned to the store, they would
// all get the file later. So each tests the store once, while its download continues.
func (f *files) storeReaches(ctx context.Context, x *fetch, mbps float64) bool {
	ctx, cancel := context.WithTimeout(ctx, eta.Window)
	defer cancel()
	r, _, err := x.store.Get(ctx, x.key)
	if err != nil {
		return false
	}
	defer r.Close()
	sample := struct {
		io.Reader
		io.Closer
	}{io.LimitReader(r, int64(mbps*1e6/8*eta.Window.Seconds())), r}
	return copyLimited(ctx, io.Discard, sample, f.link) == nil
}
