package lambda

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// sdk returns a client of AWS that talks to the gateway.
func (d *fixture) sdk(key, secret string) *sdk.Client {
	srv := httptest.NewServer(d.h)
	d.t.Cleanup(srv.Close)
	return sdk.New(sdk.Options{
		Region: "eu-west-1", BaseEndpoint: aws.String(srv.URL), RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(key, secret, ""),
	})
}

// fails checks the type of an error, as callers do.
func fails[E error](t *testing.T, what string, err error, part string) {
	t.Helper()
	var want E
	if !errors.As(err, &want) || !strings.Contains(err.Error(), part) {
		t.Errorf("%s: %v, want a %T with %q", what, err, want, part)
	}
}

func TestLambdaInvoke(t *testing.T) {
	d := newFixture(t, "on")
	c, f := d.sdk("acme-key", acmeToken), aws.String("f")
	out, err := c.Invoke(t.Context(), &sdk.InvokeInput{
		FunctionName: f, Payload: []byte(`{"a":1}`), ClientContext: aws.String("eyJjdXN0b20iOnsiayI6InYifX0="),
		LogType: types.LogTypeTail,
	})
	if err != nil {
		t.Fatal(err)
	}
	if string(out.Payload) != "result" || out.StatusCode != 200 || *out.ExecutedVersion != "$LATEST" ||
		out.FunctionError != nil || *out.LogResult == "" {
		t.Errorf("answer %+v", out)
	}
	inv := d.z.seen[0]
	if inv.Tenant != "acme" || inv.Context != `{"custom":{"k":"v"}}` || string(inv.Payload) != `{"a":1}` {
		t.Errorf("invocation %+v", inv)
	}
	for kind, status := range map[types.InvocationType]int32{"Event": 202, "DryRun": 204} {
		out, err := c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: f, InvocationType: kind, Payload: []byte("{}")})
		if err != nil || out.StatusCode != status {
			t.Errorf("%s: %+v, %v", kind, out, err)
		}
	}
	if len(d.z.seen) != 1 || len(d.z.accepted) != 1 {
		t.Errorf("%d calls ran and %d were queued, want one each", len(d.z.seen), len(d.z.accepted))
	}
	if _, err := c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: f, Payload: make([]byte, 5<<20)}); err != nil {
		t.Error(err)
	}
	_, err = c.Invoke(t.Context(), &sdk.InvokeInput{
		FunctionName: f, InvocationType: "Event", Payload: make([]byte, 1<<20+1)})
	fails[*types.RequestTooLargeException](t, "event", err, "1048576")
	_, err = c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: f, Payload: make([]byte, api.MaxPayloadBytes+1)})
	fails[*types.RequestTooLargeException](t, "call", err, "6291456")
	_, err = c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: aws.String("unknown")})
	fails[*types.ResourceNotFoundException](t, "function", err, "unknown")
	_, err = c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: f, ClientContext: aws.String("?")})
	fails[*types.InvalidParameterValueException](t, "context", err, "Base64")
}

func TestLambdaCallsThatFail(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	invoke := func(a wire.Response) (*sdk.InvokeOutput, error) {
		d.z.answer = func(context.Context, *api.Invocation) *wire.Response { return &a }
		return c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: aws.String("f")})
	}
	// An error with status 5xx or 429 makes clients repeat the call, so a call that may have run has none.
	for _, a := range []struct {
		wire.Response
		kind string
	}{
		{wire.Response{Code: api.CodeFunction, Result: []byte(`{"errorMessage":"no","errorType":"Own"}`)}, "Own"},
		{wire.Response{Code: api.CodeFunction, Message: "exit status 1"}, "Runtime.ExitError"},
		{wire.Response{Code: api.CodeDeadline, Message: "timed out"}, "Sandbox.Timedout"},
		{wire.Response{Code: api.CodeUnavailable, Message: "node n1 failed"}, "Rubato.unavailable"},
	} {
		out, err := invoke(a.Response)
		if err != nil {
			t.Errorf("%+v: %v", a, err)
			continue
		}
		var doc struct{ ErrorMessage, ErrorType string }
		if err := json.Unmarshal(out.Payload, &doc); err != nil || out.StatusCode != 200 || out.FunctionError == nil ||
			doc.ErrorType != a.kind || doc.ErrorMessage == "" {
			t.Errorf("%+v: %+v with %s, %v", a, out, out.Payload, err)
		}
	}
	_, err := invoke(wire.Response{Code: api.CodeOverloaded, Message: "queue is full", Rejected: true, RetryMs: 1500})
	fails[*types.TooManyRequestsException](t, "overloaded", err, "queue is full")
	var busy *types.TooManyRequestsException
	if errors.As(err, &busy) && (aws.ToString(busy.RetryAfterSeconds) != "2" || busy.Reason == "") {
		t.Errorf("%+v", busy)
	}
	_, err = invoke(wire.Response{Code: api.CodeUnavailable, Message: "no leader", Rejected: true})
	fails[*types.ServiceException](t, "unavailable", err, "no leader")
}

func TestLambdaSignatures(t *testing.T) {
	d := newFixture(t, "on")
	for _, c := range []struct{ key, secret, want string }{
		{"nobody", acmeToken, "UnrecognizedClientException"}, {"acme-key", otherToken, "InvalidSignatureException"},
	} {
		for _, payload := range []string{"", "payload"} {
			_, err := d.sdk(c.key, c.secret).Invoke(t.Context(),
				&sdk.InvokeInput{FunctionName: aws.String("f"), Payload: []byte(payload)})
			if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "403") {
				t.Errorf("%s: %v", c.want, err)
			}
		}
	}
	if len(d.z.seen) != 0 {
		t.Fatal("a call ran")
	}
	w, at := httptest.NewRecorder(), time.Now().UTC().Format("20060102T150405Z")
	r := httptest.NewRequest("POST", lambdaF, readerFunc(func([]byte) (int, error) {
		if w.Body.Len() == 0 {
			t.Error("the body was read before the answer")
		}
		return 0, io.EOF
	}))
	r.Header.Set("X-Amz-Date", at)
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=nobody/"+at[:8]+"/r/lambda/aws4_request, "+
		"SignedHeaders=host;x-amz-date, Signature="+strings.Repeat("0", 64))
	if d.h.ServeHTTP(w, r); w.Code != 403 || w.Header().Get("X-Amzn-ErrorType") != "UnrecognizedClientException" {
		t.Errorf("unknown key: %d %s", w.Code, w.Body)
	}
	if w := d.do("POST", lambdaF, "", ""); w.Header().Get("X-Amzn-ErrorType") != "MissingAuthenticationTokenException" {
		t.Errorf("no signature: %d %s", w.Code, w.Body)
	}
	if w := d.do("POST", lambdaF, acmeToken, ""); w.Code != 200 {
		t.Errorf("a bearer token: %d %s", w.Code, w.Body)
	}
	open := newFixture(t, "off")
	_, err := open.sdk("any", "thing").Invoke(t.Context(), &sdk.InvokeInput{FunctionName: aws.String("f")})
	if err != nil {
		t.Errorf("with authentication off: %v", err)
	}
}

const lambdaF = "/2015-03-31/functions/f/invocations"

func TestCallOnlyKeyCanOnlyInvoke(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	d.cfg.Tokens[0].CallOnly = true
	d.h = Handler(manage.Register(d.gateway(), d.manage))
	c, name := d.sdk("acme-key", acmeToken), aws.String("f")
	if _, err := c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: name}); err != nil {
		t.Error(err)
	}
	_, err := c.UpdateFunctionCode(t.Context(), &sdk.UpdateFunctionCodeInput{FunctionName: name, ZipFile: []byte("x")})
	fails[error](t, "update", err, "can only call")
	_, err = c.GetFunction(t.Context(), &sdk.GetFunctionInput{FunctionName: name})
	fails[error](t, "read", err, "AccessDeniedException")
}

func TestLambdaNames(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	if _, err := d.z.Publish(t.Context(), "acme", "f", 1, ""); err != nil {
		t.Fatal(err)
	}
	for name, qualifier := range map[string]string{
		"f": "", "f:1": "1", "f:$LATEST": "", "123456789012:function:f": "",
		"arn:aws:lambda:eu-west-1:123456789012:function:f": "", "arn:aws:lambda:eu-west-1:123456789012:function:f:1": "1",
	} {
		_, err := c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: aws.String(name)})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if inv := d.z.seen[len(d.z.seen)-1]; inv.Function != "f" || inv.Qualifier != qualifier {
			t.Errorf("%s: called %s, qualifier %q", name, inv.Function, inv.Qualifier)
		}
	}
	_, err := c.Invoke(t.Context(), &sdk.InvokeInput{FunctionName: aws.String("f:1"), Qualifier: aws.String("2")})
	fails[*types.InvalidParameterValueException](t, "two qualifiers", err, "f:1")
	for _, path := range []string{"/2015-03-31/functions//f", "/2015-03-31/nothing", "/2015-03-31/functions/../x"} {
		w := d.do("GET", path, acmeToken, "")
		if w.Code != 404 || w.Header().Get("X-Amzn-ErrorType") != "UnknownOperationException" {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

// packed returns a zip with these files.
func packed(t testing.TB, files map[string]string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, text := range files {
		w, err := z.Create(name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// BenchmarkLambdaInvoke is BenchmarkInvoke through the API of AWS, with a signature.
func BenchmarkLambdaInvoke(b *testing.B) {
	d := newFixture(b, "on")
	body := strings.Repeat("x", 1024)
	sum := sha256.Sum256([]byte(body))
	for b.Loop() {
		r := httptest.NewRequest("POST", "http://gateway.test"+lambdaF, strings.NewReader(body))
		b.StopTimer()
		if err := v4.NewSigner().SignHTTP(b.Context(), aws.Credentials{AccessKeyID: "acme-key", SecretAccessKey: acmeToken},
			r, hex.EncodeToString(sum[:]), "lambda", "eu-west-1", time.Now()); err != nil {
			b.Fatal(err)
		}
		w := httptest.NewRecorder()
		b.StartTimer()
		if d.h.ServeHTTP(w, r); w.Code != 200 {
			b.Fatal(w.Code, w.Body)
		}
	}
}
