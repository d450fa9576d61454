package sim

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// MaxKeep limits State.Keep.
const MaxKeep = 4096

// State is what a function keeps in memory for each affinity key. The zero value means nothing.
type State struct {
	// Keep is how many keys a sandbox holds. It evicts the least recently used one.
	Keep int
	// Load is added to the run time if the sandbox lacks the call's key. It has the call's noise.
	Load time.Duration
	// Lock makes the calls in a sandbox run one at a time, once their state is loaded. Loads overlap.
	Lock bool
}

func (s State) validate() error {
	if s != (State{}) && (s.Keep < 1 || s.Keep > MaxKeep || s.Load <= 0 || s.Load > api.MaxTimeout) {
		return invalid("state: keep %d, load %v: want 1-%d keys, and a load time above 0 and at most %v",
			s.Keep, s.Load, MaxKeep, api.MaxTimeout)
	}
	return nil
}

// missShare returns the probability that a sandbox lacks a key of this rank. Old keys share a rank, so it may be
// between 0 and 1.
func (s State) missShare(rank api.KeyRank) float64 {
	switch {
	case rank == api.NoKey || s.Keep == 0 || rank == api.KeyOlder && s.Keep > api.KeyDepth:
		return 0
	case rank >= api.KeyOlder:
		return 1
	}
	newer, last := (rank - 1).Keys(), rank.Keys()
	return float64(last-min(max(s.Keep, newer), last)) / float64(last-newer)
}

// sandbox is a sandbox that runs or starts.
type sandbox struct {
	id    uint64
	of    *truth
	up    bool
	keys  []heldKey // the most recent one last
	turns []turn    // in order
	// ranMs and downloadMs are decaying sums over its calls that read from S3.
	ranMs, downloadMs float64
	// loadedAt is when Function.FirstCall completes; 0 before the first call.
	loadedAt int64
}

// heldKey is a key whose state a sandbox has, or is loading until ready.
type heldKey struct {
	key   string
	ready int64
}

// use returns how long a call waits for the state of its key, if loading it takes load ns. Concurrent calls of one key
// share one load.
func (b *sandbox) use(key string, keep int, now, load int64) int64 {
	held := heldKey{key, now + load}
	if i := slices.IndexFunc(b.keys, func(h heldKey) bool { return h.key == key }); i >= 0 {
		held = b.keys[i]
		b.keys = slices.Delete(b.keys, i, i+1)
	} else if len(b.keys) == keep {
		b.keys = slices.Delete(b.keys, 0, 1)
	}
	b.keys = append(b.keys, held)
	return max(held.ready-now, 0)
}

// turn is the time in which one call holds State.Lock.
type turn struct {
	from, until int64
	serial      uint64 // of the run
}

// lock gives a call the first free turn of run ns after its wait for a load, and returns its whole wait.
func (b *sandbox) lock(now, wait, run int64, serial uint64) int64 {
	b.turns = slices.DeleteFunc(b.turns, func(t turn) bool { return t.until <= now })
	from, i := now+wait, 0
	for ; i < len(b.turns) && from+run > b.turns[i].from; i++ {
		from = max(from, b.turns[i].until)
	}
	b.turns = slices.Insert(b.turns, i, turn{from, from + run, serial})
	return from - now
}
