package servers

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// maxInfoBytes limits a server's first message, and a proxy's response. A longer one fails.
const maxInfoBytes = 64 << 10

// errRejected marks a failure that will probably repeat, and has cost a TLS handshake or a request to the proxy.
var errRejected = errors.New("rejected")

// ParseProxy checks the URL of an HTTP proxy. Its error does not quote the URL, which may have a password.
func ParseProxy(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" || u.Hostname() == "" || u.Port() == "" {
		return nil, fmt.Errorf("%w: proxy: want http://[USER:PASSWORD@]HOST:PORT, with special characters "+
			"percent-encoded", api.ErrInvalid)
	}
	return u, nil
}

// hubConn is a connection to a hub server's port for links, after the TLS handshake and the server's first message.
type hubConn struct {
	*tls.Conn
	info map[string]json.RawMessage
	// handshake is how long the TLS handshake took, which is about one round trip.
	handshake time.Duration
}

// dial connects to a server of the hub. step limits each round trip before the TLS handshake. The connection is closed
// when ctx is done.
func (h *Hub) dial(ctx context.Context, address string, client *tls.Config, step time.Duration) (*hubConn, error) {
	plain, err := h.connect(ctx, address, step)
	if err != nil {
		return nil, err
	}
	c := &hubConn{}
	in := bufio.NewReaderSize(plain, maxInfoBytes)
	c.Conn = tls.Client(proxiedConn{plain, &earlyInfo{conn: c, in: in}}, verifyingWithoutClock(client, address))
	if !h.TLSFirst {
		_ = plain.SetDeadline(time.Now().Add(step)) // it fails only if the read does
		if err := c.readInfo(in); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	_ = plain.SetDeadline(began.Add(tlsSeconds * time.Second)) // it fails only if the next read does
	err = c.HandshakeContext(ctx)
	if isOutage(err) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("TLS handshake %w: %w", errRejected, err)
	}
	c.handshake = time.Since(began)
	if c.info == nil {
		_ = plain.SetDeadline(time.Now().Add(tlsSeconds * time.Second))
		err = c.readInfo(bufio.NewReaderSize(c.Conn, maxInfoBytes)) // the server then waits, so nothing more is buffered
	}
	return c, cmp.Or(err, plain.SetDeadline(time.Time{}))
}

// isOutage reports whether a handshake has failed without a reply. A TCP load balancer whose hub is down accepts the
// connection, and then closes it.
func isOutage(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	timedOut := ok && netErr.Timeout()
	return timedOut || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// earlyInfo takes the server's first message out of a TLS handshake. If the handshake reaches the hub later than
// linkFallback, as through a distant proxy, the hub has sent that message as plain text, and then continues with TLS.
type earlyInfo struct {
	conn    *hubConn
	in      *bufio.Reader
	checked bool
}

func (e *earlyInfo) Read(p []byte) (int, error) {
	if !e.checked {
		e.checked = true
		first, err := e.in.Peek(1)
		if err == nil && first[0] == 'I' { // no TLS record has this type
			err = e.conn.readInfo(e.in)
		}
		if err != nil {
			return 0, err
		}
	}
	return e.in.Read(p)
}

// readInfo reads the server's first message, which must fit into the reader's buffer.
func (c *hubConn) readInfo(from *bufio.Reader) error {
	line, err := from.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("no greeting from the hub: %w", err)
	}
	err = json.Unmarshal(bytes.TrimPrefix(line, []byte("INFO ")), &c.info)
	if err != nil || c.info == nil {
		return errors.New("the server is not a hub: check the setting hub")
	}
	return nil
}

// connect opens a TCP connection, through the proxy if there is one. Then only the proxy resolves the hub's name.
func (h *Hub) connect(ctx context.Context, address string, step time.Duration) (net.Conn, error) {
	next := address
	if h.Proxy != nil {
		next = h.Proxy.Host
	}
	conn, err := dialAny(ctx, net.DefaultResolver.LookupHost, next, step)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // this also interrupts a read
	if h.Proxy == nil {
		return conn, nil
	}
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user := h.Proxy.User; user != nil {
		password, _ := user.Password()
		secret := base64.StdEncoding.EncodeToString([]byte(user.Username() + ":" + password))
		req.Header.Set("Proxy-Authorization", "Basic "+secret)
	}
	if err := cmp.Or(conn.SetDeadline(time.Now().Add(step)), req.Write(conn)); err != nil {
		return nil, fmt.Errorf("proxy %s: %w", next, err)
	}
	buffered := bufio.NewReader(io.LimitReader(conn, maxInfoBytes))
	resp, err := http.ReadResponse(buffered, req)
	switch {
	case err != nil:
		return nil, fmt.Errorf("proxy %s: %w", next, err)
	case resp.StatusCode >= http.StatusInternalServerError:
		return nil, fmt.Errorf("proxy %s does not reach the hub: %.80s", next, resp.Status)
	case resp.StatusCode/100 != 2:
		return nil, fmt.Errorf("proxy %s has %w the connection: %.80s", next, errRejected, resp.Status)
	}
	early := io.LimitReader(buffered, int64(buffered.Buffered())) // the hub may speak first
	return proxiedConn{conn, io.MultiReader(early, conn)}, nil
}

type lookupFunc func(ctx context.Context, host string) ([]string, error)

// dialAny tries the IP addresses of a name in random order. One name can stand for all servers of a hub, and the first
// one may accept connections although it hangs or has no leader.
func dialAny(ctx context.Context, lookup lookupFunc, address string, timeout time.Duration) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // addLink or ParseProxy has checked it
	// The lookup has the resolver's own timeouts, so that it can reach a second name server.
	ips, err := lookup(ctx, host)
	dialer := net.Dialer{Timeout: timeout, KeepAlive: -1} // NATS sends pings
	for _, i := range rand.Perm(len(ips)) {
		var conn net.Conn
		conn, err = dialer.DialContext(ctx, "tcp", net.JoinHostPort(ips[i], port))
		if err == nil {
			return conn, nil
		}
	}
	return nil, err
}

type proxiedConn struct {
	net.Conn
	from io.Reader
}

func (c proxiedConn) Read(p []byte) (int, error) { return c.from.Read(p) }

// verifyingWithoutClock returns a configuration that also accepts a certificate that is not valid yet. A machine
// without a battery boots in 1970, and should link and get revocations before it has the time. With a private CA, the
// start of a certificate's validity protects nothing. Its chain, name and expiry are verified as usual.
func verifyingWithoutClock(client *tls.Config, address string) *tls.Config {
	c := client.Clone()
	c.ServerName, _, _ = net.SplitHostPort(address) // addLink has checked it
	c.InsecureSkipVerify = true                     // VerifyConnection replaces it
	c.VerifyConnection = func(s tls.ConnectionState) error {
		leaf := s.PeerCertificates[0] // a client always has one
		opts := x509.VerifyOptions{Roots: c.RootCAs, DNSName: c.ServerName, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		if time.Now().Before(leaf.NotBefore) {
			opts.CurrentTime = leaf.NotBefore
		}
		_, err := leaf.Verify(opts)
		return err
	}
	return c
}
