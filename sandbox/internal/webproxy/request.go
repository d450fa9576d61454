package webproxy

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
)

// event has the fields of an HTTP event of AWS (payload format 2.0) that a request needs.
type event struct {
	Version  string
	RawPath  string
	RawQuery string `json:"rawQueryString"`
	Cookies  []string
	Headers  map[string]string
	Context  struct {
		HTTP struct{ Method string }
	} `json:"requestContext"`
	Body     string
	IsBase64 bool `json:"isBase64Encoded"`
}

// Request is a call as an HTTP request.
type Request struct {
	http    *http.Request
	isEvent bool // the call is an HTTP event, so its result is a response of AWS Lambda for HTTP
	streams bool // its caller accepts a streamed result
}

// NewRequest converts a call. Calls that are no HTTP events become a POST to "/". inputsDir is where the server finds
// the call's inputs, or empty.
func NewRequest(c *sandbox.Call, inputsDir string) (_ *Request, err error) {
	r := &http.Request{
		Method: http.MethodPost, URL: &url.URL{Scheme: "http", Host: "localhost", Path: "/"}, Host: "localhost",
		Header: http.Header{"X-Request-Id": {c.ID}},
	}
	body := c.Payload
	var e event
	isEvent := bytes.HasPrefix(body, []byte("{")) && json.Unmarshal(body, &e) == nil && e.Version == "2.0" &&
		e.Context.HTTP.Method != ""
	if isEvent {
		if body, err = e.apply(r); err != nil {
			return nil, err
		}
	} else if json.Valid(body) {
		r.Header.Set("Content-Type", "application/json")
	} else {
		r.Header.Set("Content-Type", "application/octet-stream")
	}
	if c.Trace != "" {
		r.Header.Set("Traceparent", c.Trace)
	}
	if inputsDir != "" {
		r.Header.Set("X-Rubato-Inputs", inputsDir)
	}
	r.Body, r.ContentLength = http.NoBody, int64(len(body))
	if len(body) > 0 {
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	return &Request{r, isEvent, c.Streams}, nil
}

// apply makes r the request of the event, and returns its body.
func (e *event) apply(r *http.Request) (body []byte, err error) {
	r.Method = e.Context.HTTP.Method
	path, err := url.PathUnescape(e.RawPath)
	if err != nil {
		return nil, fmt.Errorf("%w: path %.200q: %w", api.ErrInvalid, e.RawPath, err)
	}
	r.URL.Path, r.URL.RawPath, r.URL.RawQuery = path, e.RawPath, e.RawQuery
	for k, v := range e.Headers {
		r.Header.Set(k, v)
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	r.Header.Del("Host")
	r.Header.Del("Content-Length")
	if len(e.Cookies) > 0 {
		r.Header.Set("Cookie", strings.Join(e.Cookies, "; "))
	}
	if !e.IsBase64 {
		return []byte(e.Body), nil
	}
	if body, err = base64.StdEncoding.DecodeString(e.Body); err != nil {
		return nil, fmt.Errorf("%w: the event's body: %w", api.ErrInvalid, err)
	}
	return body, nil
}
