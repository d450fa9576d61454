package outbound

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// recorder keeps what is written to it, and has nothing to read.
type recorder struct {
	net.Conn
	written strings.Builder
}

func (r *recorder) Write(b []byte) (int, error) { return r.written.Write(b) }
func (*recorder) Read([]byte) (int, error)      { return 0, io.EOF }

func clientHello(name string, protocols ...string) string {
	r := &recorder{}
	_ = tls.Client(r, &tls.Config{ServerName: name, NextProtos: protocols}).Handshake() // it gets no response
	return r.written.String()
}

func TestSniffingConsumesNothing(t *testing.T) {
	t.Parallel()
	const get = "GET /a HTTP/1.1\r\nHost: s3.test:9000\r\n"
	for name, c := range map[string]struct {
		inTLS                bool
		function, peer, want string
	}{
		"HTTP":              {false, get + "\r\n", "", "s3.test:9000"},
		"long head":         {false, get + "X: " + strings.Repeat("x", 10_000) + "\r\n\r\n", "", "s3.test:9000"},
		"too long a head":   {false, get + "X: " + strings.Repeat("x", maxHeadBytes) + "\r\n\r\n", "", ""},
		"incomplete head":   {false, "GET", "", ""},
		"HTTP proxy":        {false, "GET http://s3.test/ HTTP/1.1\r\nHost: s3.test\r\n\r\n", "", ""},
		"HTTP/2":            {false, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "", ""},
		"Redis":             {false, "PING\r\n", "", ""},
		"peer speaks first": {false, "", "220 ready\r\n", ""},
		"TLS":               {true, clientHello("b.s3.test", "h2", "http/1.1"), "", "b.s3.test"},
		"TLS without SNI":   {true, clientHello("127.0.0.1"), "", "127.0.0.1"},
		"gRPC":              {true, clientHello("s3.test", "h2"), "", ""},
		"unexpected TLS":    {false, clientHello("s3.test"), "", ""},
		"unexpected HTTP":   {true, get + "\r\n", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inner, function := pair(t)
			outer, peer := pair(t)
			must(t, errors.Join(inner.conn.SetReadBuffer(innerBufferBytes), function.SetWriteBuffer(innerBufferBytes)))
			_, err := io.WriteString(function, c.function)
			_, peerErr := io.WriteString(peer, c.peer)
			must(t, errors.Join(err, peerErr))
			if got := sniff(t.Context(), inner, outer, c.inTLS); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			must(t, errors.Join(function.CloseWrite(), peer.CloseWrite()))
			relay(t.Context(), inner, outer, func() bool { return false })
			for end, want := range map[net.Conn]string{peer: c.function, function: c.peer} {
				if got, err := io.ReadAll(end); err != nil || string(got) != want {
					t.Errorf("relayed %d of %d bytes, %v", len(got), len(want), err)
				}
			}
		})
	}
}

func TestResetIsNoEOFAfterSniffing(t *testing.T) {
	t.Parallel()
	inner, _ := pair(t)
	outer, peer := pair(t)
	must(t, errors.Join(peer.SetLinger(0), peer.Close()))
	sniff(t.Context(), inner, outer, false)
	if err := outer.await(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

func TestCAIsConstrainedToItsStore(t *testing.T) {
	t.Parallel()
	for store, valid := range map[string]map[string]bool{
		"s3.test":   {"s3.test": true, "a.b.s3.test": true, "xs3.test": false, "10.0.0.1": false, "::1": false},
		"10.0.0.1":  {"10.0.0.1": true, "10.0.0.2": false, "s3.test": false, "::1": false},
		"s3_1.test": {"s3_1.test": true},
	} {
		ca, err := newAuthority([]string{store})
		must(t, err)
		roots := x509.NewCertPool()
		roots.AddCert(ca.cert)
		for host, want := range valid {
			issued, err := ca.issue(host)
			must(t, err)
			leaf, err := x509.ParseCertificate(issued.Certificate[0])
			must(t, err)
			later := time.Now().AddDate(30, 0, 0)
			_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, CurrentTime: later})
			if (err == nil) != want {
				t.Errorf("the CA of %s for %s: %v", store, host, err)
			}
		}
	}
}

// served sends a request on an intercepted connection, and returns all that the function receives.
func served(ctx context.Context, t *testing.T, request string, handler http.HandlerFunc) (string, error) {
	t.Helper()
	inner, function := pair(t)
	c := &intercepted{
		store: &Store{Hosts: []string{"s3.test"}, Port: 80, Handler: handler}, inner: inner,
		closed: func() bool { return false }, log: slog.New(slog.DiscardHandler),
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { c.serve(ctx) })
	serving.Go(func() { _, _ = io.WriteString(function, request) }) // the response can come before its end
	got, err := io.ReadAll(function)
	return string(got), err
}

func TestInterceptedConnectionsCloseLikeOthers(t *testing.T) {
	t.Parallel()
	const head, size = " / HTTP/1.1\r\nHost: b.s3.test\r\nConnection: close\r\n", 4 << 20
	got, err := served(t.Context(), t, "GET"+head+"\r\n", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, size))
	})
	if err != nil || len(got) < size {
		t.Errorf("a whole response: %d bytes, %v", len(got), err)
	}
	ctx, reset := context.WithCancel(t.Context())
	defer reset()
	_, err = served(ctx, t, "PUT"+head+"\r\n", func(_ http.ResponseWriter, r *http.Request) {
		reset()
		<-r.Context().Done()
	})
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("after the drain: %v, want a reset", err)
	}
	got, _ = served(t.Context(), t, "GET"+head+"X: "+strings.Repeat("x", 2*maxHeadBytes)+"\r\n\r\n", nil)
	if !strings.HasPrefix(got, "HTTP/1.1 431") {
		t.Errorf("a long head: %q", got)
	}
}
