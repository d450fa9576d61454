package lambda

import (
	"bufio"
	"bytes"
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

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"

	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// forge begins a call with a wrong signature of acme's access key, and sends nothing of its body. It returns when the
// gateway waits for the body.
func forge(t *testing.T, srv *httptest.Server, length int) (net.Conn, *bufio.Reader) {
	t.Helper()
	c, at := dial(t, srv), time.Now().UTC().Format("20060102T150405Z")
	if _, err := fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nX-Amz-Date: %s\r\nContent-Length: %d\r\n"+
		"Authorization: AWS4-HMAC-SHA256 Credential=acme-key/%s/r/lambda/aws4_request, "+
		"SignedHeaders=host;x-amz-date, Signature=%064d\r\nExpect: 100-continue\r\n\r\n",
		lambdaF, at, length, at[:8], 0); err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(c)
	for _, want := range []string{"HTTP/1.1 100 Continue\r\n", "\r\n"} {
		if line, err := in.ReadString('\n'); line != want {
			t.Fatalf("%q, %v; want %q", line, err, want)
		}
	}
	return c, in
}

// Whoever knows an access key, but not its secret, cannot use up what its owner may have.
func TestWrongSignaturesDoNotBlockTheOwner(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	d.cfg.MaxTenantInFlight, d.cfg.MaxBodyBytes = 1, 12<<20
	g := d.gateway()
	u := newUnverified(d.cfg.MaxBodyBytes)
	d.h = handler(manage.Register(g, d.manage), u)
	srv := httptest.NewServer(d.h)
	defer srv.Close()
	owner := d.sdk("acme-key", acmeToken)
	call := func(size int) {
		t.Helper()
		if _, err := owner.Invoke(t.Context(), &sdk.InvokeInput{
			FunctionName: aws.String("f"), Payload: make([]byte, size)}); err != nil {
			t.Errorf("the owner's call with %d bytes: %v", size, err)
		}
		d.want(d.do("POST", invokeF, acmeToken, "payload"), http.StatusOK, "")
	}
	oldest, first := forge(t, srv, 1<<20)
	conns := []net.Conn{oldest}
	for range 40 { // more than there is room for
		c, _ := forge(t, srv, 1<<20)
		conns = append(conns, c)
	}
	resp, err := http.ReadResponse(first, nil)
	if err != nil {
		t.Fatal(err)
	}
	said, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusTooManyRequests || !strings.Contains(string(said), "this is the oldest") ||
		resp.Header.Get("Retry-After") == "" {
		t.Errorf("the oldest request got %d %s, %v", resp.StatusCode, said, err)
	}
	call(10)
	call(5 << 20)
	// The newest are still waited for.
	last := conns[len(conns)-1]
	if _, err := last.Write(make([]byte, 1<<20)); err != nil {
		t.Fatal(err)
	}
	if status, said := answerOn(t, last); status != http.StatusForbidden || !strings.Contains(said, "wrong signature") {
		t.Errorf("a wrong signature got %d %s", status, said)
	}
	for _, c := range conns {
		_ = c.Close()
	}
	srv.Close() // waits for the handlers
	if len(u.keys) != 0 || u.bytes != 0 {
		t.Errorf("still counted: %d bytes, keys %v", u.bytes, u.keys)
	}
}

// If a request names the SHA-256 of its body, a wrong signature is refused before the body comes.
func TestSignaturesOverANamedBody(t *testing.T) {
	d := newFixture(t, "on")
	named := func(body string) string {
		sum := sha256.Sum256([]byte(body))
		return hex.EncodeToString(sum[:])
	}
	for _, x := range []struct {
		name, secret, named string
		status              int
		part                string
		read                bool
	}{
		{"right", acmeToken, named("payload"), 200, "result", true},
		{"wrong secret", otherToken, named("payload"), 403, "wrong signature", false},
		{"another body", acmeToken, named("other"), 403, "X-Amz-Content-Sha256", true},
		{"any body", acmeToken, "UNSIGNED-PAYLOAD", 400, "X-Amz-Content-Sha256", false},
	} {
		for _, length := range []int64{int64(len("payload")), -1} {
			read, body, w := false, bytes.NewReader([]byte("payload")), httptest.NewRecorder()
			r := httptest.NewRequest("POST", "http://gateway.test"+lambdaF, readerFunc(func(b []byte) (int, error) {
				read = read || w.Body.Len() == 0 // after its answer, the gateway reads on
				return body.Read(b)
			}))
			r.ContentLength = length
			r.Header.Set("X-Amz-Content-Sha256", x.named)
			if err := v4.NewSigner().SignHTTP(t.Context(), aws.Credentials{AccessKeyID: "acme-key", SecretAccessKey: x.secret},
				r, x.named, "lambda", "eu-west-1", time.Now()); err != nil {
				t.Fatal(err)
			}
			if d.h.ServeHTTP(w, r); w.Code != x.status || !strings.Contains(w.Body.String(), x.part) || read != x.read {
				t.Errorf("%s, length %d: %d %s, body read: %v", x.name, length, w.Code, w.Body, read)
			}
		}
	}
	if len(d.z.seen) != 2 {
		t.Errorf("%d calls ran, want 2", len(d.z.seen))
	}
}
