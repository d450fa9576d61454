package session

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// serveBacklog serves the queue until fetching ends. Calls in progress continue until term ends.
func (m *Manager) serveBacklog(term, fetching context.Context) {
	catalog := m.env.Catalog
	backlog := m.env.Async.NewBacklog(func(function string) *int {
		return catalog.Published(function).Controls.MaxRunning
	})
	m.Callers.backlog = backlog
	tooOld := func(it *asyncq.Item) bool {
		most := catalog.Published(it.Call.FunctionID()).Controls.Async.MaxAgeMs
		return most > 0 && time.Since(it.Accepted()).Milliseconds() > most
	}
	m.env.Tasks.Go(func() { backlog.Serve(fetching, tooOld, func(it *asyncq.Item) { m.async.run(term, it) }) })
}

// Parked returns how many asynchronous calls of "tenant/name" are in the queue because of its concurrency limit.
func (c *Callers) Parked(function string) int {
	if c.backlog == nil {
		return 0
	}
	return c.backlog.Parked(function)
}

// ParkedFunction returns the function of such a call, or "".
func (c *Callers) ParkedFunction(id string) string {
	if c.backlog == nil {
		return ""
	}
	return c.backlog.FunctionOf(id)
}
