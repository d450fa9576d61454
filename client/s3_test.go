package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func clientOf(t *testing.T, h http.HandlerFunc) *client.Client {
	t.Helper()
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	c, err := client.New([]string{server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestS3HintsAreEncoded(t *testing.T) {
	c := clientOf(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("X-Input")) })
	got, err := c.Invoke(t.Context(), client.Invocation{Function: "f", Inputs: []string{"a/b", "s3://b/in/a, 100%\n"}})
	if err != nil || string(got.Body) != "a/b,s3://b/in/a%2C%20100%25%0A" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestOlderGatewayRejectsAnS3Store(t *testing.T) {
	c := clientOf(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"code": "invalid", "message": "invalid: body: json: unknown field \"s3\""}`)
	})
	_, err := c.Deploy(t.Context(), client.Function{Name: "f", S3: "minio"}, "")
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "older release") {
		t.Errorf("got %v", err)
	}
}
