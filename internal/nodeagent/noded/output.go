package noded

import (
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// boxOutput masks what one sandbox prints, and passes it to the log buffer and the exporter. It is safe for concurrent
// use.
type boxOutput struct {
	logs    *logBuffer
	export  *logExporter // can be nil
	node    string
	fn      string // "tenant/name"
	version uint64
	box     uint64
	mask    mask
	called  atomic.Int64 // when its last call began, in ns since 1970

	mu      sync.Mutex // taken before those of logs and export
	outside maskStream
	// start has the last api.MaxLogBytes of the start. In the log buffer, they are mixed with other versions' output.
	start   []byte
	started bool
}

func (s *sandboxes) newOutput(box uint64, fn *api.Function, m mask) *boxOutput {
	return &boxOutput{
		logs: s.logs, export: s.export, node: s.cfg.Name, fn: fn.ID(), version: fn.Version, box: box, mask: m,
		outside: maskStream{mask: m},
	}
}

// print is the sandbox.Output.
func (o *boxOutput) print(text []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.emitLocked(o.outside.write(text))
}

// flush passes on what was held back. Call it when the sandbox has exited.
func (o *boxOutput) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.emitLocked(o.outside.flush())
}

func (o *boxOutput) emitLocked(text string) {
	if text == "" {
		return
	}
	if !o.started {
		o.start = append(o.start, text...)
		o.start = o.start[max(0, len(o.start)-api.MaxLogBytes):]
	}
	now := time.Now()
	o.logs.print(o.fn, o.node, logSource{o.box, o.called.Load()}, now, text)
	o.export.add(exportedLine{at: now, fn: o.fn, version: o.version, text: text})
}

// endStart returns the output of the start.
func (o *boxOutput) endStart(failed bool) (text []byte) {
	if failed {
		o.flush()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	text, o.start, o.started = o.start, nil, true
	return text
}

// callOutput is the sandbox.Call.Log of one call. A call that prints nothing costs its allocation, and takes no lock.
type callOutput struct {
	box    *boxOutput
	id     string
	began  time.Time
	stream maskStream
	log    *runningLog // nil until the first line
}

func (o *boxOutput) beginCall(id string, began time.Time) *callOutput {
	o.called.Store(began.UnixNano())
	return &callOutput{box: o, id: id, began: began, stream: maskStream{mask: o.mask, lines: true}}
}

// Write never fails.
func (c *callOutput) Write(p []byte) (int, error) {
	c.emit(c.stream.write(p))
	return len(p), nil
}

func (c *callOutput) emit(text string) {
	if text == "" {
		return
	}
	o, now := c.box, time.Now()
	if c.log == nil {
		line := wire.LogLine{ID: c.id, Node: o.node, UnixMs: c.began.UnixMilli()}
		c.log = &runningLog{fn: o.fn, entry: logEntry{LogLine: line, at: c.began}}
	}
	o.logs.extend(c.log, now, text)
	o.export.add(exportedLine{at: now, fn: o.fn, version: o.version, call: c.id, text: text})
}

// end completes the call's entry. Call it after the last Write.
func (c *callOutput) end() {
	if c.emit(c.stream.flush()); c.log != nil {
		c.box.logs.complete(c.log, time.Now())
	}
}

// splitText yields valid UTF-8 in parts of at most limit bytes. It splits after a line if it can.
func splitText(text string, limit int) iter.Seq[string] {
	return func(yield func(string) bool) {
		for len(text) > limit {
			n := strings.LastIndexByte(text[:limit], '\n') + 1
			if n == 0 {
				for n = limit; !utf8.RuneStart(text[n]); n-- {
				}
			}
			if !yield(text[:n]) {
				return
			}
			text = text[n:]
		}
		yield(text)
	}
}
