package sigv4_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/rubato-faas/rubato/internal/base/sigv4"
)

const secret = "a-secret-of-a-tenant"

var now = time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)

// signed returns a request as a server sees it, signed by the SDK.
func signed(t *testing.T, method, address, body string, query bool, change func(*http.Request)) *http.Request {
	t.Helper()
	r, err := http.NewRequest(method, address, bytes.NewReader([]byte(body)))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Amz-Invocation-Type", "  Request   Response ")
	r.Header.Add("X-Twice", "b")
	r.Header.Add("X-Twice", "a")
	sum := sha256.Sum256([]byte(body))
	who, hash := aws.Credentials{AccessKeyID: "AKEY", SecretAccessKey: secret}, hex.EncodeToString(sum[:])
	if query {
		q := r.URL.Query()
		q.Set("X-Amz-Expires", "900")
		r.URL.RawQuery = q.Encode()
		to, headers, err := v4.NewSigner().PresignHTTP(t.Context(), who, r, hash, "lambda", "eu-west-1", now)
		if err != nil {
			t.Fatal(err)
		}
		if r.URL, err = url.Parse(to); err != nil {
			t.Fatal(err)
		}
		maps.Copy(r.Header, headers)
	} else if err := v4.NewSigner().SignHTTP(t.Context(), who, r, hash, "lambda", "eu-west-1", now); err != nil {
		t.Fatal(err)
	}
	seen := httptest.NewRequest(method, r.URL.String(), bytes.NewReader([]byte(body)))
	seen.Header, seen.Host = r.Header, r.URL.Host
	if change != nil {
		change(seen)
	}
	return seen
}

func check(r *http.Request, at time.Time, body string) error {
	s, err := sigv4.Parse(r, at)
	if err != nil {
		return err
	}
	return s.Check(r, secret, sha256.Sum256([]byte(body)))
}

func TestRequestsThatTheSDKSigns(t *testing.T) {
	for _, path := range []string{
		"", "/", "/2015-03-31/functions/", "/2015-03-31/functions/f/invocations?Qualifier=%24LATEST",
		"/2017-03-31/tags/arn%3Aaws%3Alambda%3Aus-east-1%3A000000000001%3Afunction%3Af",
		"/a?b=2&b=1&a=x+y&c=~%2F*&d", "/with%20space/%E4%BD%A0",
	} {
		for _, query := range []bool{false, true} {
			r := signed(t, "POST", "http://gateway.test:8080"+path, "payload", query, nil)
			if err := check(r, now, "payload"); err != nil {
				t.Errorf("%q, in the query %v: %v", path, query, err)
			}
		}
	}
}

func TestWhatIsNotSigned(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*http.Request)
		after  time.Duration
		body   string
		want   error
	}{
		{"nothing changed", nil, 4 * time.Minute, "payload", nil},
		{"other body", nil, 0, "other", sigv4.ErrWrong},
		{"other path", func(r *http.Request) { r.URL.Path = "/g" }, 0, "payload", sigv4.ErrWrong},
		{"other method", func(r *http.Request) { r.Method = "PUT" }, 0, "payload", sigv4.ErrWrong},
		{"other host", func(r *http.Request) { r.Host = "elsewhere" }, 0, "payload", sigv4.ErrWrong},
		{"other query", func(r *http.Request) { r.URL.RawQuery = "Qualifier=2" }, 0, "payload", sigv4.ErrWrong},
		{"other header", func(r *http.Request) { r.Header.Set("X-Twice", "c") }, 0, "payload", sigv4.ErrWrong},
		{"too old", nil, 6 * time.Minute, "payload", sigv4.ErrExpired},
		{"from the future", nil, -6 * time.Minute, "payload", sigv4.ErrExpired},
		{"other day", func(r *http.Request) { r.Header.Set("X-Amz-Date", "20300103T030405Z") }, 0, "payload",
			sigv4.ErrIncomplete},
		{"no time", func(r *http.Request) { r.Header.Del("X-Amz-Date") }, 0, "payload", sigv4.ErrIncomplete},
		{"nothing after the algorithm", func(r *http.Request) { r.Header.Set("Authorization", "AWS4-HMAC-SHA256 ") }, 0,
			"payload", sigv4.ErrIncomplete},
		{"a bearer token", func(r *http.Request) { r.Header.Set("Authorization", "Bearer x") }, 0, "payload",
			sigv4.ErrMissing},
	} {
		r := signed(t, "POST", "http://gateway.test/f", "payload", false, c.change)
		if err := check(r, now.Add(c.after), c.body); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
	r := signed(t, "GET", "http://gateway.test/f", "", true, nil)
	if err := check(r, now.Add(14*time.Minute), ""); err != nil {
		t.Errorf("a query that is valid for 15 minutes, after 14: %v", err)
	}
	if err := check(r, now.Add(16*time.Minute), ""); !errors.Is(err, sigv4.ErrExpired) {
		t.Errorf("a query that is valid for 15 minutes, after 16: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("AWS4-HMAC-SHA256 Credential=a/20300102/r/lambda/aws4_request, SignedHeaders=host;x-amz-date, Signature=00",
		"20300102T030405Z", "/f?X-Amz-Algorithm=AWS4-HMAC-SHA256")
	f.Fuzz(func(t *testing.T, authorization, date, target string) {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		r := &http.Request{Method: "GET", URL: u, Header: http.Header{
			"Authorization": {authorization}, "X-Amz-Date": {date}}}
		if check(r, now, "") == nil {
			t.Fatal("accepted")
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	sum := sha256.Sum256(nil)
	r := httptest.NewRequest("POST", "http://gateway.test/2015-03-31/functions/f/invocations", nil)
	who := aws.Credentials{AccessKeyID: "AKEY", SecretAccessKey: secret}
	hash := hex.EncodeToString(sum[:])
	if err := v4.NewSigner().SignHTTP(b.Context(), who, r, hash, "lambda", "eu-west-1", now); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := check(r, now, ""); err != nil {
			b.Fatal(err)
		}
	}
}
