package wire

import "github.com/rubato-faas/rubato/api"

// Proofs are a tenant's proofs that have changed, in the order of their sequence numbers, from From on. Each leader has
// its own numbers.
type Proofs struct {
	Epoch api.Epoch `msgpack:"e"`
	From  uint64    `msgpack:"f"`
	List  []Proof   `msgpack:"l"`
}

// Proof says how a route of a version has run in a zone, in the calls that edge zones have forwarded.
type Proof struct {
	ID  uint64 `msgpack:"i"`
	Seq uint64 `msgpack:"s"`
	// RunMs is the geometric mean. It is 0 if a recent call has failed, streamed, or had a large result.
	RunMs float32 `msgpack:"r,omitempty"`
	// Bytes is the size of the largest recent result. It is 0 if no call has succeeded.
	Bytes uint32 `msgpack:"b,omitempty"`
	// Fails: calls of two zones have failed, and none has succeeded.
	Fails bool `msgpack:"f,omitempty"`
}

// StreamBytes is Proof.Bytes after a streamed response.
const StreamBytes = 1<<32 - 1

// Bytes is about the size of p, on a link and in memory. p may be nil.
func (p *Proofs) Bytes() int64 {
	if p == nil {
		return 0
	}
	return 48 + 35*int64(len(p.List))
}
