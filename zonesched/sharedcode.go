package zonesched

import (
	"iter"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// codeUsers lists, by the hash of a digest, the versions that have this artifact, list of layers or image layer. Most
// digests belong to one version, so the zone need not search a node's sandboxes for code that others have brought.
type codeUsers map[uint64][]*holding

// setCode notes the artifact and the layers of a version.
func (u codeUsers) setCode(h *holding, spec *api.Function) {
	art, layers := api.Hash(spec.Artifact), layersOf(spec)
	if h.art == art && h.layers.list == layers.list {
		h.layers = layers
		return
	}
	u.remove(h)
	h.art, h.layers = art, layers
	for digest := range h.digests {
		u[digest] = append(u[digest], h)
	}
}

func (u codeUsers) remove(h *holding) {
	for digest := range h.digests {
		u[digest] = slices.DeleteFunc(u[digest], func(user *holding) bool { return user == h })
		if len(u[digest]) == 0 {
			delete(u, digest)
		}
	}
}

// digests yields the keys under which codeUsers lists h.
func (h *holding) digests(yield func(uint64) bool) {
	if h.art != 0 && !yield(h.art) {
		return
	}
	if h.layers.list != 0 && !yield(h.layers.list) {
		return
	}
	for _, l := range h.layers.each {
		if !yield(l.digest) {
			return
		}
	}
}

func (h *holding) uses(digest uint64) bool {
	for d := range h.digests {
		if d == digest {
			return true
		}
	}
	return false
}

// using yields n's sandboxes of the versions that use a digest, except those of skip.
func (n *node) using(digest uint64, skip *holding) iter.Seq[*sandboxes] {
	return func(yield func(*sandboxes) bool) {
		users := n.fleet.codeUsers[digest]
		if len(users) >= len(n.holdings) { // search the shorter list
			for i := range n.holdings {
				if x := &n.holdings[i]; x.h != skip && x.h.uses(digest) && !yield(x.box()) {
					return
				}
			}
			return
		}
		for _, h := range users {
			if h == skip {
				continue
			}
			if s := n.sandbox(h); s != nil && !yield(s) {
				return
			}
		}
	}
}

// prepared is the best state of h's artifact on n that other functions or versions have brought about: an artifact is
// fetched and unpacked once for all of them.
func (n *node) prepared(h *holding) api.SandboxState {
	best := api.SandboxNone
	for s := range n.using(h.art, h) {
		if s.h.art == h.art { // it is not one of their layers
			best = max(best, s.reached())
		}
		if best >= api.SandboxPrepared {
			break
		}
	}
	return best
}

// hasFetched reports whether n has the code of a version that uses a digest.
func (n *node) hasFetched(digest uint64) bool {
	for s := range n.using(digest, nil) {
		if s.reached() >= api.SandboxFetched {
			return true
		}
	}
	return false
}
