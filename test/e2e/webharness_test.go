package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// webHost is the host name of the function that deployWeb deploys.
const webHost = "web." + domain

func webProgram(t *testing.T) string {
	t.Helper()
	return progtest.Function(t, "test/e2e/testdata/web")
}

// deployWeb deploys testdata/web, and waits until it responds at each gateway.
func deployWeb(t *testing.T, gateways []string, flags ...string) {
	t.Helper()
	server := progtest.Zip(t, "server", webProgram(t))
	args := []string{"deploy", "web", server, "--command", "./server", "--memory", "256"}
	rubato(t, gateways[0], append(args, flags...)...)
	for _, g := range gateways {
		polltest.NoError(t, "serving at "+g, func() error {
			_, err := visitor{addr: g, base: "http://" + g + "/function/web"}.get("/instance")
			return err
		})
	}
}

// visitor calls a web server at an address, whatever the host of a URL is.
type visitor struct {
	addr  string
	base  string // of URLs
	http2 bool
	tls   *tls.Config // for https
}

func visit(addr string) visitor { return visitor{addr: addr, base: "http://" + webHost} }

func (v visitor) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", v.addr)
}

func (v visitor) request(method, target string, body io.Reader) *http.Request {
	r, err := http.NewRequest(method, v.base+target, body)
	if err != nil {
		panic(err)
	}
	return r
}

// do sends a request on a connection of its own. It follows no redirect, and gives up after two minutes.
func (v visitor) do(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{
		DialContext: v.dial, DisableCompression: true, Protocols: new(http.Protocols), IdleConnTimeout: time.Second,
		ExpectContinueTimeout: time.Minute, TLSClientConfig: v.tls,
	}
	transport.Protocols.SetHTTP1(!v.http2)
	transport.Protocols.SetUnencryptedHTTP2(v.http2)
	c := http.Client{Transport: transport, Timeout: 2 * time.Minute}
	c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return c.Do(r)
}

// text returns the body of a response with status 200.
func (v visitor) text(r *http.Request) (string, error) {
	resp, err := v.do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

func (v visitor) get(target string) (string, error) {
	return v.text(v.request(http.MethodGet, target, nil))
}

// eventStream is an open response of /events.
type eventStream struct {
	*http.Response
	lines *bufio.Reader
	next  int
}

func (v visitor) events(t *testing.T) *eventStream {
	t.Helper()
	resp, err := v.do(v.request(http.MethodGet, "/events", nil)) //nolint:bodyclose // by the cleanup
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	s := &eventStream{Response: resp, lines: bufio.NewReader(resp.Body)}
	if err := s.read(1); err != nil {
		t.Fatal(err)
	}
	return s
}

// read reads n more events, and fails if one is missing or repeated.
func (s *eventStream) read(n int) error {
	for ; n > 0; n, s.next = n-1, s.next+1 {
		line, err := s.lines.ReadString('\n')
		if err != nil {
			return fmt.Errorf("%s, event %d: %q: %w", s.Status, s.next, line, err)
		}
		if line != strconv.Itoa(s.next)+"\n" {
			return fmt.Errorf("%s: event %d is %q", s.Status, s.next, line)
		}
	}
	return nil
}

// socket opens a WebSocket. If it is rejected, the error has the response.
func (v visitor) socket(t *testing.T) (*websocket.Conn, error) {
	d := websocket.Dialer{
		NetDialContext: v.dial, Subprotocols: []string{"other", "chat"}, HandshakeTimeout: time.Minute,
		TLSClientConfig: v.tls,
	}
	conn, resp, err := d.Dial("ws"+strings.TrimPrefix(v.base, "http")+"/socket", nil)
	if resp != nil {
		defer resp.Body.Close()
	}
	if err != nil && resp != nil {
		body, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s: %s", resp.Status, body)
	}
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// echoes sends a message, and fails unless it comes back.
func echoes(conn *websocket.Conn, message string) error {
	if err := conn.WriteMessage(websocket.BinaryMessage, []byte(message)); err != nil {
		return err
	}
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	_, got, err := conn.ReadMessage()
	if err == nil && string(got) != message {
		err = fmt.Errorf("sent %.40q, got %.40q", message, got)
	}
	return err
}

// zeros is an endless body.
type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// upload sends so many bytes with their length, and fails unless the server has read them all.
func (v visitor) upload(size int64) error {
	r := v.request(http.MethodPut, "/file", io.LimitReader(zeros{}, size))
	r.ContentLength = size
	got, err := v.text(r)
	if err == nil && !strings.Contains(got, fmt.Sprintf(`"Bytes":%d,`, size)) {
		err = fmt.Errorf("sent %d bytes, the server got %s", size, got)
	}
	return err
}
