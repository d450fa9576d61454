package noded

import (
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// statusClass returns nodeagent.Event.Status.
func statusClass(ev *nodeagent.Event) nodeagent.StatusClass {
	switch a := (wire.Response{Status: ev.ResultStatus, HTTP: ev.HTTP, Result: ev.Result}); {
	case a.HTTPStatus() < httpstatus.FirstServerError:
		return nodeagent.StatusHealthy
	case a.ShedsLoad():
		return nodeagent.StatusRetryLater
	}
	return nodeagent.StatusServerError
}
