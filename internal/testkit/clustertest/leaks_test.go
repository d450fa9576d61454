package clustertest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"runtime/pprof"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

type failureCounter struct {
	testing.TB
	failures int
}

func (c *failureCounter) Errorf(string, ...any) { c.failures++ }

func TestALeakedGoroutineIsFound(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if profile := pprof.Lookup(path.Base(r.URL.Path)); profile != nil {
			_ = profile.WriteTo(w, 0)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "[]")
	}))
	defer gateway.Close()
	c, err := client.New([]string{gateway.URL})
	if err != nil {
		t.Fatal(err)
	}
	WantNoLeaks(t, c)
	go func() { <-make(chan struct{}) }()
	counter := &failureCounter{TB: t}
	t.Setenv("PATH", "") // the stacks are of no interest
	polltest.Until(t, "the leak is found", func() bool {
		WantNoLeaks(counter, c)
		return counter.failures > 0
	})
}
