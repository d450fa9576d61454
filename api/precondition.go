package api

import "fmt"

// Precondition is the state that a change of a function was based on. If the catalog has another one, it rejects the
// change with ErrPrecondition.
type Precondition struct {
	// Version is for a deployment or a deletion: the function's newest version, or 0 if it must not exist.
	Version uint64 `msgpack:"v,omitempty"`
	// Alias is for a change of an alias: its present value, or nil if it must not exist.
	Alias *Alias `msgpack:"a,omitempty"`
	// Same, if set, is the SHA-256 (hex) of the caller's request. A retry with the same idempotency key is recognized by
	// it, although it is based on a later state.
	Same string `msgpack:"s,omitempty"`
}

// VersionChanged is the ErrPrecondition of a deployment that expected another version. 0 means no function.
func VersionChanged(function string, expected, current uint64) error {
	switch {
	case current == 0:
		return fmt.Errorf("%w: function %s does not exist; expected version %d", ErrPrecondition, function, expected)
	case expected == 0:
		return fmt.Errorf("%w: function %s exists already, with version %d", ErrPrecondition, function, current)
	}
	return fmt.Errorf("%w: function %s has version %d; expected %d", ErrPrecondition, function, current, expected)
}
