package spool

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/rubato-faas/rubato/internal/broker"
)

// version is the first byte of all that is stored.
const version = 1

var (
	errVersion = errors.New("a newer release has written it: upgrade this scheduler")
	errCorrupt = errors.New("a record is corrupt")
)

// state is that of a log. All numbers only rise.
type state struct {
	// next is the offset after the last complete batch. The messages below committed are handled.
	next, committed int64
	// written is the size of all batches so far, and freed that of those whose messages are all handled.
	written, freed int64
}

// record is one NATS message. It has the state that holds after it, and perhaps a chunk of a batch.
type record struct {
	// writer is random for each Log. So a writer recognizes its record after a timeout.
	writer int64
	state
	// index counts from 0 to chunks-1. Without a chunk, both are 0.
	index, chunks int64
	data          []byte
}

func (r *record) numbers() [7]*int64 {
	return [...]*int64{&r.writer, &r.next, &r.committed, &r.written, &r.freed, &r.index, &r.chunks}
}

func (r *record) encode() []byte {
	b := append(make([]byte, 0, 64+len(r.data)), version)
	for _, n := range r.numbers() {
		b = binary.AppendUvarint(b, uint64(*n))
	}
	return append(b, r.data...)
}

func decodeRecord(b []byte) (r record, err error) {
	d := newDecoder(b)
	for _, n := range r.numbers() {
		*n = d.number()
	}
	if r.data = d.rest; r.committed > r.next || r.freed > r.written || r.index >= max(r.chunks, 1) {
		d.fail()
	}
	return r, d.err
}

// appendMessage appends to a batch. A message's offset follows from its place in the batch.
func appendMessage(b []byte, m *broker.Message) []byte {
	var flags uint64
	if m.Retained {
		flags = 1
	}
	for _, n := range [...]uint64{flags, uint64(max(m.Time.UnixNano(), 0)), uint64(m.CutBytes), uint64(len(m.Headers))} {
		b = binary.AppendUvarint(b, n)
	}
	for _, h := range m.Headers {
		b = appendBytes(appendBytes(b, h.Key), h.Value)
	}
	return appendBytes(appendBytes(b, m.Topic), m.Value)
}

func appendBytes[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

// decodeBatch returns the messages of a batch that precedes the offset next. They refer to b.
func decodeBatch(b []byte, next int64) (all []broker.Message, err error) {
	d := decoder{rest: b}
	for len(d.rest) > 0 {
		m := broker.Message{Retained: d.number()&1 != 0, Time: time.Unix(0, d.number()), CutBytes: d.number()}
		for n := d.number(); n > 0 && d.err == nil; n-- {
			m.Headers = append(m.Headers, broker.Header{Key: string(d.bytes()), Value: d.bytes()})
		}
		m.Topic, m.Value = string(d.bytes()), d.bytes()
		all = append(all, m)
	}
	if d.err != nil || int64(len(all)) > next {
		return nil, errCorrupt
	}
	for i := range all {
		all[i].Offset = next - int64(len(all)-i)
	}
	return all, nil
}

func encodeFilters(filters []string) []byte {
	b := []byte{version}
	for _, f := range filters {
		b = appendBytes(b, f)
	}
	return b
}

func decodeFilters(b []byte) (filters []string, err error) {
	d := newDecoder(b)
	for len(d.rest) > 0 {
		filters = append(filters, string(d.bytes()))
	}
	return filters, d.err
}

// decoder returns zero values after its first error.
type decoder struct {
	rest []byte
	err  error
}

// newDecoder checks the version.
func newDecoder(b []byte) decoder {
	switch {
	case len(b) == 0 || b[0] < version:
		return decoder{err: errCorrupt}
	case b[0] > version:
		return decoder{err: errVersion}
	}
	return decoder{rest: b[1:]}
}

func (d *decoder) fail() {
	if d.rest = nil; d.err == nil {
		d.err = errCorrupt
	}
}

func (d *decoder) number() int64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 || int64(n) < 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return int64(n)
}

func (d *decoder) bytes() []byte {
	n := d.number()
	if n > int64(len(d.rest)) {
		d.fail()
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

// footprint is about what a message takes in memory. It is more than its encoding.
func footprint(m *broker.Message) int {
	n := 192 + len(m.Topic) + len(m.Value)
	for _, h := range m.Headers {
		n += 48 + len(h.Key) + len(h.Value)
	}
	return n
}
