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

// devLogInterval is the interval at which dev asks for new output.
const devLogInterval = 250 * time.Millisecond

// devLogs prints what functions write from now on.
type devLogs struct {
	client *client.Client
	out    *devOutput
	stops  map[string]func() // by function
}

func newDevLogs(c *client.Client, out *devOutput) *devLogs {
	return &devLogs{client: c, out: out, stops: map[string]func(){}}
}

// follow follows exactly these functions, which need not exist yet.
func (l *devLogs) follow(ctx context.Context, names []string) {
	for name, stop := range l.stops {
		if !slices.Contains(names, name) {
			stop()
			delete(l.stops, name)
		}
	}
	since := time.Now()
	for _, name := range names {
		if l.stops[name] == nil {
			l.out.align(name)
			l.stops[name] = background(ctx, func(ctx context.Context) { l.poll(ctx, name, since) })
		}
	}
}

func (l *devLogs) poll(ctx context.Context, name string, since time.Time) {
	var shown map[wire.LogLine]int // bytes of each output, which is named by its fields without the text
	for range tasks.Poll(ctx, devLogInterval) {
		lines, err := l.client.Logs(ctx, name, maxLogs)
		if err != nil { // the next save reports a cluster that is down
			continue
		}
		now := make(map[wire.LogLine]int, len(lines))
		for _, line := range lines {
			text := line.Text
			line.Text = ""
			if now[line] = len(text); shown != nil || line.UnixMs >= since.UnixMilli() {
				l.out.print(name, text[min(shown[line], len(text)):])
			}
		}
		shown = now
	}
}
