package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// requestTimeout is how long the rest of a request waits while none of its sandboxes or downloads is in progress.
const requestTimeout = 10 * time.Second

// prewarmAsked starts the sandboxes that a user asks for, and replaces the rest of an earlier request if that is
// smaller. A small request takes only the capacity that is free now, but waits for downloads.
func (z *Zone) prewarmAsked(now time.Time, id string, count int, out []Action) []Action {
	f := z.fleet.fns[id]
	if f == nil || !z.term.Leads() {
		return out
	}
	f.homing.prewarmedAt = now
	f.homing.away = false
	earlier := f.requested
	f.requested = min(count, api.MaxOperatorPrewarm)
	out, begun := z.warm(now, f, f.requested, out)
	f.requested -= begun
	if count <= api.MaxPrewarm && len(f.h.code.downloads) == 0 || f.model != "" {
		f.requested = 0
	}
	z.prewarms.request(now, f, earlier)
	return out
}

// request makes sure that at least count more sandboxes of f start.
func (pw *prewarms) request(now time.Time, f *function, count int) {
	f.requested, f.requestActiveAt = max(f.requested, count), now
	if f.requested > 0 && !slices.Contains(pw.requests, f) {
		pw.requests = append(pw.requests, f)
	}
}

// advanceRequests continues the request whose turn it is.
func (z *Zone) advanceRequests(now time.Time, out []Action) []Action {
	pw := &z.prewarms
	if len(pw.requests) == 0 {
		return out
	}
	f := pw.requests[0]
	pw.requests = slices.Delete(pw.requests, 0, 1)
	if len(f.h.code.downloads) > 0 || slices.ContainsFunc(f.h.starting, func(r *running) bool { return r.prewarm }) {
		f.requestActiveAt = now
	}
	if z.fleet.fns[f.id] != f || !z.term.Leads() || now.Sub(f.requestActiveAt) > requestTimeout {
		f.requested = 0
	}
	if !now.Before(f.warmAt) {
		var begun int
		out, begun = z.warm(now, f, f.requested, out)
		f.requested -= begun
		if begun > 0 {
			f.requestActiveAt = now
		}
	}
	if f.requested > 0 {
		pw.requests = append(pw.requests, f)
	}
	return out
}

// PendingPrewarms returns how many requested sandboxes of "tenant/name" are still to start.
func (in *Inspector) PendingPrewarms(id string) int {
	if f := in.fleet.fns[id]; f != nil {
		return f.requested
	}
	return 0
}
