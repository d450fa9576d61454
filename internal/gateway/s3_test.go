package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

func hintOf(store, key string, bytes int64) []api.Object {
	return []api.Object{{Key: api.S3Key("acme", store, "b", key), Bytes: bytes}}
}

func TestEveryWayOfCallingHasHints(t *testing.T) {
	t.Parallel()
	const body, lambda = `{"bucket": "b", "key": "a,b"}`, "/2015-03-31/functions/f/invocations"
	for _, settings := range []api.Extras{{S3: "minio"}, {S3: "minio", Web: &api.Web{}}, {}} {
		d, _ := sketching(t, settings)
		d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
			return &wire.Response{ID: inv.ID, Code: api.CodeFunction}
		}
		want := hintOf("minio", "a,b", 0)
		if settings.S3 == "" {
			want = nil
		}
		for _, c := range []struct{ path, body, header string }{
			{invokeF, body, "A: b"},
			{invokeF, body, "Prefer: respond-async"},
			{invokeF, body, "Ce-Id: 1"},
			{invokeF, "", "X-Input: s3://b/a%2Cb"},
			{lambda, body, "X-Input: s3://b/a%2Cb"},
			{lambda, body, "X-Amz-Invocation-Type: Event"},
			{"/function/f/x", body, "A: b"},
			{"/function/f/x", body, "Idempotency-Key: k"},
			{"/function/f?bucket=b&key=a,b", "", "A: b"},
			{"/async-function/f", body, "A: b"},
		} {
			inv := d.invocation("POST", c.path, acmeToken, c.body, c.header)
			if !slices.Equal(inv.Hints, want) || len(inv.Inputs) > 0 {
				t.Errorf("%+v with store %q: hints %v, inputs %v", c, settings.S3, inv.Hints, inv.Inputs)
			}
		}
		if inv := d.invocation("POST", "/function/f.acme?u=s3://b/k", "", body, "X-Input: s3://b/l"); inv.Hints != nil {
			t.Errorf("a public caller gave the hints %v", inv.Hints)
		}
		d.want(d.do("POST", invokeF, acmeToken, "", "X-Input: s3://b"), 400, "want s3://BUCKET/KEY")
	}
}

func TestHintsAreForTheVersionThatRuns(t *testing.T) {
	t.Parallel()
	d, _ := sketching(t, api.Extras{})
	stores := map[uint64]string{2: "old", 3: "new"}
	published := api.Published{Aliases: []api.Alias{{Name: "live", Version: 2, Other: 3, OtherPermille: 500}}}
	for version := uint64(2); version <= 3; version++ {
		published.Versions = append(published.Versions,
			api.Function{Tenant: "acme", Name: "f", Version: version, S3: stores[version]})
	}
	d.z.Versions["acme/f"] = published
	for i := range 20 {
		inv := d.invocation("POST", "/function/f:live", acmeToken, "s3://b/k", fmt.Sprint("Idempotency-Key: ", i))
		version, _ := published.Choose("live", inv.Draw())
		if !slices.Equal(inv.Hints, hintOf(stores[version], "k", 0)) {
			t.Errorf("a call of version %d has the hints %v", version, inv.Hints)
		}
	}
}

const eventsOfF = "/v1/functions/f/s3-events"

// bucketEvents returns a notification with a record for each key. Their sequencers are their positions.
func bucketEvents(keys ...string) string {
	for i, key := range keys {
		keys[i] = fmt.Sprintf(`{"eventName": "s3:ObjectCreated:Put",
			"s3": {"bucket": {"name": "b"}, "object": {"key": %q, "size": 7, "sequencer": "%d"}}}`, key, i)
	}
	return `{"Records": [` + strings.Join(keys, ",") + `]}`
}

// notify sends a notification, and checks the states of its records.
func (d *fixture) notify(path, token, body, want string) []eventOutcome {
	d.t.Helper()
	w := d.do("POST", path, token, body, "Idempotency-Key: ignored")
	d.want(w, 200, "")
	var out eventOutcomes
	err := json.Unmarshal(w.Body.Bytes(), &out)
	var states []string
	for _, o := range out.Records {
		states = append(states, o.State)
	}
	if err != nil || strings.Join(states, " ") != want {
		d.t.Fatalf("response %s, want the states %q (%v)", w.Body, want, err)
	}
	return out.Records
}

func TestEachBucketEventIsOneCall(t *testing.T) {
	t.Parallel()
	d, _ := sketching(t, api.Extras{S3: "minio"})
	d.cfg.Tokens = append(d.cfg.Tokens, Token{Token: chatToken, Tenant: "acme", CallOnly: true})
	d.rewire(t)
	body := bucketEvents("in%2Fa+b", "in%2Fa+b", "out%2Fa")
	first := d.notify(eventsOfF+"?prefix=in/", chatToken, body, "queued queued filtered")
	inv := d.z.Accepted[first[0].ID]
	if !inv.Async || inv.IdemKey != "" || !slices.Equal(inv.Hints, hintOf("minio", "in/a b", 7)) ||
		!strings.Contains(string(inv.Payload), `"eventSource":"aws:s3"`) {
		t.Errorf("the call is %+v", inv)
	}

	d.rewire(t) // another gateway; one call has completed
	delete(d.z.Accepted, inv.ID)
	d.z.Records["acme/"+inv.ID] = &wire.Response{}
	again := d.notify(eventsOfF+"?prefix=in/", chatToken, body, "duplicate duplicate filtered")
	if again[0].ID != inv.ID || len(d.z.Accepted) != 1 {
		t.Errorf("the repetition got %v, and %d calls are queued", again, len(d.z.Accepted))
	}

	d.z.AsyncErr = api.ErrOverloaded
	w := d.do("POST", eventsOfF, chatToken, body)
	if d.want(w, 429, "record 3 of 3"); strings.Contains(w.Body.String(), "not_started") {
		t.Errorf("a partial failure says %s", w.Body)
	}
	d.z.AsyncErr = nil
	d.notify(eventsOfF, chatToken, body, "duplicate duplicate queued")

	d.z.Versions["acme/f"] = api.Published{Aliases: []api.Alias{{Name: "live"}}}
	live := d.notify("/v1/functions/f:live/s3-events", chatToken, bucketEvents("in%2Fa+b"), "queued")
	if q := d.z.Accepted[live[0].ID].Qualifier; q != "live" {
		t.Errorf("qualifier %q", q)
	}
	d.z.Put(api.Function{Tenant: "other", Name: "f"})
	if others := d.notify(eventsOfF, otherToken, bucketEvents("in%2Fa+b"), "queued"); others[0].ID == inv.ID {
		t.Error("two tenants share a call ID")
	}
	byHand := strings.ReplaceAll(bucketEvents("k"), "sequencer", "other")
	d.notify(eventsOfF, chatToken, byHand, "queued")
	d.notify(eventsOfF, chatToken, byHand, "queued")
}

func TestBadBucketEventsQueueNothing(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	d.want(d.do("POST", eventsOfF, "", bucketEvents("k")), 401, "Bearer")
	d.want(d.do("POST", "/v1/functions/f:none/s3-events", acmeToken, bucketEvents("k")), 404, "alias")
	d.want(d.do("POST", eventsOfF+"?prefx=a", acmeToken, bucketEvents("k")), 400, "want prefix, suffix or event")
	d.want(d.do("POST", eventsOfF, acmeToken, bucketEvents("k", "")), 400, "record 2")
	d.want(d.do("POST", eventsOfF, acmeToken, `{"event_type": "create"}`), 400, "want S3 event records")
	d.want(d.do("POST", eventsOfF, acmeToken, strings.Repeat(" ", maxNotificationBytes+1)), 413, "fewer records")
	d.notify(eventsOfF, acmeToken, `{"Event": "s3:TestEvent"}`, "")
	if len(d.z.Accepted) > 0 {
		t.Errorf("queued %v", d.z.Accepted)
	}
}

func TestS3ReadsAreInHeadersAndMetrics(t *testing.T) {
	t.Parallel()
	d, _ := sketching(t, api.Extras{S3: "minio"})
	const hits = `rubato_function_s3_reads_total{function="f",result="hit",tenant="acme",zone="test"} `
	d.want(d.do("GET", "/v1/metrics", opToken, ""), 200, hits+"0\n")
	d.z.Respond = func(context.Context, *api.Invocation) *wire.Response {
		return &wire.Response{Timing: wire.Timing{S3: api.S3Use{Hits: 2, Misses: 1, SavedBytes: 30, DownloadedBytes: 4}}}
	}
	got := d.do("POST", invokeF, acmeToken, "").Header().Get("X-S3-Cache")
	if want := "hits=2, misses=1, saved-bytes=30, downloaded-bytes=4"; got != want {
		t.Errorf("header %q, want %q", got, want)
	}
	w := d.do("GET", "/v1/metrics", opToken, "")
	d.want(w, 200, hits+"2\n")
	d.want(w, 200, `rubato_function_s3_read_bytes_total{function="f",source="cache",tenant="acme",zone="test"} 30`)
	if strings.Contains(w.Body.String(), `result="hit",tenant="default"`) {
		t.Error("a function without a store has S3 metrics")
	}
}

func TestS3NeedsAProxy(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "off")
	code := d.put("code")
	for settings, want := range map[string]string{
		`"runtime": "wasm"`:                             "WASM modules have no network",
		`"runtime": "process", "network": "host"`:       "with network host",
		`"runtime": "process", "network": "none"`:       "with network none",
		`"runtime": "process", "isolation": "landlock"`: "with isolation landlock",
		`"runtime": "process", "isolation": "process"`:  "with isolation process",
	} {
		d.want(d.do("PUT", "/v1/functions/g", "", `{"s3": "minio", "artifact": "`+code+`", `+settings+`}`), 400, want)
	}
}

func TestDeployWarnsOfAStoreWithoutAProxy(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "off")
	d.admin = admintest.New("test", func(to, kind, arg string) (string, error) {
		if kind != "nodes" || arg == "largest" {
			return d.z.Query(to, kind, arg)
		}
		const nodes = `[{"s3_stores": [{"name": "plain", "tenants": ["*"]}]}, {"labels": {"runs": ["outbound"]},
			"s3_stores": [{"name": "minio", "tenants": ["default"]}, {"name": "private", "tenants": ["other"]}]}]`
		if arg == "" {
			return nodes, nil
		}
		return `{"nodes": ` + nodes + `}`, nil
	})
	d.rewire(t)
	code := d.put("code")
	for store, want := range map[string]string{
		"minio": `}`, "private": `or use one of: minio, plain"`, "plain": "cannot give sandboxes a private network",
	} {
		w := d.do("PUT", "/v1/functions/g", "", `{"s3": "`+store+`", "runtime": "process", "artifact": "`+code+`"}`)
		if d.want(w, 200, want); strings.Contains(w.Body.String(), "warnings") == (store == "minio") {
			t.Errorf("store %s: %s", store, w.Body)
		}
	}
}

func TestUpdatesKeepTheS3Store(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "off")
	for _, c := range []struct{ path, body, want string }{
		{"/v1/functions/g", `{"s3": "minio", "runtime": "process", "artifact": "` + d.put("code") + `"}`, "minio"},
		{"/v1/functions/g?keep=true", `{"memory_mb": 64}`, "minio"},
		{"/2015-03-31/functions/g/configuration", `{"Timeout": 9}`, "minio"},
		{"/v1/functions/g?keep=true", `{"s3": ""}`, ""},
	} {
		if d.want(d.do("PUT", c.path, "", c.body), 200, ""); d.z.Deployed["default/g"].S3 != c.want {
			t.Errorf("after %s, the store is %q", c.body, d.z.Deployed["default/g"].S3)
		}
	}
}
