package stage

import (
	"fmt"
	"io"
	"slices"
	"sync"
)

// truncationMark replaces the beginning of the retained output if earlier output was dropped.
const truncationMark = "[earlier output was cut]\n"

// Tail keeps the last bytes written to it, up to its limit, and marks truncation. It keeps the end, where a failing
// function prints the reason.
type Tail struct {
	// Private keeps the output out of Excerpt, whose truncation could leave a part of a secret that cannot be masked.
	Private bool

	mu        sync.Mutex
	limit     int
	buf       []byte // grows up to limit, then it is a ring
	next      int    // position of the oldest byte, when the ring is full
	truncated bool   // something was dropped
	tee       io.Writer
}

// NewTail returns a Tail of at most limit bytes. It allocates memory only when something is written.
func NewTail(limit int) *Tail { return &Tail{limit: limit} }

// Write never fails.
func (t *Tail) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, t.limit) { // so that Tee does not wait for all of a huge write
		t.write(chunk)
	}
	return len(p), nil
}

// Tee copies later writes to w, in chunks within the limit, and ignores its errors. nil stops that.
func (t *Tail) Tee(w io.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tee = w
}

func (t *Tail) write(p []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tee != nil {
		_, _ = t.tee.Write(p)
	}
	if free := t.limit - len(t.buf); free > 0 {
		k := min(free, len(p))
		t.buf = append(t.buf, p[:k]...)
		p = p[k:]
	}
	t.truncated = t.truncated || len(p) > 0
	for len(p) > 0 {
		k := copy(t.buf[t.next:], p)
		t.next = (t.next + k) % t.limit
		p = p[k:]
	}
}

// Reset drops everything that was written.
func (t *Tail) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf, t.next, t.truncated = t.buf[:0], 0, false
}

// Bytes returns a copy of what is kept, oldest first, or nil if nothing was written.
func (t *Tail) Bytes() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.buf) == 0 {
		return nil
	}
	out := slices.Concat(t.buf[t.next:], t.buf[:t.next])
	if t.truncated && t.limit > len(truncationMark) {
		copy(out, truncationMark)
	}
	return out
}

// Excerpt returns the end of what is kept as a suffix for an error message, or "" if nothing was written.
func (t *Tail) Excerpt() string {
	const shown = 200
	log := t.Bytes()
	if len(log) == 0 {
		return ""
	}
	if t.Private {
		return ` (it uses secrets, so only "rubato logs" shows its output)`
	}
	return fmt.Sprintf(" (log ends in %q)", log[max(0, len(log)-shown):])
}
