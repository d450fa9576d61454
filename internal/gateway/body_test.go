package gateway

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// A sender that begins and does not go on is cut off, whatever it sends; one that takes its time, but comes, is
// served.
func TestSlowBodiesAreCutOff(t *testing.T) {
	d := newFixture(t, "off")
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
	slow := httptest.NewServer(httpio.Pacer{Grace: time.Second}.Handler(func(w http.ResponseWriter, r *http.Request) {
		body, err := httpio.ReadAll(r.Body, r.ContentLength)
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

// What a body takes to come is the caller's time, too.
func TestDeadlineCountsFromTheArrival(t *testing.T) {
	d := newFixture(t, "off")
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
	if len(d.z.Seen) != 0 {
		t.Errorf("the scheduler was given it: %+v", d.z.Seen[0])
	}
	d.want(call(time.Minute, 30*time.Millisecond), http.StatusOK, "")
	if left := d.z.Seen[0].BudgetMs; left > 60_000-30 || left < 1 {
		t.Errorf("%d ms are left of a minute after 30 ms", left)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// All payloads that are being taken in share one memory, and no tenant takes all of it.
func TestPayloadsShareTheMemoryThatThereIs(t *testing.T) {
	var all, one, other atomic.Int64
	read := func(own *atomic.Int64, n int) (*Metered, error) {
		in := &Metered{r: bytes.NewReader(make([]byte, n)), all: &all, own: own, limit: 8 << 20}
		b, err := httpio.ReadAll(in, int64(n))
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
	second.Release()
	third, err := read(&other, 4<<20)
	// one read of half a payload is more than there is room for
	if !errors.Is(err, api.ErrOverloaded) || all.Load() > 10<<20 {
		t.Errorf("more than there is room for: %d bytes in all, %v", all.Load(), err)
	}
	third.Release()
	first.Release()
	if all.Load() != 1000 || one.Load() != 0 || other.Load() != 1000 {
		t.Errorf("still counted: %d bytes, %d, %d", all.Load(), one.Load(), other.Load())
	}

	d := newFixture(t, "off")
	d.serve(t, d.deps()).Admission.total.bytes.Store(d.cfg.MaxBodyBytes + 1)
	d.want(d.do("POST", "/v1/functions/f/invoke", "", "payload"), http.StatusTooManyRequests, "max_body_bytes")
}
