package scenario

import (
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// replayS3 sets the object of each call whose reads the simulator can repeat: it names one object, and all calls that
// name it have read the same amount. The downloads of other calls become part of their run time. It returns how many
// those are.
func (r *Record) replayS3() (folded int) {
	sizes, link := r.objectSizes(), r.links()
	for i := range r.Calls {
		c := &r.Calls[i]
		if c.Hint != nil && sizes[c.Hint.Object] > 0 {
			c.object = api.Object{Key: c.Hint.Object, Bytes: sizes[c.Hint.Object]}
		} else if !c.S3.IsZero() {
			c.foldS3(link[c.place()])
			folded++
		}
	}
	return folded
}

// objectSizes returns the sizes of hinted objects. One that cannot be replayed has none above 0.
func (r *Record) objectSizes() map[string]int64 {
	concurrent := map[string]bool{} // nodes cannot attribute downloads to the calls of these functions
	for i := range r.Functions {
		concurrent[r.Functions[i].ID()] = r.Functions[i].Concurrency > 1
	}
	sizes := map[string]int64{}
	for i := range r.Calls {
		c := &r.Calls[i]
		if c.Hint == nil || !c.ran() {
			continue
		}
		read := c.S3.SavedBytes + c.S3.DownloadedBytes
		if size, seen := sizes[c.Hint.Object]; seen && size != read || len(c.Inputs) > 0 || concurrent[c.Function] {
			read = 0
		}
		sizes[c.Hint.Object] = read
	}
	return sizes
}

// foldS3 moves the time of the call's S3 downloads into its run time.
func (c *RecordCall) foldS3(linkMbps float64) {
	c.FetchedBytes, c.S3.DownloadedBytes = max(c.FetchedBytes-c.S3.DownloadedBytes, 0), 0
	inputsMs := 0.0
	if len(c.Inputs) > 0 {
		inputsMs = min(transferMs(c.FetchedBytes, linkMbps), c.FetchMs)
	}
	c.FetchMs, c.RunMs = inputsMs, c.RunMs+c.FetchMs-inputsMs
}

// useRecordedS3 gives fn a store if one of its calls reads an object. If the scheduler had to guess a size, the
// function's requests have none.
func useRecordedS3(fn *sim.Function, calls []*RecordCall) {
	for _, c := range calls {
		if c.object.Bytes > 0 {
			fn.Spec.S3 = "sim"
			fn.S3.NoSizes = fn.S3.NoSizes || c.object.Bytes >= api.LocalityBytes && c.Hint.Bytes != c.object.Bytes
		}
	}
}
