package session

import (
	"context"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// probeWindow is how long a probe waits for others. So a gateway sends its leader a few queries per second, however
	// many of its calls run for long.
	probeWindow = 200 * time.Millisecond
	// maxProbeBatch limits the calls of one query.
	maxProbeBatch = 2048
)

// prober asks a zone's leader whether it still has calls. It is safe for concurrent use.
type prober struct {
	*env
	zone string
	mu   sync.Mutex
	open *probeBatch // that takes more calls, or nil
}

type probeBatch struct {
	ids  []string
	done chan struct{}
	// Valid after done.
	known []bool
	err   error
}

// hasCall is admin.Client.HasCall for the prober's zone.
func (p *prober) hasCall(ctx context.Context, id string) (bool, error) {
	b, i := p.join(id)
	if !tasks.Await(ctx, b.done) {
		return false, ctx.Err()
	}
	if b.err != nil {
		return false, b.err
	}
	return b.known[i], nil
}

func (p *prober) join(id string) (b *probeBatch, index int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil || len(p.open.ids) >= maxProbeBatch {
		opened := &probeBatch{done: make(chan struct{})}
		p.open = opened
		p.Tasks.Go(func() { p.send(opened) })
	}
	p.open.ids = append(p.open.ids, id)
	return p.open, len(p.open.ids) - 1
}

func (p *prober) send(b *probeBatch) {
	defer close(b.done)
	tasks.Sleep(p.Tasks.Ctx, min(probeWindow, p.AskAfter/10))
	p.mu.Lock()
	if p.open == b {
		p.open = nil
	}
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(p.Tasks.Ctx, probeTimeout)
	defer cancel()
	b.known, b.err = p.Admin.HasCalls(ctx, p.zone, b.ids)
}
