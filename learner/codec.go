package learner

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/rubato-faas/rubato/api"
)

// writer encodes a sequence of msgpack values. Arrays of numbers become one binary value, in little-endian order.
// It keeps the first error.
type writer struct {
	buf bytes.Buffer
	enc *msgpack.Encoder
	err error
}

func newWriter(version uint64) *writer {
	w := &writer{}
	w.enc = msgpack.NewEncoder(&w.buf)
	w.u64(version)
	return w
}

func (w *writer) keep(err error) { w.err = cmp.Or(w.err, err) }

// finish returns the encoding, or the first error. op names the operation in errors.
func (w *writer) finish(op string, limit int) ([]byte, error) {
	if w.err != nil {
		return nil, fmt.Errorf("learner %s: %w", op, w.err)
	}
	if err := checkSize(op, w.buf.Bytes(), limit); err != nil {
		return nil, err
	}
	return w.buf.Bytes(), nil
}

func checkSize(op string, b []byte, limit int) error {
	if len(b) > limit {
		return fmt.Errorf("learner %s: %w: %d bytes, limit %d", op, api.ErrTooLarge, len(b), limit)
	}
	return nil
}

func (w *writer) u64(v uint64)  { w.keep(w.enc.EncodeUint(v)) }
func (w *writer) str(v string)  { w.keep(w.enc.EncodeString(v)) }
func (w *writer) f64(v float64) { w.keep(w.enc.EncodeFloat64(v)) }
func (w *writer) bytes(v []byte) {
	if v == nil {
		v = []byte{} // nil would have another encoding
	}
	w.keep(w.enc.EncodeBytes(v))
}

// pack writes a slice of numbers or of structs of fixed size.
func (w *writer) pack(v any) {
	b, err := binary.Append(nil, binary.LittleEndian, v)
	w.keep(err)
	w.bytes(b)
}

// reader decodes what writer wrote, from a source that may be hostile. It checks every length before it allocates
// memory. After the first error, all reads return zero values.
type reader struct {
	data []byte
	src  *bytes.Reader // of data
	dec  *msgpack.Decoder
	err  error
}

// newReader starts to read data of a version.
func newReader(b []byte, version uint64) *reader {
	r := &reader{data: b, src: bytes.NewReader(b)}
	r.dec = msgpack.NewDecoder(r.src)
	if got := r.u64(); r.err == nil && got != version {
		r.fail("version %d, want %d", got, version)
	}
	return r
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", api.ErrInvalid, fmt.Sprintf(format, args...))
	}
}

// check makes reading fail unless ok is true.
func (r *reader) check(ok bool, what string) {
	if !ok {
		r.fail("%s out of range", what)
	}
}

func (r *reader) u64() uint64 {
	if r.err != nil {
		return 0
	}
	v, err := r.dec.DecodeUint64()
	if err != nil {
		r.fail("%v", err)
		return 0
	}
	return v
}

// count reads a number that is at most limit.
func (r *reader) count(limit int) int {
	v := r.u64()
	if v > uint64(limit) {
		r.fail("count %d, limit %d", v, limit)
		return 0
	}
	return int(v)
}

func (r *reader) f64() float64 {
	if r.err != nil {
		return 0
	}
	v, err := r.dec.DecodeFloat64()
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		r.fail("number %v: %v", v, err)
		return 0
	}
	return v
}

func (r *reader) bytes(limit int) []byte { return bytes.Clone(r.view(limit)) }

// view reads bytes without copying them.
func (r *reader) view(limit int) []byte {
	if r.err != nil {
		return nil
	}
	n, err := r.dec.DecodeBytesLen()
	if err != nil || n < 0 || n > limit || n > r.src.Len() {
		r.fail("%d bytes where at most %d are left or allowed: %v", n, min(limit, r.src.Len()), err)
		return nil
	}
	from := len(r.data) - r.src.Len()
	if _, err := r.src.Seek(int64(n), io.SeekCurrent); err != nil {
		r.fail("%v", err)
	}
	return r.data[from : from+n : from+n]
}

func (r *reader) str(limit int) string { return string(r.view(limit)) }

// end returns the first error. Bytes that are left are an error too.
func (r *reader) end() error {
	if r.err == nil && r.src.Len() > 0 {
		r.fail("%d bytes too many", r.src.Len())
	}
	return r.err
}

// unpack reads what pack wrote. It accepts at most limit elements, and only finite floats.
func unpack[T any](r *reader, limit int) []T {
	var zero T
	size := binary.Size(zero)
	b := r.view(limit * size)
	if r.err != nil || len(b)%size != 0 {
		r.check(len(b)%size == 0, "packed array")
		return nil
	}
	v := make([]T, len(b)/size)
	if _, err := binary.Decode(b, binary.LittleEndian, v); err != nil {
		r.fail("%v", err)
		return nil
	}
	if !finite(reflect.ValueOf(v)) {
		r.fail("a number is not finite")
		return nil
	}
	return v
}

// finite reports whether all floats in v are finite.
func finite(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		return !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0)
	case reflect.Slice, reflect.Array:
		if k := v.Type().Elem().Kind(); k >= reflect.Bool && k <= reflect.Uintptr {
			return true
		}
		for i := range v.Len() {
			if !finite(v.Index(i)) {
				return false
			}
		}
	case reflect.Struct:
		for _, field := range v.Fields() {
			if !finite(field) {
				return false
			}
		}
	}
	return true
}
