package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
)

// A sender that begins and does not go on is cut off, whatever it sends; one that takes its time, but comes, is
// served.
func TestSlowBodiesAreCutOff(t *testing.T) {
	d := newDoor(t, "off")
	d.cfg.BodyGrace = time.Second
	d.rewire(t)
	srv := httptest.NewServer(d.h)
	defer srv.Close()
	for _, x := range []struct{ route, head string }{
		{"POST /v1/functions/f/invoke", "Content-Length: 1000\r\n\r\nhalf"},
		{"PUT /v1/objects/o", "Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"},
		{"PUT /v1/functions/f", "Content-Length: 1000\r\n\r\n{"},
	} {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: x\r\n%s", x.route, x.head); err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(c)
		if !strings.HasPrefix(string(answer), "HTTP/1.1 400") || !strings.Contains(string(answer), "too slowly") {
			t.Errorf("%s: %q, %v", x.route, answer, err)
		}
		_ = c.Close()
	}
	// What nobody reads is not waited for: a sender that asks first is answered, and one whose body never comes is not
	// kept.
	for _, head := range []string{
		"POST /v1/functions/none/invoke HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\nExpect: 100-continue\r\n\r\n",
		"GET /v1/functions HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\n",
	} {
		c, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, head); err != nil {
			t.Fatal(err)
		}
		if answer, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 ") {
			t.Errorf("%.40q: %q, %v", head, answer, err)
		}
		_ = c.Close()
	}
	if _, err := d.store.Stat(t.Context(), "t/default/o/o"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("half an object: %v", err)
	}
	// The answer comes long after the body's time.
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := readBody(pace(w, r, time.Second).Body, r.ContentLength)
		select {
		case <-time.After(2 * time.Second):
		case <-r.Context().Done():
			err = r.Context().Err()
		}
		fmt.Fprintf(w, "%d bytes, %v", len(body), err)
	}))
	defer slow.Close()
	resp, err := http.Post(slow.URL, "", bytes.NewReader(make([]byte, 1<<20)))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if said, err := io.ReadAll(resp.Body); string(said) != "1048576 bytes, <nil>" {
		t.Errorf("%q, %v", said, err)
	}
}

func TestReadBody(t *testing.T) {
	data := bytes.Repeat([]byte("0123456789"), 100_000)
	for _, n := range []int{1, 10, api.InlineBytes - 1, api.InlineBytes, api.InlineBytes + 1, len(data)} {
		for _, length := range []int64{int64(n), -1} {
			if b, err := readBody(iotest.HalfReader(bytes.NewReader(data[:n])), length); err != nil ||
				!bytes.Equal(b, data[:n]) {
				t.Errorf("%d bytes, said to be %d: %d, %v", n, length, len(b), err)
			}
		}
		if b, err := readBody(bytes.NewReader(data[:n-1]), int64(n)); !errors.Is(err, io.ErrUnexpectedEOF) || len(b) != n-1 {
			t.Errorf("a byte less than the %d that were said: %d, %v", n, len(b), err)
		}
		if b, err := readBody(bytes.NewReader(data[:n-1]), 64<<20); !errors.Is(err, io.ErrUnexpectedEOF) ||
			cap(b) > 4*n+2*api.InlineBytes {
			t.Errorf("%d bytes of 64 MiB that were said take %d, %v", n-1, cap(b), err)
		}
	}
}

// What a body takes to come is the caller's time, too.
func TestDeadlineCountsFromTheArrival(t *testing.T) {
	d := newDoor(t, "off")
	call := func(deadline, taken time.Duration) *httptest.ResponseRecorder {
		body := readerFunc(func([]byte) (int, error) {
			<-time.After(taken)
			return 0, io.EOF
		})
		r, w := httptest.NewRequest("POST", invokeF, body), httptest.NewRecorder()
		r.Header.Set("X-Deadline-Ms", strconv.FormatInt(deadline.Milliseconds(), 10))
		d.h.ServeHTTP(w, r)
		return w
	}
	d.want(call(20*time.Millisecond, 30*time.Millisecond), http.StatusGatewayTimeout, "being received")
	if len(d.z.seen) != 0 {
		t.Errorf("the scheduler was given it: %+v", d.z.seen[0])
	}
	d.want(call(time.Minute, 30*time.Millisecond), http.StatusOK, "")
	if left := d.z.seen[0].BudgetMs; left > 60_000-30 || left < 1 {
		t.Errorf("%d ms are left of a minute after 30 ms", left)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// A reader who stops reading is cut off, as a sender who stops sending.
func TestSlowReadersAreCutOff(t *testing.T) {
	ended := make(chan error, 1)
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		ended <- send(w, bytes.NewReader(make([]byte, 1<<20)), time.Second)
	}))
	srv.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if err := c.(*net.TCPConn).SetWriteBuffer(4 << 10); err != nil { // what lies there counts as gone
			t.Error(err)
		}
		return ctx
	}
	srv.Start()
	defer srv.Close()
	c, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("it ended with %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("a door waits for a reader who does not read")
	}
	resp, err := http.Get(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if n, err := io.Copy(io.Discard, resp.Body); n != 1<<20 || err != nil || <-ended != nil {
		t.Errorf("one who reads gets %d bytes, %v", n, err)
	}
}

// All payloads that are being taken in share one memory, and no tenant takes all of it.
func TestPayloadsShareTheMemoryThatThereIs(t *testing.T) {
	var all, one, other atomic.Int64
	read := func(own *atomic.Int64, n int) (*taken, error) {
		in := &taken{r: bytes.NewReader(make([]byte, n)), all: &all, own: own, most: 8 << 20}
		b, err := readBody(in, int64(n))
		if err == nil && len(b) != n {
			t.Errorf("%d bytes of %d", len(b), n)
		}
		return in, err
	}
	first, err := read(&one, 6<<20)
	if err != nil {
		t.Fatal(err)
	}
	second, err := read(&one, 4<<20)
	if !errors.Is(err, api.ErrOverloaded) || all.Load() < 7<<20 || all.Load() >= 8<<20 {
		t.Errorf("more than a tenant's share: %d bytes in all, %v", all.Load(), err)
	}
	if _, err := read(&other, 1000); err != nil {
		t.Errorf("another tenant's small payload beside: %v", err)
	}
	second.free()
	third, err := read(&other, 4<<20)
	// one read of half a payload is more than there is room for
	if !errors.Is(err, api.ErrOverloaded) || all.Load() > 10<<20 {
		t.Errorf("more than there is room for: %d bytes in all, %v", all.Load(), err)
	}
	third.free()
	first.free()
	if all.Load() != 1000 || one.Load() != 0 || other.Load() != 1000 {
		t.Errorf("still counted: %d bytes, %d, %d", all.Load(), one.Load(), other.Load())
	}

	d := newDoor(t, "off")
	g, err := New(d.cfg, Deps{
		Zone: d.z, Objects: d.store, Results: d.results, Log: slog.New(slog.DiscardHandler),
		Registry: prometheus.NewRegistry(),
	})
	if err != nil {
		t.Fatal(err)
	}
	g.taking.Store(d.cfg.MaxBodyBytes + 1)
	d.h = g.Handler()
	d.want(d.do("POST", "/v1/functions/f/invoke", "", "payload"), http.StatusTooManyRequests, "max_body_bytes")
}
