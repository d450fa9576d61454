package webproxy

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// event has the fields of an HTTP event of AWS (payload format 2.0) that a request needs.
type event struct {
	Version  string
	RawPath  string
	RawQuery string `json:"rawQueryString"`
	Cookies  []string
	Headers  map[string]string
	Context  struct {
		HTTP struct{ Method, SourceIP string }
	} `json:"requestContext"`
	Body     string
	IsBase64 bool `json:"isBase64Encoded"`
}

// form is how a call describes its request, and so how it wants the response.
type form uint8

const (
	formPlain form = iota // the payload is the body of a POST to "/"
	formEvent             // an AWS HTTP event: from asynchronous and keyed calls
	formHTTP              // sandbox.Call.HTTP
)

// Request is a call as an HTTP request.
type Request struct {
	// Route is a hash of the method and the path, without the query.
	Route uint64

	http    *http.Request
	form    form
	streams bool // its caller accepts a streamed result
	grpc    bool
	body    *io.PipeWriter // takes the rest of a streamed body; nil if the body is complete
}

// NewRequest converts a call. inputsDir is where the server finds the call's inputs, or empty.
func NewRequest(c *sandbox.Call, inputsDir string) (_ *Request, err error) {
	r := &Request{streams: c.Streams, http: &http.Request{
		Method: http.MethodPost, URL: &url.URL{Scheme: "http", Host: "localhost", Path: "/"}, Host: "localhost",
		Header: http.Header{"X-Request-Id": {c.ID}, "User-Agent": {""}}, // without one, net/http would add its own
	}}
	body, header := c.Payload, r.http.Header
	var e event
	switch {
	case c.HTTP != nil:
		r.form, err = formHTTP, r.apply(c.HTTP)
	case bytes.HasPrefix(body, []byte("{")) && json.Unmarshal(body, &e) == nil && e.Version == "2.0" &&
		e.Context.HTTP.Method != "":
		r.form = formEvent
		body, err = e.apply(r.http)
	default:
		header.Del("User-Agent") // this request is the node's own, and some applications require the header
		if header.Set("Content-Type", "application/octet-stream"); json.Valid(body) {
			header.Set("Content-Type", "application/json")
		}
	}
	if err != nil {
		return nil, err
	}
	if c.Trace != "" {
		header.Set("Traceparent", c.Trace)
	}
	if inputsDir != "" {
		header.Set(api.InputsHeader, inputsDir)
	}
	r.setBody(body, c.HTTP)
	r.Route = api.Hash(r.http.Method + " " + r.http.URL.Path)
	return r, nil
}

func (r *Request) apply(head *api.HTTPRequest) error {
	target, err := url.ParseRequestURI(head.Target)
	if err != nil {
		return fmt.Errorf("%w: path %.200q: %w", api.ErrInvalid, head.Target, err)
	}
	target.Scheme, target.Host = "http", "localhost"
	r.grpc, r.http.Method, r.http.URL, r.http.Host = head.GRPC, head.Method, target, cmp.Or(head.Host, "localhost")
	maps.Copy(r.http.Header, head.Header)
	if head.Upgrade != "" {
		r.http.Header["Connection"], r.http.Header["Upgrade"] = []string{"Upgrade"}, []string{head.Upgrade}
	}
	if head.Streamed || len(head.Trailer) > 0 {
		r.http.Trailer = http.Header{}
		maps.Copy(r.http.Trailer, head.Trailer)
	}
	return nil
}

// setBody sets the body, or its beginning. head may be nil.
func (r *Request) setBody(body []byte, head *api.HTTPRequest) {
	req := r.http
	req.Body, req.ContentLength = http.NoBody, int64(len(body))
	if head != nil && (head.Streamed || len(head.Trailer) > 0) {
		req.ContentLength = head.Length
	}
	switch {
	case head != nil && head.Streamed:
		var rest *io.PipeReader
		rest, r.body = io.Pipe()
		req.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(body), rest), rest}
	case req.ContentLength != 0:
		req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		req.Body, _ = req.GetBody()
	}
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
		if !api.IsReservedHeader(k) { // a stored call may have them
			r.Header.Set(k, v)
		}
	}
	if ip := e.Context.HTTP.SourceIP; ip != "" {
		r.Header.Set(api.RemoteAddrHeader, ip)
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
