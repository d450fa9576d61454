package gatewaytest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Do sends a request; headers are "Name: value".
func Do(h http.Handler, method, path, token, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for _, header := range headers {
		k, v, _ := strings.Cut(header, ": ")
		r.Header.Set(k, v)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// Want checks the status and a part of the body, and the form of an error.
func Want(t testing.TB, w *httptest.ResponseRecorder, status int, part string) {
	t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), part) {
		t.Fatalf("got %d %q, want %d and %q", w.Code, w.Body.String(), status, part)
	}
	if status >= 400 {
		var e struct {
			Code      string `json:"code"`
			RequestID string `json:"request_id"`
		}
		if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || e.Code == "" || e.RequestID == "" {
			t.Fatalf("error body %q: want code and request_id (%v)", w.Body.String(), err)
		}
	}
	if (status == 429 || status == 503) && w.Header().Get("Retry-After") == "" {
		t.Fatal("no Retry-After")
	}
}
