package s3cache

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
)

// No timeout limits a response: the function's SDK has its own, and closes its connection.
const (
	// connectTimeout limits the connection to a store, and again its TLS handshake.
	connectTimeout = 10 * time.Second
	// continueTimeout limits the wait for a store's 100 Continue. Then the body is sent anyway.
	continueTimeout = time.Second
	// idleTimeout is below the 20 s after which AWS closes a connection, since an upload cannot be sent twice.
	idleTimeout = 15 * time.Second
	// maxIdleConnections are kept for each store.
	maxIdleConnections = 64
	// maxHeaderBytes limits the header of a store's response. A larger one is an error.
	maxHeaderBytes = 256 << 10
)

// proxy serves one tenant's requests to one store.
type proxy struct {
	cache         *Cache
	tenant, store string
	endpoint      Endpoint
	names         []string // of the store's host
	transport     *http.Transport
	meter         *Meter
}

// Handler returns the proxy for one tenant's requests to a store. It sends every request to the store's URL, with its
// Host unchanged, so the caller decides which hosts get here. Serve it with HTTP/1.1 and without a ServeMux, which
// would clean paths. It fails if the store does not allow the tenant, or its CAFile is unusable. meter may be nil.
//
// A Host of the form BUCKET.NAME is virtual-host style, where NAME is the host of the store's URL or one of aliases:
// other names that the store has in a sandbox.
func (c *Cache) Handler(tenant string, store Store, meter *Meter, aliases ...string) (http.Handler, error) {
	if !store.Allows(tenant) {
		return nil, fmt.Errorf("store %s does not allow the tenant %s", store.Name, tenant)
	}
	endpoint, err := store.Endpoint()
	if err != nil {
		return nil, fmt.Errorf("store %s: url: %w", store.Name, err)
	}
	transport, err := c.transport(store)
	if err != nil {
		return nil, err
	}
	return &proxy{
		cache: c, tenant: tenant, store: store.Name, endpoint: endpoint, transport: transport,
		names: append([]string{endpoint.Host}, aliases...), meter: cmp.Or(meter, &Meter{}),
	}, nil
}

// transport returns the connections to a store, which all sandboxes share. It reads CAFile once.
func (c *Cache) transport(store Store) (*http.Transport, error) {
	id := [2]string{store.URL, store.CAFile}
	c.mu.Lock()
	t := c.transports[id]
	c.mu.Unlock()
	if t != nil {
		return t, nil
	}
	roots, err := store.Roots()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transports[id] = cmp.Or(c.transports[id], &http.Transport{
		DialContext:     (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig: &tls.Config{RootCAs: roots}, TLSHandshakeTimeout: connectTimeout,
		DisableCompression: true, ExpectContinueTimeout: continueTimeout, MaxResponseHeaderBytes: maxHeaderBytes,
		IdleConnTimeout: idleTimeout, MaxIdleConnsPerHost: maxIdleConnections,
	})
	return c.transports[id], nil
}

// ServeHTTP implements http.Handler. It does not use httputil.ReverseProxy, which changes queries, signed hop-by-hop
// headers and the names of metadata, and loses the trailers of requests.
func (p *proxy) ServeHTTP(w http.ResponseWriter, in *http.Request) {
	path := rawPath(in.URL)
	if !strings.HasPrefix(path, "/") || in.Host == "" || in.Method == http.MethodConnect {
		writeError(w, http.StatusBadRequest, "InvalidURI", "Rubato's S3 proxy: want a Host and an absolute path")
		return
	}
	// net/http sends 100 Continue when the body is read, so never for an empty one. Without it, botocore misreads the
	// next response on the connection.
	if in.ContentLength == 0 && in.ProtoAtLeast(1, 1) && strings.EqualFold(in.Header.Get("Expect"), "100-continue") {
		w.WriteHeader(http.StatusContinue)
	}
	r := &request{Request: in, tenant: p.tenant, target: in.Host + path, body: &requestBody{from: in.Body}}
	defer r.body.detach()
	r.parse()
	var key string
	if r.bucket, key = objectName(in.Host, path, p.names); key != "" {
		r.key = api.S3Key(p.tenant, p.store, r.bucket, key)
	}
	handle := p.write
	if in.Method == http.MethodGet || in.Method == http.MethodHead {
		handle = p.read
	}
	resp, err := handle(r)
	if err != nil {
		err = fmt.Errorf("store %s: %w", p.store, err)
		if in.Context().Err() == nil {
			p.cache.warn("S3 proxy got no response", err)
		}
		writeError(w, http.StatusServiceUnavailable, "ServiceUnavailable", "Rubato's S3 proxy: "+err.Error())
		return
	}
	defer func() { _ = resp.Body.Close() }()
	if relay(w, resp) != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that a short body does not look complete
	}
}

// hopByHop are the headers that concern one connection. net/http removes Transfer-Encoding and Trailer itself.
var hopByHop = []string{"Connection", "Keep-Alive", "Proxy-Connection", "Upgrade"}

// send forwards a request with the additional headers in set, which are pairs of name and value.
func (p *proxy) send(r *request, set ...string) (*http.Response, error) {
	u := &url.URL{
		Scheme: "http", Host: p.endpoint.Address(), Path: r.URL.Path, RawPath: r.URL.RawPath,
		RawQuery: r.URL.RawQuery, ForceQuery: r.URL.ForceQuery,
	}
	if p.endpoint.TLS {
		u.Scheme = "https"
	}
	if path := rawPath(r.URL); !strings.HasPrefix(path, "//") { // which would be read as a host
		u.Opaque = path
	}
	out := &http.Request{
		Method: r.Method, URL: u, Host: r.Host, Header: r.Header.Clone(), Trailer: r.Trailer,
		ProtoMajor: 1, ProtoMinor: 1, // or net/http does not wait for 100 Continue
	}
	for _, name := range hopByHop {
		if !r.signs(strings.ToLower(name)) {
			out.Header.Del(name)
		}
	}
	out.Header["User-Agent"] = append(out.Header["User-Agent"], "")[:1] // or net/http adds its own
	for pair := range slices.Chunk(set, 2) {
		out.Header.Set(pair[0], pair[1])
	}
	if r.ContentLength != 0 {
		out.Body, out.ContentLength, out.TransferEncoding = r.body, r.ContentLength, r.TransferEncoding
	} else if r.signs("content-length") && r.Method != http.MethodPut && r.Method != http.MethodPost {
		out.Header["content-length"] = []string{"0"} // net/http leaves out the canonical name for these methods
	}
	resp, err := p.transport.RoundTrip(out.WithContext(r.Context()))
	if err == nil && p.cache.deps.Link != nil && resp.ContentLength != 1 { // a probe does not queue behind downloads
		resp.Body = &limited{ReadCloser: resp.Body, ctx: r.Context(), link: p.cache.deps.Link}
	}
	return resp, err
}

// limited reads no faster than the node's link allows.
type limited struct {
	io.ReadCloser
	ctx  context.Context
	link *rate.Limiter
}

func (l *limited) Read(p []byte) (int, error) {
	n, err := l.ReadCloser.Read(p[:min(len(p), max(1, l.link.Burst()))])
	if n > 0 {
		err = cmp.Or(l.link.WaitN(l.ctx, n), err)
	}
	return n, err
}

// relay writes a response to the function.
func relay(w http.ResponseWriter, resp *http.Response) error {
	h := w.Header()
	h["Content-Type"] = nil // or net/http guesses one
	for name, values := range resp.Header {
		switch {
		case slices.Contains(hopByHop, name):
		case name == "Etag":
			h["ETag"] = values
		case strings.HasPrefix(name, "X-Amz-"): // net/http has capitalized it, and boto3 would show that in Metadata
			h[strings.ToLower(name)] = values
		default:
			h[name] = values
		}
	}
	w.WriteHeader(resp.StatusCode)
	size := int64(blockBytes)
	if resp.ContentLength >= 0 {
		size = min(size, resp.ContentLength+1)
	}
	for buf := make([]byte, size); ; {
		n, err := resp.Body.Read(buf)
		if n > 0 {
			if _, err := w.Write(buf[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		_ = http.NewResponseController(w).Flush() // stores send single spaces while they work; Write reports errors
	}
	for name, values := range resp.Trailer {
		h[http.TrailerPrefix+name] = values
	}
	return nil
}

// writeError responds like S3, so that SDKs show the message.
func writeError(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, xml.Header) // the function may be gone
	_ = xml.NewEncoder(w).Encode(struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: code, Message: message})
}
