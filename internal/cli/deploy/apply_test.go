package deploy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rubato-faas/rubato/client"
)

// A gateway of 0.5.0 has no routes for sources, and apply must still work there.
func TestStateWithoutSources(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/v1/sources" || r.URL.Path == "/v1/brokers" {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprint(w, `{"code": "not_found", "message": "no such route"}`)
			return
		}
		fmt.Fprint(w, "[]")
	}))
	defer server.Close()
	c, err := client.New([]string{server.URL})
	if err != nil {
		t.Fatal(err)
	}
	s, err := readState(t.Context(), c)
	if err == nil {
		err = readBrokers(t.Context(), c, s, []string{"new"})
	}
	if err != nil || s.Sources != nil {
		t.Errorf("got %+v, %v; want unknown sources", s, err)
	}
}
