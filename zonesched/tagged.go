package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// tagged is one sandbox of a function that is called with affinity keys. Of other functions, the zone only counts the
// sandboxes. A dispatch asks for a sandbox by its tag, the completion says which one ran the call, and reports list the
// tags that still exist.
type tagged struct {
	tag      uint32
	calls    int         // that run in it; changed by node.begin and node.end only
	reserved int         // waiting calls that have reserved it
	keys     []servedKey // the most recent first, at most api.KeyDepth
}

type servedKey struct {
	key uint64
	at  int64 // ns since 1970
}

func (b *tagged) find(key uint64) int {
	return slices.IndexFunc(b.keys, func(k servedKey) bool { return k.key == key })
}

// serve makes key the sandbox's most recent one.
func (b *tagged) serve(now time.Time, key uint64) {
	i := b.find(key)
	if i < 0 {
		if len(b.keys) < api.KeyDepth {
			b.keys = append(b.keys, servedKey{})
		}
		i = len(b.keys) - 1
	}
	copy(b.keys[1:i+1], b.keys[:i])
	b.keys[0] = servedKey{key, now.UnixNano()}
}

// rank says how recently b, a warm sandbox of n, has served a key that last ran at last. b is nil for a sandbox of
// which nothing is known.
func (b *tagged) rank(n *node, key uint64, last *affinity) api.KeyRank {
	here := last.nodes[0] == n.index
	if b != nil {
		if i := b.find(key); i >= 0 {
			return api.KeyRankAt(i + 1)
		}
		here = here && (last.tag == 0 || last.tag == b.tag && len(b.keys) == api.KeyDepth)
	} else {
		here = here && last.tag == 0
	}
	if here {
		return api.KeyOlder
	}
	return api.KeyMissing
}

// displacedAt is when the key was last served that a new one would displace, if the sandbox holds so many; 0 for none.
func (b *tagged) displacedAt(holds int) int64 {
	if b == nil || len(b.keys) < holds {
		return 0
	}
	return b.keys[holds-1].at
}

// withTag returns the sandbox with this tag, and adds it if it is not known.
func (s *sandboxes) withTag(tag uint32) *tagged {
	for _, b := range s.tagged {
		if b.tag == tag {
			return b
		}
	}
	s.tagged = append(s.tagged, &tagged{tag: tag})
	return s.tagged[len(s.tagged)-1]
}

// setTags applies the tags of a report. A sandbox that a call is on its way to stays, since it may not exist yet.
func (s *sandboxes) setTags(tags []uint32) {
	tags = tags[:min(len(tags), wire.MaxTags)]
	s.tagged = slices.DeleteFunc(s.tagged, func(b *tagged) bool { return b.calls == 0 && !slices.Contains(tags, b.tag) })
	for _, tag := range tags {
		s.withTag(tag)
	}
}

// assign chooses the sandbox for a dispatch of c to n, and notes the key there. It returns the tag to ask for; 0 for
// any sandbox. A call without a key gets one too if others have keys, or the zone would not know which one is busy.
func (fl *fleet) assign(now time.Time, c *call, n *node, r *running) uint32 {
	s := n.sandbox(c.fn.h)
	if c.affinity == 0 && (s == nil || len(s.tagged) == 0) {
		return 0
	}
	last := fl.affine.of(c.affinity)
	free, _ := n.sandboxesFor(c, s, &last)
	c.peers = c.runningHits(n, free.box)
	r.tagged, r.key, r.rank = free.box, c.affinity, free.rank
	r.loadsKey = r.rank > c.key.holds
	for _, o := range n.running { // a call beside the one that loads its key's state is no hit
		if o.tagged == r.tagged && o.tagged != nil && o.key == r.key && o.loadsKey {
			r.rank = o.rank
			r.loadsKey = false
		}
	}
	if r.tagged == nil {
		// The node numbers its sandboxes from 1, so tags with the highest bit are the zone's.
		tag := uint32(api.Hash(r.id)>>32) ^ uint32(c.lastAttempt) | 1<<31
		r.tagged = n.sandboxFor(c.fn.h, c.fn.declaredMB(r.cold)).withTag(tag)
	}
	if c.affinity != 0 {
		r.tagged.serve(now, c.affinity)
		delayMs := 0.0
		if r.rank <= c.key.holds {
			delayMs = last.delayAt(now) + c.delayMs + c.fn.hits.lossMs(c.peers)
		}
		fl.affine.ran(now, c.affinity, n.index, r.tagged.tag, delayMs)
	}
	return r.tagged.tag
}

// servedRank returns the rank that c's key had in the sandbox that completed it, and corrects the zone's view if that
// was not the sandbox that it asked for.
func (fl *fleet) servedRank(now time.Time, c *call, n *node, m *wire.Completion) api.KeyRank {
	i := slices.IndexFunc(n.running, func(r *running) bool { return r.id == m.ID })
	if c.affinity == 0 || i < 0 || n.running[i].tagged == nil {
		return api.NoKey
	}
	r := n.running[i]
	b, rank, cold := r.tagged, r.rank, m.Start != api.SandboxWarm
	if m.Tag == b.tag && (r.cold || !cold) {
		return rank
	}
	if k := b.find(c.affinity); k >= 0 && rank == api.KeyMissing {
		b.keys = slices.Delete(b.keys, k, k+1)
	}
	if m.Outcome == api.OutcomeRefused {
		return api.NoKey
	}
	if s := n.sandbox(r.h); s != nil && m.Tag != 0 {
		if b = s.withTag(m.Tag); cold {
			b.keys = b.keys[:0]
		}
		rank = b.rank(n, c.affinity, &nowhere)
		b.serve(now, c.affinity)
	} else if cold {
		rank = api.KeyMissing
	}
	fl.affine.ran(now, c.affinity, n.index, m.Tag, 0)
	return rank
}
