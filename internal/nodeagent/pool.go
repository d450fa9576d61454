package nodeagent

import (
	"math"
	"slices"
	"time"
)

// pool holds a node's sandboxes, in the order of their creation. Only add and remove change it. Callers that remove
// sandboxes while they iterate must clone the slice.
type pool struct {
	all        []*sandboxState
	byID       map[uint64]*sandboxState
	byFunction map[string][]*sandboxState // by sandboxState.fnKey
	byArtifact map[string][]*sandboxState // by sandboxState.digest
	lastID     uint64
}

func newPool() pool {
	return pool{
		byID:       map[uint64]*sandboxState{},
		byFunction: map[string][]*sandboxState{}, byArtifact: map[string][]*sandboxState{},
	}
}

// add returns a new sandbox. digest is empty for a model.
func (p *pool) add(fnKey, digest string) *sandboxState {
	p.lastID++
	s := &sandboxState{id: p.lastID, tag: uint32(p.lastID & math.MaxInt32), fnKey: fnKey, digest: digest}
	p.all, p.byID[s.id] = append(p.all, s), s
	p.byFunction[fnKey] = append(p.byFunction[fnKey], s)
	p.byArtifact[digest] = append(p.byArtifact[digest], s)
	return s
}

// remove does nothing if s is not in the pool.
func (p *pool) remove(s *sandboxState) {
	p.all = slices.DeleteFunc(p.all, func(o *sandboxState) bool { return o == s })
	delete(p.byID, s.id)
	unindex(p.byFunction, s.fnKey, s)
	unindex(p.byArtifact, s.digest, s)
}

// unindex removes v from the values of a key, and the key with its last value.
func unindex[V comparable](index map[string][]V, key string, v V) {
	if index[key] = slices.DeleteFunc(index[key], func(o V) bool { return o == v }); len(index[key]) == 0 {
		delete(index, key)
	}
}

// longestIdle returns the sandbox that has been idle for the longest time, other than keep; nil if there is none.
func longestIdle(among []*sandboxState, keep *sandboxState) (found *sandboxState) {
	for _, s := range among {
		if s.idle() && s != keep && (found == nil || s.idleAt.Before(found.idleAt)) {
			found = s
		}
	}
	return found
}

// leastUseful is longestIdle for the sandboxes of one version. If first calls are slow, it prefers an unused one.
func leastUseful(among []*sandboxState, keep *sandboxState) *sandboxState {
	if !slices.ContainsFunc(among, func(s *sandboxState) bool { return s.slowFirst }) {
		return longestIdle(among, keep)
	}
	unused := slices.DeleteFunc(slices.Clone(among), func(s *sandboxState) bool { return s.used })
	if s := longestIdle(unused, keep); s != nil {
		return s
	}
	return longestIdle(among, keep)
}

// WorksUntil returns when the last of the node's sandboxes may have completed its work in the background.
func (n *Node) WorksUntil() (last time.Time) {
	for _, s := range n.pool.all {
		if s.worksUntil.After(last) {
			last = s.worksUntil
		}
	}
	return last
}
