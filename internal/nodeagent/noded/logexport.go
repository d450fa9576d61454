package noded

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Limits of exported output. Lines beyond them are dropped and counted.
const (
	// exportPeriod is the time over which a function's rate is measured, so it also sets the size of a burst.
	exportPeriod = 10 * time.Second
	// exportUnit is the size of a line for the limits. A longer one counts as several.
	exportUnit = 1 << 10
	// exportQueue limits the lines that wait for the writer.
	exportQueue = 16 << 10
	// exportStopTimeout is how long a node that stops waits for the writer.
	exportStopTimeout = time.Second
)

// logExporter writes the output of functions as JSON lines, for a log collector. Only its own goroutine waits for the
// writer. It is safe for concurrent use.
type logExporter struct {
	out     slog.Handler
	quota   int // lines per function and period
	queue   chan exportedLine
	queued  atomic.Int64 // in exportUnit
	dropped atomic.Uint64

	mu   sync.Mutex
	used map[string]exportUsage // in this period, by function
}

type exportUsage struct{ units, dropped int }

type exportedLine struct {
	at      time.Time
	fn      string // "tenant/name"
	version uint64
	call    string // empty outside of calls
	text    string
}

func (l *exportedLine) units() int { return 1 + len(l.text)/exportUnit }

func newLogExporter(cfg *Config, w io.Writer) *logExporter {
	node := []slog.Attr{slog.String("zone", cfg.Zone), slog.String("node", cfg.Name)}
	return &logExporter{
		out: slog.NewJSONHandler(w, nil).WithAttrs(node), quota: cfg.LogOutputRate * int(exportPeriod/time.Second),
		queue: make(chan exportedLine, exportQueue), used: map[string]exportUsage{},
	}
}

// add queues each line of l.text. It never blocks, and does nothing if e is nil.
func (e *logExporter) add(l exportedLine) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	used := e.used[l.fn]
	for line := range strings.Lines(l.text) {
		for l.text = range splitText(strings.TrimRight(line, "\r\n"), api.MaxLogBytes) {
			n := l.units()
			if used.units >= e.quota || e.queued.Load()+int64(n) > exportQueue {
				used.dropped++
				e.dropped.Add(1)
				continue
			}
			used.units += n
			e.queued.Add(int64(n))
			l.text = strings.Clone(l.text) // or it would keep the whole chunk in memory
			e.queue <- l
		}
	}
	e.used[l.fn] = used
}

// start starts writing. stop writes the rest, but abandons a writer that blocks.
func (e *logExporter) start() (stop func()) {
	stopping, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		e.run(stopping)
	}()
	return func() {
		close(stopping)
		select {
		case <-done:
		case <-time.After(exportStopTimeout):
		}
	}
}

func (e *logExporter) run(stopping <-chan struct{}) {
	period := time.NewTicker(exportPeriod)
	defer period.Stop()
	for {
		select {
		case l := <-e.queue:
			e.write(&l)
		case <-period.C:
			e.endPeriod()
		case <-stopping:
			for range len(e.queue) {
				e.write(new(<-e.queue))
			}
			e.endPeriod()
			return
		}
	}
}

func (e *logExporter) write(l *exportedLine) {
	r := functionRecord(l.at, slog.LevelInfo, "function output", l.fn)
	r.AddAttrs(slog.Uint64("version", l.version))
	if l.call != "" {
		r.AddAttrs(slog.String("call", l.call))
	}
	r.AddAttrs(slog.String("text", l.text))
	if e.out.Handle(context.Background(), r) != nil {
		e.dropped.Add(1)
	}
	e.queued.Add(-int64(l.units()))
}

// endPeriod renews the quotas, and reports which functions have lost lines.
func (e *logExporter) endPeriod() {
	e.mu.Lock()
	used := e.used
	e.used = map[string]exportUsage{}
	e.mu.Unlock()
	for _, fn := range slices.Sorted(maps.Keys(used)) {
		if n := used[fn].dropped; n > 0 {
			r := functionRecord(time.Now(), slog.LevelWarn, "function output dropped", fn)
			r.AddAttrs(slog.Int("lines", n))
			_ = e.out.Handle(context.Background(), r) // the counter has them too
		}
	}
}

func functionRecord(at time.Time, level slog.Level, msg, fn string) slog.Record {
	tenant, name, _ := strings.Cut(fn, "/")
	r := slog.NewRecord(at, level, msg, 0)
	r.AddAttrs(slog.String("tenant", tenant), slog.String("function", name))
	return r
}
