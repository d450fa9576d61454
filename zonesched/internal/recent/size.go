package recent

import (
	"unsafe"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// ResponseBytes returns the memory of a response.
func ResponseBytes(a *wire.Response) int {
	t := &a.Timing
	n := int(unsafe.Sizeof(*a)) + cap(a.Result) + int(a.Proofs.Bytes())
	n += StringBytes(a.ID, a.Message, a.ResultRef, a.StreamProof, t.Zone, t.Site, t.Node)
	if a.HTTP != nil {
		n += int(unsafe.Sizeof(*a.HTTP)) + HeaderBytes(a.HTTP.Header) + HeaderBytes(a.HTTP.Trailer)
	}
	return n
}

// StringBytes returns the memory that strings point to. The allocator rounds each size up.
func StringBytes(all ...string) (n int) {
	for _, s := range all {
		n += (len(s) + 15) &^ 15
	}
	return n
}

// A map of headers has mapBytes for its first group of slots, and about fieldBytes for each name.
const mapBytes, fieldBytes = 400, 64

// HeaderBytes returns the memory of HTTP headers.
func HeaderBytes(h api.HTTPHeader) int {
	if h == nil {
		return 0
	}
	n := mapBytes
	for name, values := range h { // a sum of integers, so the order does not matter
		n += fieldBytes + StringBytes(name) + len(values)*int(unsafe.Sizeof(name)) + StringBytes(values...)
	}
	return n
}
