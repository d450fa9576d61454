package wire

import (
	"encoding/json"

	"github.com/rubato-faas/rubato/api"
)

// ListedAsFailed is the reason for a source's message that its function has reported as failed.
const ListedAsFailed = "the function has listed the message in batchItemFailures"

// ErrorMessage returns the message in a function's error document, or "".
func (a *Response) ErrorMessage() string {
	if a.Code != api.CodeFunction {
		return ""
	}
	var document struct {
		Message string `json:"errorMessage"`
	}
	_ = json.Unmarshal(a.Result, &document) // any other result has no message
	return document.Message
}
