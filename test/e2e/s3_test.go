package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache/s3test"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// The first steps of three pipelines run on three nodes. Then all are warm and idle, so only the hint of a bucket event
// can lead each second step to the output of its first.
func TestBucketEventsRunWhereTheirObjectIsCached(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	keys, store := []string{"a", "b c", "d=e"}, s3test.New()
	var requests atomic.Int64
	allRun := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == int64(len(keys)) {
			close(allRun)
		}
		select {
		case <-allRun:
			store.ServeHTTP(w, r)
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	gateway, _ := up(t, "--nodes", "3", "--slots", "1", "--link-mbps", "20", "--s3", "store="+server.URL)
	c := connect(t, "default", gateway)
	needOutbound(t, c)
	rubato(t, gateway, "deploy", "step", progtest.Function(t, "test/e2e/testdata/s3step"), "--s3", "store")

	var calls, nodes []string
	for _, key := range keys {
		store.Put("data", key, bytes.Repeat([]byte(key), size)[:size])
		calls = append(calls, notify(t, c, key, size))
	}
	for _, id := range calls {
		nodes = append(nodes, timingOf(t, c, id).Node)
	}
	for i, key := range slices.Backward(keys) {
		id := notify(t, c, key+".next", size)
		got := timingOf(t, c, id)
		if want := (api.S3Use{Hits: 1, SavedBytes: size}); got.Node != nodes[i] || got.S3 != want {
			t.Errorf("%s was written on %s:\n%s", key, nodes[i], rubato(t, gateway, "explain", id))
		}
		if !bytes.Equal(store.Get("data", key+".next.next"), store.Get("data", key)) {
			t.Errorf("the output of %s differs from its input", key)
		}
	}
	if sent := store.Sent.Load(); sent/size != int64(len(keys)) {
		t.Errorf("the store sent %d bytes for %d inputs of %d", sent, len(keys), size)
	}
}

// needOutbound ends the test unless sandboxes have a private network, which the proxy needs.
func needOutbound(t *testing.T, c *client.Client) {
	t.Helper()
	var nodes []zoneview.Node
	nodesUp(t, c, 1)
	if err := c.Look(t.Context(), "nodes", &nodes); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(nodes[0].Labels.Runs, api.NetworkOutbound) {
		needtest.Lacks(t, "sandboxes cannot have the network outbound")
	}
}

// notify sends MinIO's event of a new object to the function step, and returns the ID of its call.
func notify(t *testing.T, c *client.Client, key string, size int) string {
	t.Helper()
	event := fmt.Appendf(nil, `{"Records": [{"eventSource": "minio:s3", "eventName": "s3:ObjectCreated:Put",
		"s3": {"bucket": {"name": "data"}, "object": {"key": %q, "size": %d, "sequencer": "1"}}}]}`,
		url.QueryEscape(key), size)
	resp, err := c.Do(t.Context(), http.MethodPost, "/v1/functions/step/s3-events", nil, event)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	var queued struct{ Records []struct{ ID string } }
	if err := json.NewDecoder(resp.Body).Decode(&queued); err != nil || len(queued.Records) != 1 {
		t.Fatalf("%s: %+v, %v", resp.Status, queued, err)
	}
	return queued.Records[0].ID
}

// timingOf waits for an asynchronous call, which must succeed.
func timingOf(t *testing.T, c *client.Client, id string) *wire.Timing {
	t.Helper()
	var state client.State
	polltest.NoError(t, "completed", func() (err error) {
		if state, err = c.Result(t.Context(), id); err == nil && (state.Timing == nil || state.Message != "") {
			err = fmt.Errorf("%+v", state)
		}
		return err
	})
	return state.Timing
}
