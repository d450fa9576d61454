package noded

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/httpstatus"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// statusClass returns nodeagent.Event.Status.
func statusClass(ev *nodeagent.Event) nodeagent.StatusClass {
	switch h := ev.HTTP; {
	case h == nil:
		return resultClass(ev.Result)
	case h.Status < http.StatusInternalServerError:
		return nodeagent.StatusHealthy
	case h.Status == http.StatusServiceUnavailable && hasRetryAfter(h.Header):
		return nodeagent.StatusRetryLater
	}
	return nodeagent.StatusServerError
}

// resultClass classifies a handler's result. It decodes only server errors.
func resultClass(result []byte) nodeagent.StatusClass {
	if !httpstatus.IsServerError(result) {
		return nodeagent.StatusHealthy
	}
	var head struct {
		StatusCode                 json.Number
		Headers, MultiValueHeaders map[string]json.RawMessage
	}
	err := json.NewDecoder(bytes.NewReader(result)).Decode(&head) // a streamed body may follow
	if err == nil && head.StatusCode == "503" && (hasRetryAfter(head.Headers) || hasRetryAfter(head.MultiValueHeaders)) {
		return nodeagent.StatusRetryLater
	}
	return nodeagent.StatusServerError
}

func hasRetryAfter[V any](header map[string]V) bool {
	for name := range header {
		if strings.EqualFold(name, "Retry-After") {
			return true
		}
	}
	return false
}
