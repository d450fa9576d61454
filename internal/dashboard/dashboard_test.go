package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/pagetest"
)

const diagnosis = `{"findings": [{"severity": "note", "where": ["node edge/n2"], "problem": "runs calls slower",
	"fix": "Check its machine."}], "examined": [{"kind": "node", "count": 2, "fine": 2}]}`

// serve starts a dashboard in front of a cluster that answers /v1/... as h does.
func serve(t *testing.T, h http.Handler) *Dashboard {
	t.Helper()
	cluster := httptest.NewServer(h)
	t.Cleanup(cluster.Close)
	c, err := client.New([]string{cluster.URL}, client.WithToken("secret"))
	if err != nil {
		t.Fatal(err)
	}
	d, err := Listen(t.Context(), "127.0.0.1:0", Deps{
		Cluster: c, Servers: []string{cluster.URL}, Log: slog.New(slog.DiscardHandler),
		Diagnose: func(context.Context) any { return json.RawMessage(diagnosis) },
	})
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context())) // the test's pages are closed first
	go func() { served <- d.Serve(ctx) }()
	t.Cleanup(func() {
		stop()
		<-served //nolint:errcheck // requests that were cut off are no fault
	})
	return d
}

func TestRequestsArePassedOn(t *testing.T) {
	t.Parallel()
	d := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Set-Cookie", "a=b")
		w.Header().Set("X-Node", "edge-n1")
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"code":"not_found","message":"no such call"}`)
			return
		}
		_, _ = io.WriteString(w, strings.Join([]string{r.Method, r.RequestURI, string(body), r.Header.Get("Authorization"),
			r.Header.Get("X-Deadline-Ms"), r.Header.Get(keyHeader), r.Header.Get("Cookie")}, "|"))
	}))
	base, key, _ := strings.Cut(d.URL(), "/#key=")
	for _, c := range []struct {
		method, path, key string
		status            int
		want              string
	}{
		{"GET", "/api/functions/acme%2Ff?since=1", key, 200, "GET|/v1/functions/acme%2Ff?since=1|in|Bearer secret|70||"},
		{"POST", "/api/flush", key, 200, "POST|/v1/flush|in|Bearer secret|70||"},
		{"DELETE", "/api/invocations/a", key, 404, "no such call"},
		{"GET", "/api", key, 200, `["http://127.0.0.1:`},
		{"GET", "/api", "", 401, "the access key is missing or invalid"},
		{"GET", "/api/nodes", "", 401, "the access key is missing or invalid"},
		{"GET", "/api/nodes", key + "A", 401, "the access key is missing or invalid"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, base+c.path, strings.NewReader("in"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = http.Header{keyHeader: {c.key}, "X-Deadline-Ms": {"70"}, "Cookie": {"a=b"}}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != c.status || !strings.Contains(string(body), c.want) || err != nil {
			t.Errorf("%s %s: %s %s, %v, want %d %s", c.method, c.path, resp.Status, body, err, c.status, c.want)
		}
		if resp.Header.Get("Set-Cookie") != "" || c.status == 200 && c.path != "/api" && resp.Header.Get("X-Node") == "" {
			t.Errorf("%s %s: headers %v", c.method, c.path, resp.Header)
		}
	}
}

// Even with the key, which no page can read.
func TestRequestsOfForeignPagesAreRefused(t *testing.T) {
	t.Parallel()
	d := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the cluster was asked: %s %s", r.Method, r.URL)
	}))
	base, key, _ := strings.Cut(d.URL(), "/#key=")
	for _, method := range []string{"GET", "POST"} {
		for _, r := range pagetest.Requests(t, method, base+"/api/flush", "") {
			r.Header.Set(keyHeader, key)
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != http.StatusForbidden {
				t.Errorf("%s of a page at %s: %s", method, r.Referer(), resp.Status)
			}
		}
	}
}

func TestOnlyThisMachineReachesIt(t *testing.T) {
	t.Parallel()
	for _, addr := range []string{"0.0.0.0:0", ":0", "[::]:0", "192.0.2.1:0", "example.org:0", "127.0.0.1"} {
		if _, err := Listen(t.Context(), addr, Deps{}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", addr, err)
		}
	}
}
