package wire

import (
	"encoding/binary"

	"github.com/rubato-faas/rubato/api"
)

// Signed returns the bytes that Signature covers.
func (c *Control) Signed() []byte {
	b := []byte("control\x00")
	for _, part := range [][]byte{[]byte(c.RequestID), []byte(c.Author), c.Command} {
		b = append(binary.BigEndian.AppendUint64(b, uint64(len(part))), part...)
	}
	return b
}

// MaxHeld limits Saved.Held. Further ones are only counted.
const MaxHeld = 20

// Saved tells the other schedulers of a zone which accounts, tokens and issuers a scheduler has on its disk.
type Saved struct {
	Scheduler string `msgpack:"s"`
	// Revision: it has saved all their changes up to this revision of the catalog.
	Revision uint64 `msgpack:"r"`
	// Diverged: the coordinator's catalog was replaced by an older one, so Revision means nothing until it restarts.
	Diverged bool `msgpack:"d,omitempty"`
	// Held has the keys of those that it keeps although the coordinator has an older state, or none.
	Held      []string `msgpack:"h,omitempty"`
	HeldCount int      `msgpack:"hc,omitempty"`
	// Credentials are as in HealthCheck.
	Credentials *api.Credentials `msgpack:"cr,omitempty"`
	// Ask: the others should send theirs now. Leaving: it stops.
	Ask     bool `msgpack:"a,omitempty"`
	Leaving bool `msgpack:"l,omitempty"`
}
