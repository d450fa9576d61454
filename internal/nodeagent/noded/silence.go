package noded

import (
	"slices"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// silenceRemarks names the single servers that may hang, but are not replaced. Call it on the loop.
func (s *sandboxes) silenceRemarks() (out []wire.Remark) {
	var functions []string
	for _, b := range s.boxes {
		if server, ok := b.sb.(sandbox.Server); ok && server.Silent() {
			functions = append(functions, b.function)
		}
	}
	slices.Sort(functions)
	for _, id := range slices.Compact(functions) {
		out = append(out, wire.Remark{
			Problem: "the single server of function " + id + " is silent, and its callers give up",
			Fix: `It is kept, since the requests may be long polls. If it hangs, run "rubato restart" for the function. ` +
				"To have hangs detected, request a fast path regularly.",
		})
	}
	return out
}
