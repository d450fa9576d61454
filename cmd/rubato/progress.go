package main

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/rubato-faas/rubato/internal/base/console"
)

// showProgress draws a progress bar on a terminal. Elsewhere it prints a line for each run.
func showProgress(w io.Writer) (show func(n, total int, doing string), done func(ok bool)) {
	if !console.IsTerminal(w) {
		last := ""
		return func(n, total int, doing string) {
			if doing != last {
				last = doing
				fmt.Fprintf(w, "%3d %%  %s\n", 100*n/max(total, 1), doing)
			}
		}, func(bool) {}
	}
	p := mpb.New(mpb.WithOutput(console.Terminal(w)), mpb.WithWidth(48))
	var doing atomic.Value // another goroutine draws the bar
	doing.Store("starting")
	bar := p.AddBar(0, mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Any(func(decor.Statistics) string { return fmt.Sprintf("%-20s ", doing.Load()) })),
		mpb.AppendDecorators(decor.Percentage(), decor.Elapsed(decor.ET_STYLE_GO, decor.WCSyncSpace)))
	show = func(n, total int, what string) {
		doing.Store(what)
		bar.SetTotal(int64(total), false)
		bar.SetCurrent(int64(n))
	}
	return show, func(ok bool) {
		if ok {
			bar.SetTotal(-1, true)
		} else {
			bar.Abort(true)
		}
		p.Wait()
	}
}

// countProgress is showProgress for many small steps. Without a terminal, it prints a line every few seconds, so a
// short task prints none. It is not safe for concurrent use.
func countProgress(w io.Writer) (count func(n, total int), done func(ok bool)) {
	const lineInterval = 2 * time.Second
	show, done := showProgress(w)
	terminal, last := console.IsTerminal(w), time.Now()
	return func(n, total int) {
		if terminal || time.Since(last) >= lineInterval {
			last = time.Now()
			show(n, total, fmt.Sprintf("%d of %d", n, total))
		}
	}, done
}
