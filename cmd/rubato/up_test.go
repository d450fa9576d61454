package main

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/pagetest"
)

// interrupter cancels a command when it prints a text.
type interrupter struct {
	at     string
	cancel context.CancelFunc
}

func (i interrupter) Write(b []byte) (int, error) {
	if strings.Contains(string(b), i.at) {
		i.cancel()
	}
	return len(b), nil
}

// An interrupt is no error, neither while the hub starts nor while a site does.
func TestUpInterruptedWhileStarting(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, at := range []string{"starting the cluster", "starting the sites"} {
		ctx, cancel := context.WithCancel(t.Context())
		root, out := newRoot(func(string) string { return "" }), interrupter{at, cancel}
		flags := strings.Fields("--listen 127.0.0.1:0 --zones 1 --nodes 1 --schedulers 1 --sites 1")
		root.SetArgs(append([]string{"up", "--data", dir}, flags...))
		root.SetOut(out)
		root.SetErr(out)
		if err := root.ExecuteContext(ctx); err != nil {
			t.Errorf("interrupted at %q: %v", at, err)
		}
		cancel()
	}
}

// The gateways of "rubato up" listen on loopback and ask for no token. Monitoring stays open for all names.
func TestUpRefusesWebPages(t *testing.T) {
	t.Parallel()
	answers := func(method, path string, want func(r *http.Request) int) {
		t.Helper()
		for _, r := range pagetest.Requests(t, method, gateway+path, "{}") {
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != want(r) {
				t.Errorf("%s http://%s%s of a page at %s: %s", method, r.Host, path, r.Referer(), resp.Status)
			}
		}
	}
	always := func(status int) func(*http.Request) int { return func(*http.Request) int { return status } }
	answers("POST", "/2015-03-31/functions", always(http.StatusForbidden))
	answers("GET", "/v1/functions", func(r *http.Request) int {
		if r.Host != r.URL.Host { // it could read the answer
			return http.StatusForbidden
		}
		return http.StatusOK
	})
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		answers("GET", path, always(http.StatusOK))
	}
}
