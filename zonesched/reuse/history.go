// Package reuse predicts whether a function is called in a given minute, from the minutes in which it was called
// before. zonesched uses that to choose evictions and to start sandboxes ahead of calls. It knows no sandboxes. Pure;
// not safe for concurrent use. Nothing but the JSON methods allocates.
package reuse

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"math/bits"
	"time"
)

// Minute counts minutes since 1970.
type Minute int64

// MinuteOf returns the minute that contains t.
func MinuteOf(t time.Time) Minute { return Minute(t.Unix() / 60) }

// Span is how many minutes a History remembers: enough to see a daily call twice.
const Span = 3072

const words = Span / 64

// History is the set of a function's active minutes: those with a call. The zero value is empty. Its JSON is a stored
// format.
type History struct {
	last Minute        // the newest active minute
	bits [words]uint64 // bit i is set if minute last-i was active
}

// Add marks a minute as active. If the clock has gone back by more than Span, the history is reset.
func (h *History) Add(m Minute) {
	switch d := m - h.last; {
	case d >= Span || d <= -Span || h.bits[0] == 0:
		*h = History{last: m}
	case d > 0:
		h.shift(int(d))
		h.last = m
	}
	i := h.last - m
	h.bits[i/64] |= 1 << (i % 64)
}

func (h *History) shift(by int) {
	for i := words - 1; i >= 0; i-- {
		var w uint64
		from := i - by/64
		if from >= 0 {
			w = h.bits[from] << (by % 64)
		}
		if from >= 1 {
			w |= h.bits[from-1] >> (64 - by%64)
		}
		h.bits[i] = w
	}
}

// Merge adds the active minutes of o.
func (h *History) Merge(o *History) {
	for m := range o.active() {
		if h.bits[0] == 0 || m > h.last-Span {
			h.Add(m)
		}
	}
}

// Has reports whether a minute was active.
func (h *History) Has(m Minute) bool {
	i := h.last - m
	return i >= 0 && i < Span && h.bits[i/64]>>(i%64)&1 == 1
}

// ActiveSince reports whether m or a later minute was active.
func (h *History) ActiveSince(m Minute) bool { return h.bits[0] != 0 && h.last >= m }

// Expired reports whether no minute of the Span before m was active.
func (h *History) Expired(m Minute) bool { return h.bits[0] == 0 || m-h.last >= Span }

// active yields the active minutes, newest first.
func (h *History) active() iter.Seq[Minute] {
	return func(yield func(Minute) bool) {
		for i, w := range h.bits {
			for ; w != 0; w &= w - 1 {
				if !yield(h.last - Minute(64*i+bits.TrailingZeros64(w))) {
					return
				}
			}
		}
	}
}

// stored is a History in JSON. Bits is little-endian, without trailing zero words.
type stored struct {
	Last Minute `json:"last"`
	Bits []byte `json:"bits"`
}

// MarshalJSON implements json.Marshaler.
func (h *History) MarshalJSON() ([]byte, error) {
	used := words
	for used > 0 && h.bits[used-1] == 0 {
		used--
	}
	s := stored{Last: h.last}
	for _, w := range h.bits[:used] {
		s.Bits = binary.LittleEndian.AppendUint64(s.Bits, w)
	}
	return json.Marshal(s)
}

// maxMinute is far in the future, and keeps all differences of minutes in range.
const maxMinute = 1 << 40

// UnmarshalJSON implements json.Unmarshaler. It drops minutes beyond Span.
func (h *History) UnmarshalJSON(b []byte) error {
	var s stored
	if err := json.Unmarshal(b, &s); err != nil {
		return err
	}
	if len(s.Bits)%8 != 0 || len(s.Bits) > 0 && s.Bits[0]&1 == 0 || s.Last < 0 || s.Last > maxMinute {
		return fmt.Errorf("invalid history of %d bytes up to minute %d", len(s.Bits), s.Last)
	}
	*h = History{last: s.Last}
	for i := range min(len(s.Bits)/8, words) {
		h.bits[i] = binary.LittleEndian.Uint64(s.Bits[8*i:])
	}
	return nil
}
