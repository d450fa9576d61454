package process

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// output reads what a process prints. A call's output goes to its Log. Other output goes to emit, in whole
// lines. A goroutine reads continuously, so that a process never blocks on a full pipe.
//
// The result of a call and its logs arrive separately. So setInCall first drains the pipe, and the logs are complete
// when the result is there.
type output struct {
	r    *os.File
	raw  syscall.RawConn
	emit sandbox.Output
	done chan struct{} // closed when no process holds the other end open any more

	mu      sync.Mutex  // held during a read and the handling of its bytes, so that setInCall cannot overtake them
	tail    *stage.Tail // output of this call, or since the last one
	inCall  bool        // a call runs
	pending []byte      // printed outside of calls, and not yet passed to emit
	buf     [4096]byte
}

// newOutput makes the pipe. w is the end for the process.
func newOutput(emit sandbox.Output) (o *output, w *os.File, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, fmt.Errorf("pipe: %w", err)
	}
	raw, err := r.SyscallConn()
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("pipe: %w", err), r.Close(), w.Close())
	}
	o = &output{tail: stage.NewTail(api.MaxLogBytes), r: r, raw: raw, emit: emit, done: make(chan struct{})}
	go o.follow()
	return o, w, nil
}

// follow reads until no process holds the other end open, or the pipe is closed.
func (o *output) follow() {
	defer close(o.done)
	// Read fails only if the pipe is closed.
	_ = o.raw.Read(func(fd uintptr) bool {
		for {
			o.mu.Lock()
			n, err := o.readLocked(fd)
			o.mu.Unlock()
			if errors.Is(err, syscall.EAGAIN) {
				return false // the runtime calls this again when there is more
			}
			if n == 0 || err != nil {
				return true
			}
		}
	})
}

// readLocked reads without blocking, since both ends of os.Pipe are non-blocking.
func (o *output) readLocked(fd uintptr) (int, error) {
	n, err := syscall.Read(int(fd), o.buf[:])
	switch {
	case errors.Is(err, syscall.EINTR):
		return 1, nil // interrupted: read again
	case n > 0:
		_, _ = o.tail.Write(o.buf[:n]) // a Tail's Write cannot fail
		if !o.inCall && o.emit != nil {
			o.pending = append(o.pending, o.buf[:n]...)
		}
		if len(o.pending) >= api.MaxLogBytes {
			o.emitLocked(len(o.pending))
		}
	default: // nothing more for now
		o.emitLocked(bytes.LastIndexByte(o.pending, '\n') + 1)
	}
	return n, err
}

// emitLocked passes the first n bytes to emit.
func (o *output) emitLocked(n int) {
	if n == 0 {
		return
	}
	text := o.pending[:n:n]
	o.pending = bytes.Clone(o.pending[n:]) // emit may keep its text
	o.emit(text)
}

// maxDrain limits one drain, in bytes, since a process may print without end.
const maxDrain = 1 << 20

// drainLocked reads what the process has printed until now.
func (o *output) drainLocked() {
	// Control fails only if the pipe is closed, and then there is nothing more to read.
	_ = o.raw.Control(func(fd uintptr) {
		for total := 0; total < maxDrain; {
			n, err := o.readLocked(fd)
			if n <= 0 || err != nil {
				return
			}
			total += n
		}
	})
}

// setInCall marks the start of a call whose output goes to log, or its end.
func (o *output) setInCall(call bool, log io.Writer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drainLocked()
	o.emitLocked(len(o.pending))
	o.tail.Reset()
	o.tail.Tee(log)
	o.inCall = call
}

// note adds a line from the node to the function's output.
func (o *output) note(line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, _ = o.tail.Write([]byte(line)) // a Tail's Write cannot fail
	if !o.inCall && o.emit != nil {
		o.pending = append(o.pending, line...)
		o.emitLocked(len(o.pending))
	}
}

// listen sets who receives what is printed outside of calls, if nobody did before. For private see stage.Tail.
func (o *output) listen(emit sandbox.Output, private bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.emit, o.tail.Private = emit, private
}

// excerpt returns the tail of the output in this call, or since the last one. It is for error messages.
func (o *output) excerpt() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.drainLocked()
	return cmp.Or(o.tail.Excerpt(), " (it printed nothing)")
}

// close stops reading, even if another process still holds the other end open. Text that was printed before is passed
// to emit.
func (o *output) close() error {
	o.setInCall(false, nil)
	err := o.r.Close()
	<-o.done
	return err
}
