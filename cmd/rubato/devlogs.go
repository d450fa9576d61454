package main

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

// devOutput prints whole lines, those of functions after their names. It is safe for concurrent use.
type devOutput struct {
	mu    sync.Mutex
	w     io.Writer
	width int // of the longest name
}

// colorRE matches the color codes that loggers such as morgan write. A terminal would get them escaped.
var colorRE = regexp.MustCompile("\x1b\\[[0-9;]*m")

// print prints the lines of a function, or those of dev itself if the name is empty.
func (o *devOutput) print(function, text string) {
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

func (o *devOutput) align(function string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.width = max(o.width, len(function))
}

// of returns a writer for whole lines about a function.
func (o *devOutput) of(function string) io.Writer { return functionOutput{o, function} }

type functionOutput struct {
	*devOutput
	name string
}

func (o functionOutput) Write(p []byte) (int, error) {
	o.print(o.name, string(p))
	return len(p), nil
}

// devLogs prints what functions write from now on.
type devLogs struct {
	client *client.Client
	out    *devOutput
	names  []string // sorted
	stop   func()
}

func newDevLogs(c *client.Client, out *devOutput) *devLogs {
	return &devLogs{client: c, out: out, stop: func() {}}
}

// follow follows exactly these functions, which need not exist yet.
func (l *devLogs) follow(ctx context.Context, names []string) {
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
	l.stop = background(ctx, func(ctx context.Context) {
		// It fails if the cluster is down at the start, which the next save reports.
		for l.client.FollowLogs(ctx, q, l.print) != nil && tasks.Sleep(ctx, time.Second) {
		}
	})
}

func (l *devLogs) print(page wire.LogPage) error {
	for _, line := range page.Lines {
		l.out.print(line.Function, line.Text)
	}
	return nil
}
