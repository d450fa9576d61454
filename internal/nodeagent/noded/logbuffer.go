package noded

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Limits of the output that one node keeps.
const (
	// logCallsPerFunction limits the lines of a function. A line has the output of one call, or what a sandbox prints
	// outside of calls within mergeInterval.
	logCallsPerFunction = 64
	logFunctions        = 256
	logBytes            = 64 << 20
)

// mergeInterval is how long output outside of calls is added to the same line. A runtime can deliver it word by word.
const mergeInterval = time.Second

// logBuffer keeps the output of each function: of its last calls, and what it printed between them.
// It is safe for concurrent use.
type logBuffer struct {
	mu      sync.Mutex
	running map[*runningLog]bool // the calls that have printed and not completed
	byFn    map[string][]logEntry
	order   []string // functions by last use
	bytes   int
	seq     uint64 // of the last line outside of calls
	// muted has the last sandbox of each deleted tenant.
	muted map[string]uint64
}

// logEntry is a line with its time: when the call began, or when the text was printed. by is set if the line belongs to
// no call.
type logEntry struct {
	wire.LogLine
	at      time.Time
	changed time.Time // when text was last added
	by      logSource
}

// logSource identifies a sandbox between two calls. What it prints after its next call is a new line.
type logSource struct {
	box   uint64 // starts at 1
	after int64  // when its last call began, in ns since 1970; 0 before the first call
}

func newLogBuffer() *logBuffer {
	return &logBuffer{running: map[*runningLog]bool{}, byFn: map[string][]logEntry{}, muted: map[string]uint64{}}
}

// continuedBy reports whether next continues this line.
func (l *logEntry) continuedBy(next *logEntry) bool {
	return l.by.box != 0 && l.by == next.by && next.at.Sub(l.at) < mergeInterval &&
		len(l.Text)+len(next.Text) <= api.MaxLogBytes
}

// print adds text that belongs to no call.
func (l *logBuffer) print(fn, node string, by logSource, now time.Time, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := l.muted[tenantOf(fn)]; last > 0 && by.box <= last {
		return
	}
	for part := range splitText(text, api.MaxLogBytes) {
		line := wire.LogLine{Node: node, UnixMs: now.UnixMilli(), Text: strings.Clone(part)}
		l.noteLocked(fn, logEntry{line, now, now, by})
	}
}

// add adds the output of a call that began at that time.
func (l *logBuffer) add(fn string, began time.Time, line wire.LogLine) {
	line.UnixMs = began.UnixMilli()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteLocked(fn, logEntry{LogLine: line, at: began, changed: time.Now()})
}

func (l *logBuffer) noteLocked(fn string, line logEntry) {
	if i := slices.Index(l.order, fn); i >= 0 {
		l.order = slices.Delete(l.order, i, i+1)
	}
	l.order = append(l.order, fn)
	lines := l.byFn[fn]
	if last := len(lines) - 1; last >= 0 && lines[last].continuedBy(&line) {
		lines[last].Text += line.Text
		lines[last].changed = line.changed
	} else {
		if line.ID == "" {
			l.seq++
			line.Seq = l.seq
		}
		if len(lines) >= logCallsPerFunction {
			l.bytes -= len(lines[0].Text)
			lines = append(lines[:0], lines[1:]...)
		}
		l.byFn[fn] = append(lines, line)
	}
	if l.bytes += len(line.Text); len(l.order) > logFunctions {
		l.drop(func([]logEntry) int { return 1 })
	}
	for l.bytes > logBytes && len(l.order) > 1 {
		l.drop(textBytes)
	}
}

func textBytes(lines []logEntry) (n int) {
	for _, line := range lines {
		n += len(line.Text)
	}
	return n
}

// drop removes the output of one function, but not of the one used last. The tenant with the largest sum of sizes loses
// the function that it has not used for longest. So no tenant can evict the output of one that keeps less.
func (l *logBuffer) drop(size func([]logEntry) int) {
	of, others := map[string]int{}, l.order[:len(l.order)-1]
	for _, fn := range others {
		of[tenantOf(fn)] += size(l.byFn[fn])
	}
	i := 0
	for k, fn := range others {
		if of[tenantOf(fn)] > of[tenantOf(others[i])] {
			i = k
		}
	}
	l.bytes -= textBytes(l.byFn[others[i]])
	delete(l.byFn, others[i])
	l.order = slices.Delete(l.order, i, i+1)
}

func tenantOf(fn string) string {
	tenant, _, _ := strings.Cut(fn, "/")
	return tenant
}

// last returns the newest n lines of the function "tenant/name", without running calls.
func (l *logBuffer) last(fn string, n int) []wire.LogLine {
	tenant, name, _ := strings.Cut(fn, "/")
	return l.find(&wire.LogFilter{Tenant: tenant, Functions: []string{name}, Last: n}, time.Now()).Lines
}

// find returns the newest lines that f selects, in order of time. It returns fewer if they do not fit into a reply.
func (l *logBuffer) find(f *wire.LogFilter, now time.Time) *wire.Logs {
	var found []logEntry
	l.mu.Lock()
	for _, key := range l.order {
		fn, ofFailed := strings.CutSuffix(key, failedSuffix)
		name, ok := selectedName(f, fn)
		if !ok || ofFailed && f.Call == "" {
			continue
		}
		for _, line := range l.byFn[key] {
			if line.matches(f, now) && (!ofFailed || !l.hasOriginalLocked(fn, &line)) {
				line.Function = name
				found = append(found, line)
			}
		}
	}
	for r := range l.running {
		if name, ok := selectedName(f, r.fn); ok && f.Running && r.entry.matches(f, now) {
			line := r.snapshot()
			line.Function, line.Running = name, true
			found = append(found, line)
		}
	}
	l.mu.Unlock()
	slices.SortStableFunc(found, func(a, b logEntry) int { return a.at.Compare(b.at) }) // added in order of completion
	logs := &wire.Logs{Filtered: true}
	for i := range found {
		logs.Lines = append(logs.Lines, found[i].LogLine)
	}
	logs.Trim(f.Last, wire.MaxLogsBytes)
	return logs
}

// selectedName returns the name of the function "tenant/name", and whether f selects it.
func selectedName(f *wire.LogFilter, fn string) (name string, ok bool) {
	tenant, name, _ := strings.Cut(fn, "/")
	return name, tenant == f.Tenant && (len(f.Functions) == 0 || slices.Contains(f.Functions, name))
}

func (l *logEntry) matches(f *wire.LogFilter, now time.Time) bool {
	return (f.Call == "" || l.ID == f.Call) && f.Overlaps(l.UnixMs, l.changed.UnixMilli()) &&
		(f.ChangedMs == 0 || now.Sub(l.changed).Milliseconds() <= f.ChangedMs)
}
