package noded

import (
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// statusClass returns nodeagent.Event.Status.
func statusClass(ev *nodeagent.Event) nodeagent.StatusClass {
	switch {
	case ev.HTTP == nil && !httpstatus.IsServerError(ev.Result):
		return nodeagent.StatusHealthy
	case ev.HTTP != nil && ev.HTTP.Status < httpstatus.FirstServerError:
		return nodeagent.StatusHealthy
	case httpstatus.IsRetryLater(ev.HTTP, ev.Result):
		return nodeagent.StatusRetryLater
	}
	return nodeagent.StatusServerError
}
