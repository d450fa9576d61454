package session

import (
	"context"

	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// serveBacklog serves the queue until fetching ends. Calls in progress continue until term ends.
func (m *Manager) serveBacklog(term, fetching context.Context) {
	catalog := m.env.Catalog
	backlog := m.env.Async.NewBacklog(func(function string) *int {
		return catalog.Published(function).Controls.MaxRunning
	})
	m.Callers.backlog = backlog
	over := func(it *asyncq.Item) bool {
		it.Catalog = catalog
		return catalog.Published(it.Call.FunctionID()).Controls.MaxRunning != nil && it.Over(fetching)
	}
	m.env.Tasks.Go(func() {
		backlog.Serve(fetching, over, func(it *asyncq.Item) {
			it.Catalog, it.Results = catalog, m.env.Results
			m.async.run(term, it)
		})
	})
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
