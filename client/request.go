package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Request is an HTTP request to a function's URL.
type Request struct {
	// Function is the name as the URL has it: NAME[:QUALIFIER][.TENANT].
	Function string
	Method   string
	// Target is the path with its query, such as "/users?page=2".
	Target string
	Header http.Header
	Body   []byte
}

// Request sends a request once, and returns the response, whose body the caller closes. No status is an error, and
// redirects are not followed.
func (c *Client) Request(ctx context.Context, req *Request) (*http.Response, error) {
	if _, err := url.ParseRequestURI(req.Target); err != nil || !strings.HasPrefix(req.Target, "/") {
		return nil, fmt.Errorf("%w: path %.200q: want one like /users?page=2", api.ErrInvalid, req.Target)
	}
	r := request{
		method: req.Method, header: req.Header, raw: true,
		path: "/function/" + url.PathEscape(req.Function) + strings.ReplaceAll(req.Target, " ", "%20"),
	}
	if len(req.Body) > 0 {
		r.body, r.size = bytesBody(req.Body), int64(len(req.Body))
	}
	return c.once(ctx, r, int(c.gateway.Load()))
}

// httpClient returns the HTTP client for a request.
func (c *Client) httpClient(r *request) *http.Client {
	if !r.raw {
		return c.http
	}
	direct := *c.http
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &direct
}
