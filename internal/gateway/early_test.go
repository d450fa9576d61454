package gateway

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// dial connects to a server; whatever is not answered within a minute fails.
func dial(t *testing.T, srv *httptest.Server) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

func answerOn(t *testing.T, c io.Reader) (int, string) {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// Many clients send a whole request before they listen. They hear why it was refused, however large it is.
func TestClientsThatSendFirstAreAnswered(t *testing.T) {
	d := newFixture(t, "on")
	body := strings.Repeat("x", 16<<20)
	sum := sha256.Sum256([]byte(body))
	artifact := "/v1/artifacts/" + hex.EncodeToString(sum[:])
	d.want(d.do("PUT", artifact, acmeToken, body), 201, "")
	srv := httptest.NewServer(d.h)
	defer srv.Close()
	for _, x := range []struct {
		name, route, token string
		status             int
		part               string
	}{
		{"too large", "POST " + invokeF, acmeToken, 413, "6291456"},
		{"no token", "POST " + invokeF, "", 401, "Authorization"},
		{"no function", "POST /v1/functions/none/invoke", acmeToken, 404, "none"},
		{"no route", "POST /v1/nothing", acmeToken, 404, "no route"},
		{"no clean path", "PUT /v1/objects/a//b", acmeToken, 400, "path"},
		{"stored already", "PUT " + artifact, acmeToken, 200, "artifact"},
		{"a deployment", "PUT /v1/functions/g", acmeToken, 400, "body"},
	} {
		for _, chunked := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, chunked %v", x.name, chunked), func(t *testing.T) {
				c := dial(t, srv)
				length, end := fmt.Sprintf("Content-Length: %d\r\n\r\n", len(body)), ""
				if chunked {
					length, end = fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n", len(body)), "\r\n0\r\n\r\n"
				}
				if _, err := fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n%s%s%s", x.route, x.token,
					length, body, end); err != nil {
					t.Fatal(err)
				}
				if status, said := answerOn(t, c); status != x.status || !strings.Contains(said, x.part) {
					t.Errorf("answered %d %q, want %d and %q", status, said, x.status, x.part)
				}
			})
		}
	}
}

// A request whose body was read to its end leaves the connection to the next one, whether its length was told or not.
func TestConnectionsAreUsedAgain(t *testing.T) {
	d := newFixture(t, "off")
	srv := httptest.NewServer(d.h)
	defer srv.Close()
	c := dial(t, srv)
	in := bufio.NewReader(c)
	for _, request := range []string{
		"POST /v1/policy HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n13\r\n{\"policy\":\"rubato\"}\r\n0\r\n\r\n",
		"POST " + invokeF + " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n",
		"POST " + invokeF + " HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx",
		"POST /v1/functions/none/invoke HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx",
		"GET /v1/functions HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		if _, err := io.WriteString(c, request); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatalf("%.40q: %v", request, err)
		}
		if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.Close {
			t.Errorf("%.40q: %d, the connection ends: %v, %v", request, resp.StatusCode, resp.Close, err)
		}
		_ = resp.Body.Close()
	}
}

// Who listens while sending hears at once, and who sends on for ever, or nothing more, is cut off.
func TestRefusedSendersDoNotHoldADoor(t *testing.T) {
	d := newFixture(t, "off")
	d.cfg.BodyGrace = 200 * time.Millisecond
	d.rewire(t)
	ended := make(chan struct{}, 1)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d.h.ServeHTTP(w, r)
		ended <- struct{}{}
	}))
	defer srv.Close()
	for _, goesOn := range []bool{false, true} {
		c := dial(t, srv)
		if _, err := io.WriteString(c, "POST "+invokeF+
			" HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000000000\r\n\r\nhalf"); err != nil {
			t.Fatal(err)
		}
		if status, said := answerOn(t, c); status != 413 {
			t.Errorf("answered %d %q", status, said)
		}
		if goesOn {
			more := make([]byte, 64<<10)
			for err := error(nil); err == nil; {
				_, err = c.Write(more)
			}
		}
		select {
		case <-ended:
		case <-time.After(time.Minute):
			t.Fatalf("a handler waits for a sender whom it refused (who goes on: %v)", goesOn)
		}
	}
}

// clearing takes its time to remove what it has of an upload that broke off.
type clearing struct {
	objectstore.Store
	until chan struct{}
}

func (s clearing) Create(_ context.Context, _ string, r io.Reader) (objectstore.Info, error) {
	_, err := io.Copy(io.Discard, r)
	<-s.until
	return objectstore.Info{}, fmt.Errorf("store create: %w", err)
}

// Only its end shows how large an upload of unknown length is. Its sender need not wait until the store is clean
// again.
func TestUploadsAreRefusedWhenTheyPassTheLimit(t *testing.T) {
	d := newFixture(t, "off")
	until := make(chan struct{})
	d.store = clearing{d.store, until}
	d.cfg.MaxObjectBytes = 1 << 20
	d.rewire(t)
	srv := httptest.NewServer(d.h)
	defer srv.Close()
	defer close(until)
	c := dial(t, srv)
	if _, err := io.WriteString(
		c, "PUT /v1/objects/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n",
	); err != nil {
		t.Fatal(err)
	}
	piece := fmt.Sprintf("%x\r\n%s\r\n", 1<<20, strings.Repeat("x", 1<<20))
	if _, err := io.WriteString(c, strings.Repeat(piece, 16)+"0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if status, said := answerOn(t, c); status != 413 || !strings.Contains(said, "1048576") ||
		strings.Contains(said, "store") {
		t.Errorf("answered %d %q, want 413 and the limit", status, said)
	}
	d.want(d.do("PUT", "/v1/functions/g", "", `{"arch":"`+strings.Repeat("x", httpio.MaxJSON)+`"}`), 413, "65536")
}

func TestWhatTheCallerHasIsNotSentAgain(t *testing.T) {
	d := newFixture(t, "off")
	const digest = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08" // of "test"
	d.want(d.do("PUT", "/v1/objects/a", "", "test"), 201, "")
	d.want(d.do("PUT", "/v1/artifacts/"+digest, "", "test"), 201, "")
	for _, path := range []string{"/v1/objects/a", "/v1/artifacts/" + digest} {
		for has, status := range map[string]int{
			`"` + digest + `"`: 304, `W/"` + digest + `"`: 304, `"other", W/"a, b" ,"` + digest + `"`: 304, "*": 304,
			digest: 200, `"other"`: 200, "": 200,
		} {
			for _, method := range []string{"GET", "HEAD"} {
				w := d.do(method, path, "", "", "If-None-Match: "+has)
				if w.Code != status || w.Header().Get("ETag") != `"`+digest+`"` || status == 304 && w.Body.Len() > 0 {
					t.Errorf("%s %s of a caller who has %s: %d, %v", method, path, has, w.Code, w.Header())
				}
			}
		}
	}
	d.want(d.do("GET", "/v1/objects/b", "", "", "If-None-Match: *"), 404, `no object \"b\"`)
	d.want(d.do("GET", "/v1/artifacts/b", "", "", "If-None-Match: *"), 404, `no artifact \"b\"`)
}
