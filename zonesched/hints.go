package zonesched

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
)

// A hint names an object of an S3 store that a call will probably read. It counts like an input, but no node fetches
// it, so the zone only believes what nodes report. A wrong hint costs time, and nothing else.

// sizeFrom is how many nodes are looked at for the size of a hinted object. Each may have only some ranges of it.
const sizeFrom = 4

// appendHints adds the hinted objects that are large enough to count for locality, and returns the size of all.
func (fl *fleet) appendHints(to []input, inv *api.Invocation, f *function) (_ []input, bytes int64) {
	for _, o := range inv.Hints[:min(len(inv.Hints), api.MaxInputs)] {
		in := input{key: api.Hash(o.Key), bytes: o.Bytes, hint: true}
		if !api.IsS3Key(o.Key) || slices.ContainsFunc(to, func(x input) bool { return x.key == in.key }) {
			continue
		}
		if in.bytes <= 0 {
			in.bytes, in.guessed = fl.sizeOf(in.key, f)
		}
		in.bytes = min(in.bytes, maxHintBytes)
		if bytes += in.bytes; in.bytes >= api.LocalityBytes {
			to = append(to, in)
		}
	}
	return to, bytes
}

// sizeOf returns the size of an object in the zone's caches, or else what the last call has read of it. Otherwise it
// guesses what f usually reads.
func (fl *fleet) sizeOf(key uint64, f *function) (bytes int64, guessed bool) {
	holders := fl.objects[key]
	for _, n := range holders[:min(len(holders), sizeFrom)] {
		bytes = max(bytes, n.cache.objects[key])
	}
	if bytes = cmp.Or(bytes, fl.sizes.recent[key], fl.sizes.older[key]); bytes > 0 {
		return bytes, false
	}
	if f.hintBytes.n == 0 {
		return api.LocalityBytes, true
	}
	return int64(f.hintBytes.v), true
}

// objectSizes remembers the sizes of the last maxSizes to 2*maxSizes objects, by the hash of their keys.
type objectSizes struct{ recent, older map[uint64]int64 }

const maxSizes = 1 << 15

func (s *objectSizes) set(key uint64, bytes int64) {
	if s.recent == nil || len(s.recent) >= maxSizes {
		s.recent, s.older = map[uint64]int64{}, s.recent
	}
	s.recent[key] = bytes
}

// learnSizes learns from a call whose hints had no size. If it is known what this very call has read, that replaces the
// sizes in e: with guesses, the predictor would not learn how run time depends on size.
func (fl *fleet) learnSizes(c *call, m *wire.Completion, e *api.Echo) {
	hints := c.inv.Hints
	if m.Outcome != api.OutcomeOK || !slices.ContainsFunc(hints, func(o api.Object) bool { return o.Bytes <= 0 }) {
		return
	}
	read := min(m.S3.SavedBytes+m.S3.DownloadedBytes, maxHintBytes)
	c.fn.hintBytes.add(float64(read) / float64(len(hints)))
	if c.fn.spec.CallsPerSandbox() > 1 || m.Streams {
		return
	}
	if e.InputBytes = c.inv.InputBytes() + read; len(c.inv.Inputs) == 0 {
		e.MissingBytes = m.S3.DownloadedBytes
	}
	if len(hints) == 1 {
		fl.sizes.set(api.Hash(hints[0].Key), read)
	}
}

// maxHintBytes limits the size of a hint, which comes from a payload. A function rarely reads all of a larger object,
// and its predicted time would get other calls rejected.
const maxHintBytes = 1 << 30

// remoteDownloadMs is how long another zone needs to download a call's hinted objects. Its caches and links are
// unknown: it is assumed to lack them, and to have the link of this zone's first node, or else a fast one.
func (fl *fleet) remoteDownloadMs(c *call) float64 {
	if len(c.inv.Hints) == 0 || len(fl.nodes) == 0 {
		return 0
	}
	bytes := c.inputBytes - c.inv.InputBytes()
	return cmp.Or(fl.nodes[0].spec.transferMs(bytes), float64(bytes)/1e6*link.FastPerMB)
}

// cacheChanged applies what a node announces of its cache between completions.
func (fl *fleet) cacheChanged(m *wire.Completion) {
	if n := fl.byName[m.Node]; n != nil && n.health.live && n.seq.boot == m.Boot {
		n.applyObjects(m)
	}
}
