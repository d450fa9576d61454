package noded

import (
	"sync"

	"github.com/rubato-faas/rubato/sandbox"
)

// resting is what the kernel knows of a sandbox: whether to end it before others when memory is short. That is told
// only of sandboxes that stay idle from one heartbeat to the next, so that calls seldom pay for it.
type resting struct {
	mu    sync.Mutex
	calls int  // that run in it
	tick  bool // it has been idle since the last heartbeat
	told  bool // the kernel ends it first
}

// begin precedes each call.
func (b *box) begin(log func(error)) {
	b.resting.mu.Lock()
	defer b.resting.mu.Unlock()
	b.resting.calls++
	b.resting.tick = false
	if b.resting.told {
		b.resting.told = false
		log(b.sb.(sandbox.OOMAdjuster).SetIdle(false))
	}
}

func (b *box) end() {
	b.resting.mu.Lock()
	defer b.resting.mu.Unlock()
	b.resting.calls--
}

// rests reports whether the kernel should hear that b is idle. Call it at each heartbeat.
func (b *box) rests() bool {
	if _, ok := b.sb.(sandbox.OOMAdjuster); !ok || !b.resting.mu.TryLock() {
		return false
	}
	defer b.resting.mu.Unlock()
	r := &b.resting
	before := r.tick
	r.tick = r.calls == 0
	return before && r.tick && !r.told
}

// offer lets the kernel end b before others, unless a call has come meanwhile.
func (b *box) offer(log func(error)) {
	b.resting.mu.Lock()
	defer b.resting.mu.Unlock()
	if r := &b.resting; r.calls == 0 && !r.told {
		r.told = true
		log(b.sb.(sandbox.OOMAdjuster).SetIdle(true))
	}
}

// offerIdle tells the kernel which sandboxes are idle: it ends them first when memory is short. Heartbeats would be too
// slow for that.
func (d *Daemon) offerIdle() {
	for _, b := range d.boxes {
		if b.sb != nil && b.rests() {
			d.task(func() { b.offer(d.unheard) })
		}
	}
}

func (d *Daemon) unheard(err error) {
	if err != nil {
		d.deps.Log.Debug("the kernel does not learn which sandboxes are idle", "err", err)
	}
}
