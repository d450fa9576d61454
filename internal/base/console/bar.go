package console

import (
	"io"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
)

// Bar shows progress on a terminal. Elsewhere it shows nothing. It is safe for concurrent use.
type Bar struct {
	progress *mpb.Progress
	bar      *mpb.Bar
}

// NewTransfer returns a bar that counts bytes.
func NewTransfer(w io.Writer, what string, size int64) *Bar {
	return newBar(w, what, size, decor.CountersKibiByte("% .1f / % .1f"))
}

// NewSteps returns a bar that counts n steps.
func NewSteps(w io.Writer, what string, n int) *Bar {
	return newBar(w, what, int64(n), decor.CountersNoUnit("%d / %d"))
}

func newBar(w io.Writer, what string, total int64, counter decor.Decorator) *Bar {
	if !IsTerminal(w) || total <= 0 {
		return &Bar{}
	}
	p := mpb.New(mpb.WithOutput(Terminal(w)), mpb.WithWidth(40))
	name, _ := escapeControls([]byte(what+" "), false)
	return &Bar{p, p.AddBar(total, mpb.BarRemoveOnComplete(), mpb.PrependDecorators(decor.Name(string(name))),
		mpb.AppendDecorators(counter))}
}

// Add advances the bar by n bytes or steps.
func (b *Bar) Add(n int) {
	if b.bar != nil {
		b.bar.IncrBy(n)
	}
}

// Write counts bytes.
func (b *Bar) Write(p []byte) (int, error) {
	b.Add(len(p))
	return len(p), nil
}

// Reader resets the bar, and counts what is read from r.
func (b *Bar) Reader(r io.Reader) io.Reader {
	if b.bar == nil {
		return r
	}
	b.bar.SetCurrent(0)
	return io.TeeReader(r, b) // ProxyReader rejects a completed bar, as when an upload is retried
}

// Done removes the bar. It clears the terminal below it, so call it before printing.
func (b *Bar) Done() {
	if b.bar != nil {
		b.bar.Abort(true)
		b.progress.Wait()
	}
}
