package gateway

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// dialect is the form of a model route's errors. Clients show no other form.
type dialect uint8

const (
	dialectOpenAI    dialect = iota
	dialectResponses         // OpenAI's, with named events
	dialectAnthropic
)

// dialectOf takes a path, or the pattern of a route.
func dialectOf(path string) dialect {
	switch {
	case strings.Contains(path, "/messages"):
		return dialectAnthropic
	case strings.Contains(path, "/responses"):
		return dialectResponses
	}
	return dialectOpenAI
}

// modelPathRE matches the paths of OpenAI's and Anthropic's APIs, served or not. A base URL may lack /v1, or repeat it.
var modelPathRE = regexp.MustCompile(`^(/+v1)*/+(models|chat|completions|embeddings|responses|messages|rerank|audio|` +
	`images|moderations|files|batches)(/|$)`)

// writeRouteError responds to a request that matches no route, in the form that its client reads.
func writeRouteError(w http.ResponseWriter, r *http.Request, err error) {
	write := writeError
	if modelPathRE.MatchString(r.URL.Path) {
		write = dialectOf(r.URL.Path).writeError
		err = fmt.Errorf("%w. For models there are GET /v1/models, and POST %s", err, strings.Join(api.ModelPaths, ", "))
	}
	write(w, newRequestID(w, r, ""), err)
}

// modelFailure is an error of a model route.
type modelFailure struct {
	status  int
	code    api.Code
	message string
	retryMs int64
}

func (d dialect) writeError(w http.ResponseWriter, id string, err error) {
	status, e, retryMs := describeError(w.Header(), id, err)
	if errors.Is(err, errNoModel) {
		e.Code = "model_not_found"
	}
	d.writeFailure(w, modelFailure{status, e.Code, e.Message, retryMs})
}

// writeFailure responds with an error, or ends an event stream with it if one has begun.
func (d dialect) writeFailure(w http.ResponseWriter, f modelFailure) {
	if isEventStream(w.Header()) {
		_, _ = w.Write(d.errorEvents(f)) // fails only if the caller has disconnected
		return
	}
	httpio.WriteError(w, f.status, append(d.encode(f), '\n'), f.retryMs)
}

func isEventStream(h http.Header) bool {
	return strings.HasPrefix(h.Get("Content-Type"), "text/event-stream")
}

// errorEvents end a stream. They begin with a line break, which completes the event before them.
func (d dialect) errorEvents(f modelFailure) []byte {
	switch d {
	case dialectOpenAI:
		return fmt.Appendf(nil, "\ndata: %s\n\n", d.encode(f))
	case dialectAnthropic:
		return fmt.Appendf(nil, "\nevent: error\ndata: %s\n\n", d.encode(f))
	}
	// The schema has the error's fields at the top, OpenAI's SDKs raise those in "error", and Codex reads only
	// response.failed. Neither document can fail to encode.
	e := openAIErrorOf(f).Error
	raised, _ := json.Marshal(map[string]any{
		"type": "error", "code": e.Code, "message": e.Message, "param": nil, "error": e,
	})
	failed, _ := json.Marshal(map[string]any{
		"type":     "response.failed",
		"response": map[string]any{"object": "response", "status": "failed", "output": []any{}, "error": e},
	})
	return fmt.Appendf(nil, "\nevent: error\ndata: %s\n\nevent: response.failed\ndata: %s\n\n", raised, failed)
}

func (d dialect) encode(f modelFailure) []byte {
	var doc any = openAIErrorOf(f)
	if d == dialectAnthropic {
		kind := "invalid_request_error"
		if f.status >= 500 {
			kind = "api_error"
		}
		doc = map[string]any{
			"type": "error", "error": map[string]string{"type": cmp.Or(anthropicErrors[f.status], kind), "message": f.message},
		}
	}
	b, _ := json.Marshal(doc) // cannot fail: it has only strings
	return b
}

var anthropicErrors = map[int]string{
	http.StatusUnauthorized: "authentication_error", http.StatusForbidden: "permission_error",
	http.StatusNotFound: "not_found_error", http.StatusRequestEntityTooLarge: "request_too_large",
	http.StatusTooManyRequests: "rate_limit_error", http.StatusServiceUnavailable: "overloaded_error",
	http.StatusGatewayTimeout: "timeout_error",
}

// openAIError is the body of a failure in OpenAI's API.
type openAIError struct {
	Error struct {
		Message string  `json:"message"`
		Type    string  `json:"type"`
		Param   *string `json:"param"` // always null
		Code    string  `json:"code"`
	} `json:"error"`
}

// openAIErrorOf keeps Rubato's code unless OpenAI has a well-known one.
func openAIErrorOf(f modelFailure) (e openAIError) {
	kind, code := "invalid_request_error", string(f.code)
	switch {
	case f.status == http.StatusUnauthorized:
		code = "invalid_api_key"
	case f.status == http.StatusTooManyRequests:
		kind, code = "rate_limit_error", "rate_limit_exceeded"
	case f.status >= 500:
		kind = "server_error"
	}
	e.Error.Message, e.Error.Type, e.Error.Code = f.message, kind, code
	return e
}
