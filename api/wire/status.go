package wire

import (
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httpstatus"
)

// HTTPStatus returns the status with which the function has responded; 200 for a result that names none.
func (m *Completion) HTTPStatus() int { return statusOf(m.Status, m.HTTP, m.Result) }

// HTTPStatus is that of the call's Completion.
func (a *Response) HTTPStatus() int { return statusOf(a.Status, a.HTTP, a.Result) }

func statusOf(decoded int, head *api.HTTPResponse, result []byte) int {
	switch {
	case head != nil:
		return head.Status
	case decoded != 0:
		return decoded
	}
	return httpstatus.OfResult(result) // stored records lack the number, and so do daemons of 0.11.0
}

// ShedsLoad reports whether the function has responded with 503 and Retry-After, as a healthy server does under load.
func (a *Response) ShedsLoad() bool {
	switch {
	case a.HTTPStatus() != httpstatus.Unavailable:
		return false
	case a.HTTP != nil:
		return httpstatus.HasRetryAfter(a.HTTP.Header)
	}
	return httpstatus.ResultHasRetryAfter(a.Result)
}
