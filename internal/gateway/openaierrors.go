package gateway

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"

	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// openAIError is the body of a failure in OpenAI's API. Its clients show no other form.
type openAIError struct {
	Error struct {
		Message string  `json:"message"`
		Type    string  `json:"type"`
		Param   *string `json:"param"` // always null
		Code    string  `json:"code"`
	} `json:"error"`
}

// openAIPathRE matches the paths of OpenAI's API, served or not. A base URL may lack /v1, or repeat it.
var openAIPathRE = regexp.MustCompile(
	`^(/+v1)*/+(models|chat|completions|embeddings|responses|audio|images|moderations|files|batches)(/|$)`)

// writeRouteError responds to a request that matches no route, in the form that its client reads.
func writeRouteError(w http.ResponseWriter, r *http.Request, err error) {
	write := writeError
	if openAIPathRE.MatchString(r.URL.Path) {
		write = writeOpenAIError
		err = fmt.Errorf("%w. Of OpenAI's API there are GET /v1/models, and POST /v1/chat/completions, /v1/completions "+
			"and /v1/embeddings", err)
	}
	write(w, newRequestID(w, r), err)
}

func writeOpenAIError(w http.ResponseWriter, id string, err error) {
	status, e, retryMs := describeError(w.Header(), id, err)
	if errors.Is(err, errNoModel) {
		e.Code = "model_not_found"
	}
	writeOpenAIFailure(w, status, string(e.Code), e.Message, retryMs)
}

func writeOpenAIFailure(w http.ResponseWriter, status int, code, message string, retryMs int64) {
	httpio.WriteError(w, status, append(encodeOpenAIError(status, code, message), '\n'), retryMs)
}

// errorEvent ends an event stream that has failed. The first line break completes the event before it.
func errorEvent(err error) []byte {
	status, e, _ := describeError(http.Header{}, "", err)
	return fmt.Appendf(nil, "\ndata: %s\n\n", encodeOpenAIError(status, string(e.Code), e.Message))
}

// encodeOpenAIError keeps Rubato's code unless OpenAI has a well-known one.
func encodeOpenAIError(status int, code, message string) []byte {
	kind := "invalid_request_error"
	switch {
	case status == http.StatusUnauthorized:
		code = "invalid_api_key"
	case status == http.StatusTooManyRequests:
		kind, code = "rate_limit_error", "rate_limit_exceeded"
	case status >= 500:
		kind = "server_error"
	}
	var e openAIError
	e.Error.Message, e.Error.Type, e.Error.Code = message, kind, code
	b, _ := json.Marshal(e) // cannot fail: it has only strings
	return b
}
