package record

// explainHints says which of the S3 objects that the request names have counted.
func (d *Decision) explainHints(t *text) {
	counted, bytes := 0, int64(0)
	for _, h := range d.Hints {
		if h.Bytes > 0 {
			counted, bytes = counted+1, bytes+h.Bytes
		}
	}
	switch {
	case counted > 0:
		t.say("S3 objects named in the request: %d. Counted for placement: %d, with %.1f MB.", len(d.Hints), counted,
			float64(bytes)/1e6)
		t.say("  These are hints: nothing is prefetched, and the function reads what it needs.")
	case len(d.Hints) > 0:
		t.say("S3 objects named in the request: %d. None counted for placement: probably too small to be cached.",
			len(d.Hints))
	case d.S3 != "":
		t.say("The request gave no hint of an S3 object, so cached objects did not affect its placement.")
	}
}

// explainS3 says what the function read through its node's proxy.
func (d *Decision) explainS3(t *text) {
	switch u := d.Timing.S3; {
	case !u.IsZero():
		t.say("  S3 cache: hits %d, misses %d, saved %.1f MB, downloaded %.1f MB.", u.Hits, u.Misses,
			float64(u.SavedBytes)/1e6, float64(u.DownloadedBytes)/1e6)
		if u.Misses > 0 && d.Timing.FetchMs > 0 && len(d.Hints) > 0 {
			t.say("  The fetch phase includes the function's own downloads.")
		}
	case d.S3 != "" && d.Timing.RunMs > 0:
		t.say("  S3 cache: no reads of store %s passed through a proxy on %s.", d.S3, d.Timing.Node)
	}
}
