package wire

import "fmt"

// Signed returns the bytes that Signature covers, for a query to the leader of a zone.
func (q *Query) Signed(zone string) []byte {
	return fmt.Appendf(nil, "query\x00%q%q%q%q", zone, q.Kind, q.Arg, q.Author)
}
