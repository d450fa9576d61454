package api

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Keyed is what schedulers and nodes remember of a call with an idempotency key. Another call with the same key must
// be the same request:
//   - an equal payload, by length and digest. If the digest is not known, only the length is compared. If the call has
//     Same, that is its digest, and the length does not count.
//   - the same inputs in the same order, by name. A name holds the beginning of the SHA-256 of the content.
//   - the same qualifier. An alias may mean another version by now.
type Keyed struct {
	Key    string `msgpack:"k"` // hash of tenant, function and idempotency key
	Bytes  int64  `msgpack:"b,omitempty"`
	Digest string `msgpack:"d,omitempty"` // SHA-256 of the payload in hex
	Inputs string `msgpack:"i,omitempty"` // hash of inputs and qualifier
	Event  bool   `msgpack:"e,omitempty"` // see Invocation.Event
	Tenant string `msgpack:"t,omitempty"` // "" in what 0.1.0 has stored
	// Proof entitles a joined site to report the result for Key. The hub's relay sets and checks it.
	Proof string `msgpack:"pf,omitempty" json:"-"`
}

// NewKeyed fills all but the payload's length and digest.
func NewKeyed(i *Invocation) *Keyed {
	k := &Keyed{Key: hashOf(i.Tenant, i.Function, i.IdemKey), Event: i.Event, Tenant: i.Tenant}
	if len(i.Inputs) == 0 && i.Qualifier == "" {
		return k
	}
	names := []string{i.Qualifier}
	for n := range i.Inputs {
		names = append(names, i.Inputs[n].Key)
	}
	k.Inputs = hashOf(names...)
	return k
}

func hashOf(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%q\n", p)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// KeyOf returns the Key, or "" for nil.
func (k *Keyed) KeyOf() string {
	if k == nil {
		return ""
	}
	return k.Key
}

// Same reports whether two calls with one idempotency key are the same request.
func (k *Keyed) Same(as *Keyed) bool {
	return k.Bytes == as.Bytes && k.Inputs == as.Inputs && (k.Digest == as.Digest || k.Digest == "" || as.Digest == "")
}
