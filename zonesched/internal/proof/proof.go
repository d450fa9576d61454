// Package proof lets edge zones use what other sites' calls have shown at the hub or in a region.
//
// The zone that runs forwarded calls keeps a Book of their routes: which have worked, and how long they took. Each
// forwarded call names the first change that its sender lacks, and its response carries the changes from there on. So
// no message is added, and a lost response is made up by the next. The sender keeps them in a Copy, and compares them
// with its own run times (Local) to find how much slower it is.
//
// Nothing is stored, so a new leader starts empty. Times are in ms. No type is safe for concurrent use, and all zero
// values are ready.
package proof

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/sketch"
)

// ID names a call's version and route in all zones. The route comes from the request that the function will get, and
// not from the sender's sketch, with which one route's success could prove another.
func ID(f *api.Function, inv *api.Invocation) uint64 {
	route := ""
	if method, path := requestLine(inv); method != "" {
		route = new(sketch.Routes).Template(method, path)
	}
	return api.Hash(f.Key() + " " + f.Artifact + " " + route)
}

// requestLine reads a web server's request, or a function URL's event of either format. The method is empty for other
// calls.
func requestLine(inv *api.Invocation) (method, path string) {
	if inv.HTTP != nil {
		path, _, _ = strings.Cut(inv.HTTP.Target, "?")
		return inv.HTTP.Method, path
	}
	path = cmp.Or(sketch.Field(inv.Payload, "rawPath"), sketch.Field(inv.Payload, "path"))
	if path == "" {
		return "", ""
	}
	_, request, _ := bytes.Cut(inv.Payload, []byte(`"requestContext":{`))
	_, request, _ = bytes.Cut(request, []byte(`"http":`))
	return cmp.Or(sketch.Field(inv.Payload, "httpMethod"), sketch.Field(request, "method")), path
}

// mean is a moving average of the logarithms of run times.
type mean struct {
	ln      float64
	samples int
}

// meanMemory is about how many samples a mean remembers.
const meanMemory = 20

func (m *mean) add(runMs float64) {
	m.samples++
	m.ln += (api.LnMs(runMs) - m.ln) / float64(min(m.samples, meanMemory))
}
