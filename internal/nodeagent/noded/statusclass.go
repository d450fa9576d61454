package noded

import (
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// statusClass returns nodeagent.Event.Status.
func statusClass(ev *nodeagent.Event) nodeagent.StatusClass {
	switch h := ev.HTTP; {
	case h == nil && !httpstatus.IsServerError(ev.Result), h != nil && h.Status < httpstatus.FirstServerError:
		return nodeagent.StatusHealthy
	case h == nil && httpstatus.ResultIsRetryLater(ev.Result), h != nil && httpstatus.IsRetryLater(h.Status, h.Header):
		return nodeagent.StatusRetryLater
	}
	return nodeagent.StatusServerError
}
