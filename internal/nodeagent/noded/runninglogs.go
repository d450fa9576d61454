package noded

import (
	"bytes"
	"time"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// runningLog is the output of a call that has not completed. The log buffer's lock guards it. It does not count for the
// buffer's limits: the node's slots limit their number.
type runningLog struct {
	fn    string
	entry logEntry // without text
	tail  []byte   // the end of the output, up to twice api.MaxLogBytes
	size  int64    // of the whole output
}

// extend adds output of a running call.
func (l *logBuffer) extend(r *runningLog, now time.Time, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running[r] = true
	r.entry.changed, r.size, r.tail = now, r.size+int64(len(text)), append(r.tail, text...)
	if len(r.tail) > 2*api.MaxLogBytes {
		r.tail = r.tail[:copy(r.tail, r.tail[len(r.tail)-api.MaxLogBytes:])]
	}
}

// complete moves a call's output to that of its function. No request sees it twice, or not at all.
func (l *logBuffer) complete(r *runningLog, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, r)
	r.entry.changed = now
	l.noteLocked(r.fn, r.snapshot())
}

// maxPartialLine is how much of a line may be dropped too, so that truncated output begins with a whole line.
const maxPartialLine = 1 << 10

// snapshot returns the entry with at most api.MaxLogBytes of text.
func (r *runningLog) snapshot() logEntry {
	e := r.entry
	if r.size <= api.MaxLogBytes {
		e.Text = string(r.tail)
		return e
	}
	kept := r.tail[len(r.tail)-api.MaxLogBytes+len(wire.LogCutMark):]
	kept = kept[bytes.IndexByte(kept[:maxPartialLine], '\n')+1:]
	for !utf8.RuneStart(kept[0]) {
		kept = kept[1:]
	}
	e.Text, e.CutBytes = wire.LogCutMark+string(kept), r.size-int64(len(kept))
	return e
}
