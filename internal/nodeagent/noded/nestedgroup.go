package noded

import (
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// addGroup gives a request the group of its parent, if all possible parents agree on it. Otherwise the request goes
// without one, since a rejection would harm the sandbox's other calls. check notes a call that was queued outside.
func (c *caller) addGroup(m *wire.NestedRequest, named string) (check func(*wire.NestedResponse)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	parents := c.candidatesLocked(named)
	differs := func(inv *api.Invocation) bool { return inv.Group.Innermost() != parents[0].Group.Innermost() }
	if len(parents) > 0 && !slices.ContainsFunc(parents, differs) {
		m.Group = parents[0].Group
	}
	return func(a *wire.NestedResponse) {
		if a.Status != http.StatusAccepted || a.Joined {
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, inv := range parents {
			if c.calls[inv.ID] == inv {
				c.strays[inv.ID] = true
			}
		}
	}
}

// confirmedGroup returns wire.Completion.Group for a call in progress.
func (c *caller) confirmedGroup(inv *api.Invocation) string {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.strays[inv.ID] {
			return ""
		}
	}
	return inv.Group.Innermost()
}
