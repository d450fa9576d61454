// Package client calls a Rubato gateway over HTTP. The rubato command is built on it, and other Go
// programs can use it too; docs/reference/http.md describes the API behind it. It retries a request only if
// that is safe, at most five times at each gateway, and for 15 seconds. Times are time.Duration, sizes bytes. A
// Client is safe for concurrent use.
package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stall"
)

// Client calls one gateway, or one of several that serve the same cluster.
type Client struct {
	base     []string // URLs of the gateways
	token    func(context.Context) (string, error)
	tenant   string
	acting   string            // see ActingAs
	warn     func(text string) // nil without WithWarnings
	http     *http.Client
	roots    *x509.CertPool
	gateway  atomic.Int64                // index of the last one that responded; the next request begins there
	lastSeen []atomic.Pointer[time.Time] // when each gateway last responded
}

// Option changes a client.
type Option func(*Client)

// WithToken sends a bearer token with every request.
func WithToken(token string) Option {
	return WithTokenSource(func(context.Context) (string, error) { return token, nil })
}

// WithTokenSource is WithToken for tokens that expire soon, such as ID tokens. source is called for each request, also
// concurrently, so it should cache its token. If it fails, the request is not sent.
func WithTokenSource(source func(context.Context) (string, error)) Option {
	return func(c *Client) { c.token = source }
}

// errNoToken means that the token source has failed.
var errNoToken = errors.New("no token")

// WithTenant names the tenant. A gateway with authentication ignores it: there, the token decides.
func WithTenant(tenant string) Option { return func(c *Client) { c.tenant = tenant } }

// WithWarnings asks gateways what their successful responses leave out, such as the sites that a change has not
// reached. warn gets a sentence for each, also concurrently. Changes and some lists then take another round trip.
func WithWarnings(warn func(text string)) Option { return func(c *Client) { c.warn = warn } }

// WithHTTPClient replaces the HTTP client.
func WithHTTPClient(h *http.Client) Option { return func(c *Client) { c.http = h } }

// WithRootCAs trusts these certificate authorities instead of the system's. It has no effect on the client of
// WithHTTPClient.
func WithRootCAs(pool *x509.CertPool) Option { return func(c *Client) { c.roots = pool } }

// dialTimeout limits the time to connect to a gateway, with the TLS handshake. After it, the client tries the next one.
const dialTimeout = 3 * time.Second

// The kernel accepts connections even for a gateway that hangs. A response may take as long as the function runs, so no
// timeout on it can detect that. Where another gateway could serve, the client therefore first probes /healthz, which
// responds at once.
const (
	// probeTimeout limits the wait for /healthz. After it, the client probes the next gateway.
	probeTimeout = 2 * time.Second
	// probeInterval is how long after its last response a gateway gets requests without a probe.
	probeInterval = 10 * time.Second
)

// New makes a client for the gateways at the given base URLs. It uses the first one that responds, and stays with it.
func New(base []string, opts ...Option) (*Client, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	transport := &http.Transport{
		DialContext:         dialer.DialContext,
		MaxIdleConnsPerHost: 64, IdleConnTimeout: 50 * time.Second, ExpectContinueTimeout: time.Second,
	}
	c := &Client{http: &http.Client{Transport: transport}}
	for _, b := range base {
		u, err := url.Parse(strings.TrimRight(b, "/"))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return nil, fmt.Errorf("%w: server %q: want a URL like http://127.0.0.1:7070", api.ErrInvalid, b)
		}
		c.base = append(c.base, u.String())
	}
	if len(c.base) == 0 {
		return nil, fmt.Errorf("%w: no server given", api.ErrInvalid)
	}
	for _, o := range opts {
		o(c)
	}
	c.lastSeen = make([]atomic.Pointer[time.Time], len(c.base))
	secure := &tls.Dialer{NetDialer: dialer, Config: &tls.Config{RootCAs: c.roots, MinVersion: tls.VersionTLS12}}
	transport.DialTLSContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := secure.DialContext(ctx, network, addr)
		if err == nil || isDial(err) {
			return conn, err
		}
		if plain := new(tls.RecordHeaderError); errors.As(err, plain) && string(plain.RecordHeader[:]) == "HTTP/" {
			err = http.ErrSchemeMismatch
		}
		return nil, fmt.Errorf("%w with %s: %w", errHandshake, addr, err)
	}
	return c, nil
}

// errHandshake means that there is no TLS connection, so no request was sent.
var errHandshake = errors.New("TLS handshake")

// Error is an error response of the gateway.
type Error struct {
	Status    int             `json:"-"`
	Code      api.Code        `json:"code"`
	Message   string          `json:"message"`
	RequestID string          `json:"request_id"`
	Detail    json.RawMessage `json:"detail"`
	// NotStarted means that no part of the request began, so it is safe to retry. Without it, a call may have run.
	NotStarted bool `json:"not_started"`
	retry      time.Duration
}

func (e *Error) Error() string {
	s := e.Message
	if len(e.Detail) > 0 {
		s += ": " + string(e.Detail)
	}
	return fmt.Sprintf("%s (%d %s, request %s)", s, e.Status, e.Code, e.RequestID)
}

// Unwrap returns the error of package api that belongs to the code, for errors.Is.
func (e *Error) Unwrap() error {
	if err := e.Code.Err(""); err != nil {
		return errors.Unwrap(err)
	}
	return nil
}

// Limits of retries. A request is retried if that is always safe, or if the gateway says that it did not
// start.
const (
	maxAttempts = 5 // at each gateway
	maxElapsed  = 15 * time.Second
	// maxElapsedRejected replaces maxElapsed in the second case. It is shorter, because the gateway itself has already
	// waited some seconds for capacity.
	maxElapsedRejected = 5 * time.Second
)

// request is one call of the API.
type request struct {
	method, path string
	header       http.Header
	// body returns a new reader for each attempt. nil means no body.
	body func() (io.Reader, error)
	size int64
	// idempotent means that the request is always safe to retry.
	idempotent bool
	// raw: the response is returned whatever its status.
	raw bool
	// deadline is that of a call. Each attempt tells the gateway how much time is left.
	deadline time.Time
}

// do sends the request and returns a successful response, whose body the caller closes.
func (c *Client) do(ctx context.Context, r request) (*http.Response, error) {
	limit := maxElapsed
	if !r.idempotent {
		limit = maxElapsedRejected
	}
	if left := time.Until(r.deadline); left > 0 {
		limit = min(limit, left)
	}
	var before, last error // of the last two attempts, without the text that backoff adds
	gateway, attempts := int(c.gateway.Load())-1, 0
	pause := &rounds{BackOff: backoff.NewExponentialBackOff()}
	attempt := func() (*http.Response, error) {
		attempts++
		gateway++ // a gateway that has rejected it may be stopping, so try the next one
		resp, err := c.once(ctx, r, gateway)
		before, last = last, err
		var e *Error
		// An overloaded gateway means an overloaded zone.
		pause.next = attempts%len(c.base) != 0 && (!errors.As(err, &e) || e.Status != http.StatusTooManyRequests)
		switch {
		case err == nil:
			return resp, nil
		case attempts == maxAttempts*len(c.base):
			return nil, backoff.Permanent(err)
		case !errors.As(err, &e):
			if !r.idempotent || errors.Is(err, errNoToken) {
				return nil, backoff.Permanent(err)
			}
			return nil, err
		case e.Status != http.StatusTooManyRequests && e.Status != http.StatusServiceUnavailable,
			!r.idempotent && !e.NotStarted:
			return nil, backoff.Permanent(err)
		case e.retry > 0 && attempts%len(c.base) == 0: // every gateway has been tried
			// jitter keeps clients that were rejected together from retrying together
			return nil, backoff.RetryAfter(e.retry+rand.N(e.retry/4), err)
		}
		return nil, err
	}
	resp, err := backoff.Retry(ctx, func() (*http.Response, error) {
		resp, err := attempt()
		// The limit applies only after the first round, since one gateway may take all that time to reject a request.
		for attempts < len(c.base) && pause.next && r.mayRetry(ctx, err) {
			resp, err = attempt()
		}
		return resp, err
	}, backoff.WithMaxElapsedTime(limit), backoff.WithBackOff(pause))
	switch {
	case err == nil:
		return resp, nil
	case ctx.Err() != nil:
		return nil, contextError(ctx, before, last)
	}
	return nil, last
}

// mayRetry reports whether an attempt's error allows another one, and the caller still waits.
func (r *request) mayRetry(ctx context.Context, err error) bool {
	expired := ctx.Err() != nil || !r.deadline.IsZero() && time.Now().After(r.deadline)
	return err != nil && !expired && !errors.Is(err, backoff.ErrPermanent)
}

// rounds pauses only after all gateways have been tried.
type rounds struct {
	backoff.BackOff
	next bool // there is another gateway to try
}

func (r *rounds) NextBackOff() time.Duration {
	if r.next {
		return 0
	}
	return r.BackOff.NextBackOff()
}

// contextError returns the error for a context that is done, and says why the attempts had failed. before and last are
// the errors of the last two.
func contextError(ctx context.Context, before, last error) error {
	kind := api.ErrCanceled
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		kind = api.ErrDeadline
	}
	switch {
	case !errors.Is(last, ctx.Err()):
		return fmt.Errorf("%w: %w; last error: %w", kind, ctx.Err(), last)
	case before != nil: // as text only: it may say that nothing has started, but the last attempt may have
		return fmt.Errorf("%w: %w; last error: %s", kind, ctx.Err(), before.Error())
	}
	return fmt.Errorf("%w: the gateway had not responded: %w", kind, ctx.Err())
}

// once tries the gateways in order, beginning with index first, until one takes the request.
func (c *Client) once(ctx context.Context, r request, first int) (*http.Response, error) {
	var errs []error
	silent := -1 // the first gateway that failed its probe, but may only be slow
	for i := range c.base {
		at := (first + i) % len(c.base)
		if i < len(c.base)-1 || silent >= 0 { // otherwise there is no choice
			if err := c.probe(ctx, at); err != nil {
				if ctx.Err() != nil {
					return nil, err
				}
				errs = append(errs, err)
				if silent < 0 && !isDial(err) {
					silent = at
				}
				continue
			}
		}
		resp, err := c.send(ctx, r, at)
		if !isDial(err) {
			return resp, err
		}
		errs = append(errs, err)
	}
	if silent >= 0 {
		if resp, err := c.send(ctx, r, silent); !isDial(err) {
			return resp, err
		}
	}
	hint := "`rubato up` starts a cluster; --server or RUBATO_SERVER names another gateway"
	if errors.As(errors.Join(errs...), new(*tls.CertificateVerificationError)) {
		hint = "--ca or RUBATO_CA names the authority of its certificate"
	}
	return nil, fmt.Errorf("%w: no gateway responds: %w (%s)", api.ErrUnavailable, errors.Join(errs...), hint)
}

// probe returns an error if the gateway with this index does not respond. The status does not matter: older ones and
// load balancers may not know /healthz.
func (c *Client) probe(ctx context.Context, at int) error {
	if last := c.lastSeen[at].Load(); last != nil && time.Since(*last) < probeInterval {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base[at]+"/healthz", nil)
	if err != nil {
		return err
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return unwrapDial(err)
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, 1<<10) // so that the next request can use the connection
	c.markSeen(at)
	c.gateway.Store(int64(at))
	return nil
}

func (c *Client) markSeen(at int) {
	now := time.Now()
	c.lastSeen[at].Store(&now)
}

// send sends the request to the gateway with this index. If isDial reports true for its error, nothing was sent.
func (c *Client) send(ctx context.Context, r request, at int) (*http.Response, error) {
	var body io.Reader
	if r.body != nil {
		var err error
		if body, err = r.body(); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, r.method, c.base[at]+c.route(r.path), body)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, r.header)
	if !r.deadline.IsZero() { // also if it has passed: the gateway then responds with the right error
		left := time.Until(r.deadline)
		req.Header.Set("X-Deadline-Ms", strconv.FormatInt(int64(math.Ceil(float64(left)/1e6)), 10))
	}
	if r.size > 0 {
		req.ContentLength = r.size
	}
	if req.Body != nil && req.Body != http.NoBody {
		req.Body = stall.Reader(ctx, req.Body)
	}
	if r.size > expectContinueBytes {
		req.Header.Set("Expect", "100-continue")
	}
	if err := c.authorize(req); err != nil {
		return nil, err
	}
	if c.tenant != "" {
		req.Header.Set("X-Tenant", c.tenant)
	}
	wantsWarnings := c.warn != nil && !r.raw // the headers of a raw request and its response are a function's
	if wantsWarnings {
		req.Header.Set(api.WantWarningsHeader, "true")
	}
	resp, err := c.httpClient(&r).Do(req)
	if err == nil && wantsWarnings {
		for _, text := range resp.Header.Values(api.WarningHeader) {
			c.warn(text)
		}
	}
	switch {
	case err == nil:
		c.markSeen(at)
		resp.Body = stall.Reader(ctx, resp.Body)
		if resp.StatusCode < http.StatusInternalServerError {
			c.gateway.Store(int64(at))
		}
		if r.raw {
			return resp, nil
		}
		return checked(resp)
	case isDial(err):
		return nil, unwrapDial(err)
	}
	c.lastSeen[at].Store(nil)
	return nil, fmt.Errorf("%w: the connection to the gateway failed; the request may have arrived: %w",
		api.ErrUnavailable, err)
}

func (c *Client) authorize(req *http.Request) error {
	if c.token == nil {
		return nil
	}
	token, err := c.token(req.Context())
	if err != nil {
		return fmt.Errorf("%w: %w", errNoToken, err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return nil
}

// unwrapDial removes the URL from errors that name the address anyway.
func unwrapDial(err error) error {
	var urlErr *url.Error
	if errors.As(err, &urlErr) && isDial(err) {
		return urlErr.Err
	}
	return err
}

// expectContinueBytes is the body size above which the client sends Expect: 100-continue. A gateway that rejects the
// body, or has it already, responds at once, and the body is not sent. That costs one round trip.
const expectContinueBytes = 256 << 10

// isDial reports whether the connection could not be opened. Then the request cannot have arrived.
func isDial(err error) bool {
	var op *net.OpError
	return !errors.Is(err, errNoToken) && (errors.As(err, &op) && op.Op == "dial" || errors.Is(err, errHandshake) ||
		errors.As(err, new(*tls.CertificateVerificationError)))
}

// checked turns a response with a status of 300 or more into an Error.
func checked(resp *http.Response) (*http.Response, error) {
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer resp.Body.Close()
	e := &Error{Status: resp.StatusCode}
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(b, e) != nil || e.Code == "" {
		e.Code, e.Message = api.CodeInternal, strings.TrimSpace(string(b))
		if strings.Contains(e.Message, "HTTP request to an HTTPS server") { // from Go's server
			e.Code, e.Message = api.CodeInvalid, "the gateway wants https:// in its URL"
		}
	}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil {
		e.retry = time.Duration(s) * time.Second
	}
	return nil, e
}

// bytesBody returns a body that can be sent several times.
func bytesBody(b []byte) func() (io.Reader, error) {
	return func() (io.Reader, error) { return bytes.NewReader(b), nil }
}

// json sends a request and decodes its JSON response into out.
func (c *Client) json(ctx context.Context, r request, out any) error {
	resp, err := c.do(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if out == nil {
		_, err := io.Copy(io.Discard, resp.Body)
		return err
	}
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		return fmt.Errorf("client: response to %s %s: %w", r.method, r.path, err)
	}
	return nil
}

// sendJSON is json for a request with the JSON of in as its body.
func (c *Client) sendJSON(ctx context.Context, r request, in, out any) error {
	b, err := json.Marshal(in)
	if err != nil {
		return err
	}
	r.body = bytesBody(b)
	return c.json(ctx, r, out)
}

// Do sends a request that no other method sends, and returns the response, whose body the caller closes. path is that
// of the API, like /v1/nodes. If the status is 300 or more, it returns an *Error. It retries GET like the other
// methods, and all else only if the gateway says that it did not start.
func (c *Client) Do(ctx context.Context, method, path string, header http.Header, body []byte) (*http.Response, error) {
	r := request{method: method, path: path, header: header, idempotent: method == http.MethodGet}
	if len(body) > 0 {
		r.body, r.size = bytesBody(body), int64(len(body))
	}
	return c.do(ctx, r)
}

func (c *Client) get(ctx context.Context, path string, out any) error {
	return c.json(ctx, request{method: http.MethodGet, path: path, idempotent: true}, out)
}

func get[T any](ctx context.Context, c *Client, path string) (out T, err error) {
	err = c.get(ctx, path, &out)
	return out, err
}
