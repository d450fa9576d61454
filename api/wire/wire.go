// Package wire encodes and decodes the messages on the bus: one version byte, then msgpack. docs/internals/protocol.md
// describes the messages; each has its struct here. The package does no I/O. Decoding is safe for bytes from outside:
// it rejects messages that are too large, malformed or of an unknown version, and never panics.
package wire

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/rubato-faas/rubato/api"
)

// Version is the version that this program writes, MinVersion the oldest that it reads.
const (
	Version    = 1
	MinVersion = 1
)

// MaxMessageBytes limits a message. It is the default of max_payload in NATS.
const MaxMessageBytes = 1 << 20

var (
	// ErrVersion means that this program cannot read the message's version.
	ErrVersion = errors.New("wire: unknown version")
	// ErrMalformed means that the bytes are not a valid message of the expected type.
	ErrMalformed = errors.New("wire: malformed message")
)

// Encode returns v as a message.
func Encode(v any) ([]byte, error) {
	var buf bytes.Buffer
	buf.Grow(512)
	buf.WriteByte(Version)
	enc := msgpack.GetEncoder()
	defer msgpack.PutEncoder(enc)
	enc.Reset(&buf)
	enc.UseCompactInts(true)
	if err := enc.Encode(v); err != nil {
		return nil, fmt.Errorf("wire encode %T: %w", v, err)
	}
	if buf.Len() > MaxMessageBytes {
		return nil, fmt.Errorf("wire encode %T: %w: %d bytes, want at most %d",
			v, api.ErrTooLarge, buf.Len(), MaxMessageBytes)
	}
	return buf.Bytes(), nil
}

// Decode reads a message into v.
func Decode(b []byte, v any) (err error) {
	if len(b) == 0 || len(b) > MaxMessageBytes {
		return fmt.Errorf("%w: %d bytes, want 1-%d", ErrMalformed, len(b), MaxMessageBytes)
	}
	if b[0] < MinVersion || b[0] > Version {
		return fmt.Errorf("%w %d: this program reads %d-%d", ErrVersion, b[0], MinVersion, Version)
	}
	if h, ok := v.(*Heartbeat); ok && h.read(b[1:]) {
		return nil
	}
	if err := Bounded(b[1:]); err != nil {
		return err
	}
	dec := msgpack.GetDecoder()
	defer msgpack.PutDecoder(dec)
	dec.Reset(bytes.NewReader(b[1:]))
	// A panic of the msgpack library means that the message is malformed.

	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrMalformed, r)
		}
	}()
	if err := dec.Decode(v); err != nil {
		return fmt.Errorf("%w: %T: %w", ErrMalformed, v, err)
	}
	return nil
}
