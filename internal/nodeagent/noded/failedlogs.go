package noded

import (
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// failedSuffix turns a function's name into the log buffer's key for its failed calls. They have their own limit, since
// a busy function replaces its other output within a second.
const failedSuffix = " failed"

// outputDelay is how long after a web server's response its output still counts for the call.
const outputDelay = 100 * time.Millisecond

func failed(ev *nodeagent.Event) bool {
	return ev.Status != nodeagent.StatusHealthy || ev.HTTP == nil && ev.Code != api.CodeOK && ev.Code != api.CodeCanceled
}

// keepIfFailed keeps the output of a failed call. A web server's output belongs to no call, so this keeps all that its
// sandbox printed meanwhile.
func (s *sandboxes) keepIfFailed(m *wire.Run, box uint64, began time.Time, ev *nodeagent.Event) {
	switch {
	case !failed(ev):
	case m.Fn.Web == nil:
		s.logs.keep(m.Fn.ID(), m.Call.ID, box, began)
	default:
		s.loop.tasks.Go(func() {
			if tasks.Sleep(s.loop.ctx, outputDelay) {
				s.logs.keep(m.Fn.ID(), m.Call.ID, box, began)
			}
		})
	}
}

// keep copies the output of a call, and what its sandbox has printed since it began, to the function's failed calls.
func (l *logBuffer) keep(fn, id string, box uint64, began time.Time) {
	var text strings.Builder
	var node string
	l.mu.Lock()
	for _, line := range l.byFn[fn] {
		if line.ID == id || line.by.box == box && !line.at.Before(began) {
			node = line.Node
			text.WriteString(line.Text)
		}
	}
	l.mu.Unlock()
	if all := text.String(); all != "" {
		tail := strings.Clone(all[max(0, len(all)-api.MaxLogBytes):])
		l.add(fn+failedSuffix, began, wire.LogLine{ID: id, Node: node, Text: tail})
	}
}

// ofCall returns the output of one call, if it is still there.
func (l *logBuffer) ofCall(fn, id string) []wire.LogLine {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lines := range [][]logEntry{l.byFn[fn+failedSuffix], l.byFn[fn]} {
		if i := slices.IndexFunc(lines, func(line logEntry) bool { return line.ID == id }); i >= 0 {
			return []wire.LogLine{lines[i].LogLine}
		}
	}
	return nil
}

// hasOriginalLocked reports whether a failed call's line is still among the function's other output.
func (l *logBuffer) hasOriginalLocked(fn string, line *logEntry) bool {
	return slices.ContainsFunc(l.byFn[fn], func(e logEntry) bool { return e.ID == line.ID && e.UnixMs == line.UnixMs })
}
