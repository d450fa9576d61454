package wire

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// groupedVersion is the version of a stored call that has a group. A scheduler that knows no groups leaves it alone,
// whereas it would ignore an unknown field, and run a final call at once.
const groupedVersion = 2

// EncodeStored returns a call as the queue and the dead letters store it.
func EncodeStored(inv *api.Invocation) ([]byte, error) {
	b, err := Encode(&Invoke{Call: *inv})
	if err == nil && inv.Group != nil {
		b[0] = groupedVersion
	}
	return b, err
}

// DecodeStored reads a call from EncodeStored.
func DecodeStored(b []byte) (*api.Invocation, error) {
	if len(b) > 0 && b[0] == groupedVersion {
		b = slices.Concat([]byte{Version}, b[1:])
	}
	var stored Invoke
	err := Decode(b, &stored)
	return &stored.Call, err
}
