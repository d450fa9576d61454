package dev

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// Output prints whole lines, those of functions after their names. It is safe for concurrent use.
type Output struct {
	mu    sync.Mutex
	w     io.Writer
	width int // of the longest name
}

// NewOutput returns an Output that writes to w.
func NewOutput(w io.Writer) *Output { return &Output{w: w} }

// Printf prints a line of the command itself.
func (o *Output) Printf(format string, args ...any) { o.print("", fmt.Sprintf(format, args...)) }

// colorRE matches the color codes that loggers such as morgan write. A terminal would get them escaped.
var colorRE = regexp.MustCompile("\x1b\\[[0-9;]*m")

// print prints the lines of a function, or those of dev itself if the name is empty.
func (o *Output) print(function, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var b strings.Builder
	for line := range strings.Lines(colorRE.ReplaceAllString(text, "")) {
		if function != "" {
			fmt.Fprintf(&b, "%-*s | ", o.width, function)
		}
		b.WriteString(strings.TrimRight(line, "\r\n") + "\n")
	}
	_, _ = io.WriteString(o.w, b.String()) // deploying continues without a reader
}

func (o *Output) align(function string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.width = max(o.width, len(function))
}

// of returns a writer for whole lines about a function.
func (o *Output) of(function string) io.Writer { return functionOutput{o, function} }

type functionOutput struct {
	*Output
	name string
}

func (o functionOutput) Write(p []byte) (int, error) {
	o.print(o.name, string(p))
	return len(p), nil
}

// logs prints what functions write from now on.
type logs struct {
	client *client.Client
	out    *Output
	names  []string // sorted
	stop   func()
}

func newLogs(c *client.Client, out *Output) *logs {
	return &logs{client: c, out: out, stop: func() {}}
}

// follow follows exactly these functions, which need not exist yet.
func (l *logs) follow(ctx context.Context, names []string) {
	if names = slices.Sorted(slices.Values(names)); slices.Equal(names, l.names) {
		return
	}
	l.stop()
	if l.names, l.stop = names, func() {}; len(names) == 0 {
		return
	}
	for _, name := range names {
		l.out.align(name)
	}
	q := client.LogQuery{Functions: names, Since: time.Now()}
	l.stop = tasks.Background(ctx, func(ctx context.Context) {
		// It fails if the cluster is down at the start, which the next save reports.
		for l.client.FollowLogs(ctx, q, l.print) != nil && tasks.Sleep(ctx, time.Second) {
		}
	})
}

func (l *logs) print(page wire.LogPage) error {
	for _, line := range page.Lines {
		l.out.print(line.Function, line.Text)
	}
	return nil
}
