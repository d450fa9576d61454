//go:build ablation

package rule

import (
	"slices"
	"sync/atomic"
)

type state struct {
	off       bool
	consulted atomic.Bool
}

var states = func() map[Rule]*state {
	all := map[Rule]*state{}
	for _, r := range All() {
		all[r] = &state{}
	}
	return all
}()

// On reports whether a rule applies. It panics for one that All lacks.
func On(r Rule) bool {
	s := states[r]
	if !s.consulted.Load() { // a store in each call would make the cores compete for the cache line
		s.consulted.Store(true)
	}
	return !s.off
}

// Without runs f with some rules turned off in the whole process, and returns the rules that it has consulted. No
// scheduler may run outside of f meanwhile.
func Without(off []Rule, f func()) (consulted []Rule) {
	for r, s := range states {
		s.off = slices.Contains(off, r)
		s.consulted.Store(false)
	}
	f()
	for _, s := range states {
		s.off = false
	}
	return slices.DeleteFunc(All(), func(r Rule) bool { return !states[r].consulted.Load() })
}
