package manage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// sourceStore is a SourceStore and a Vault with a real catalog. It cannot set secrets.
type sourceStore struct {
	Vault
	catalog *catalog.Catalog
}

func newSourceStore() sourceStore { return sourceStore{catalog: catalog.New()} }

func (s sourceStore) apply(cmd catalog.Command) error {
	index, _ := s.catalog.Chain()
	return s.catalog.Apply(index+1, cmd).Err()
}

func (s sourceStore) Resources(kind api.ResourceKind, tenant string) (all []api.Resource) {
	entries, _, _ := s.catalog.Changes(0, 1000)
	for _, e := range entries {
		if !e.Deleted && e.Resource.Kind == kind && e.Resource.Tenant == tenant {
			all = append(all, *e.Resource)
		}
	}
	return all
}

func (s sourceStore) Resource(kind api.ResourceKind, tenant, name string) (api.Resource, bool) {
	all := s.Resources(kind, tenant)
	if i := slices.IndexFunc(all, func(r api.Resource) bool { return r.Name == name }); i >= 0 {
		return all[i], true
	}
	return api.Resource{}, false
}

func (s sourceStore) SetResource(_ context.Context, r api.Resource, id string) error {
	return s.apply(catalog.Command{Kind: catalog.SetResource, RequestID: id, Resource: &r})
}

func (s sourceStore) SetSourcePaused(_ context.Context, tenant, name string, paused bool, _ string) error {
	kind := map[bool]catalog.Kind{true: catalog.PauseSource, false: catalog.ResumeSource}[paused]
	return s.apply(catalog.Command{Kind: kind, Tenant: tenant, Name: name})
}

func (s sourceStore) DeleteSecret(ctx context.Context, tenant, name, id string) error {
	return s.SetResource(ctx, api.Resource{Kind: api.KindSecret, Tenant: tenant, Name: name}, id)
}

// sourceFixture is a gateway of the zone "test". Change its fields only between requests.
type sourceFixture struct {
	*fixture
	sources sourceStore
	// brokers has the only broker of each zone. The one named "kafka" is of that kind.
	brokers map[string]string
	// fail has errors by "ZONE" or "ZONE QUERY".
	fail  map[string]error
	state api.SourceState

	mu      sync.Mutex
	checked []string // IDs of sources
}

func newSourceFixture(t *testing.T) *sourceFixture {
	d := &sourceFixture{
		fixture: newFixture(t, "off"), sources: newSourceStore(), fail: map[string]error{}, state: api.SourceRunning,
		brokers: map[string]string{"test": "plant", "far": "plant", "core": "kafka", "west": "kafka"},
	}
	d.deps.Sources, d.deps.Vault, d.admin = d.sources, d.sources, admintest.New("test", d.respond)
	d.rewire(t)
	return d
}

func (d *sourceFixture) respond(to, kind, arg string) (string, error) {
	for _, key := range []string{to, to + " " + kind} {
		if err := d.fail[key]; err != nil {
			return "", err
		}
	}
	var r api.Resource
	if strings.HasSuffix(kind, "-source") {
		if err := json.Unmarshal([]byte(arg), &r); err != nil {
			return "", err
		}
		if r.Source.Broker != d.brokers[to] && kind == "await-source" {
			return `{"name": "` + r.Name + `", "state": "starting"}`, nil
		} else if r.Source.Broker != d.brokers[to] {
			return "", api.ErrNotFound
		}
	}
	var reply any
	switch kind {
	case "status":
		var zones []catalog.Zone
		for name := range d.brokers {
			zones = append(zones, catalog.Zone{Name: name})
		}
		reply = map[string]any{"zones": zones}
	case "brokers":
		kind := map[bool]string{true: "kafka", false: "mqtt"}[d.brokers[to] == "kafka"]
		reply = []api.Broker{{Name: d.brokers[to], Kind: kind}}
	case "sources":
		var all []api.SourceStatus
		for _, r := range d.sources.Resources(api.KindSource, arg) {
			if r.Source.RunsIn(to) && r.Source.Broker == d.brokers[to] {
				all = append(all, api.SourceStatus{Name: r.Name, State: d.state})
			}
		}
		reply = all
	case "check-source":
		d.mu.Lock()
		defer d.mu.Unlock()
		d.checked = append(d.checked, r.Source.ID)
	case "await-source":
		reply = api.SourceStatus{Name: r.Name, State: d.state}
	case "skip-source":
		reply = 2
	}
	b, err := json.Marshal(reply)
	return string(b), err
}

// add sends a source of the broker "plant" with further fields, which replace the defaults.
func (d *sourceFixture) add(name, more string, status int, want string) (v client.Source) {
	d.t.Helper()
	w := d.do("PUT", "/v1/sources/"+name, "", `{"broker": "plant", "topics": ["a/+"], "function": "f"`+more+`}`)
	d.want(w, status, want)
	if err := json.Unmarshal(w.Body.Bytes(), &v); err != nil {
		d.t.Fatal(err)
	}
	return v
}

// wantZones compares a source's zones with "ZONE=STATE ...".
func (d *sourceFixture) wantZones(name, want string) {
	d.t.Helper()
	var v client.Source
	if err := json.Unmarshal(d.do("GET", "/v1/sources/"+name, "", "").Body.Bytes(), &v); err != nil {
		d.t.Fatal(err)
	}
	var got []string
	for _, z := range v.Zones {
		got = append(got, fmt.Sprintf("%s=%s", z.Zone, z.State))
	}
	if strings.Join(got, " ") != want {
		d.t.Errorf("source %s: %+v, want %s", name, v.Zones, want)
	}
}

var errNoLink = fmt.Errorf("%w: no link", api.ErrUnavailable)

func TestUnknownZoneRevealsOnlyTheTenantsZones(t *testing.T) {
	t.Parallel()
	d := newSourceFixture(t)
	d.setAccount("default", api.TenantActive, api.TenantLimits{Zones: []string{"test", "mars"}})
	d.add("s", `, "zone": "mars"`, 400, `the zones are test"`)
}

func TestABadSourceIsNotStored(t *testing.T) {
	t.Parallel()
	d := newSourceFixture(t)
	d.add("s", `, "topics": []`, 400, "0 topics")
	d.add("s", `, "order": "random"`, 400, "want key, partition or none")
	d.add("s", `, "function": "nobody"`, 404, "no function")
	d.add("s", `, "secret": "LOGIN"`, 400, "has no secret LOGIN")
	d.add("s", `, "zone": "mars"`, 400, "the zones are core, far, test, west")
	d.add("s", `, "zone": "core"`, 404, "no broker plant in zone core; it has kafka")
	d.add("s", `, "broker": "plnat"`, 404, "it has kafka, plant")
	d.fail["test check-source"] = fmt.Errorf("%w: wrong password", api.ErrInvalid)
	d.add("s", ``, 400, "wrong password")
	d.fail["far check-source"] = d.fail["test check-source"]
	d.add("s", `, "zone": "*"`, 400, "wrong password (in zone far; the check has failed in all 2 zones")
	d.fail["test"] = fmt.Errorf("%w: unknown query", api.ErrInvalid)
	d.add("s", ``, 400, "the leader of zone test runs an older release")
	d.want(d.do("GET", "/v1/sources", "", ""), 200, "[]")
}

func TestReplacingASourceChecksOnlyAChangedSubscription(t *testing.T) {
	t.Parallel()
	d := newSourceFixture(t)
	first := d.add("s", `, "id": "chosenid", "paused": true`, 200, `"zone":"test"`)
	if first.ID == "chosenid" || first.Warnings != nil {
		t.Errorf("%+v", first)
	}
	d.add("s", `, "topics": ["b"]`, 200, `"paused":true,"id":"`+first.ID)
	if want := []string{first.ID, first.ID}; !slices.Equal(d.checked, want) {
		t.Errorf("checked %v, want %v", d.checked, want)
	}
	d.want(d.do("POST", "/v1/sources/s/resume", "", ""), 200, `"zone":"test","id"`)
	d.add("s", `, "zone": "far"`, 400, "Remove the source first")
	d.add("s", `, "broker": "kafka"`, 400, "the broker of source s cannot change (it is plant)")

	d.fail["test check-source"], d.state = errNoLink, api.SourceStarting
	d.add("s", `, "topics": ["c"]`, 503, "no link")
	if v := d.add("s", `, "topics": ["b"], "batch_size": 1, "paused": true`, 200, "not subscribed yet"); v.Paused {
		t.Error("a replacement has paused the source")
	}
	d.want(d.do("DELETE", "/v1/sources/s", "", "", "X-Tenant: acme"), 404, "no source")
	d.want(d.do("DELETE", "/v1/sources/s", "", ""), 204, "")
	d.want(d.do("POST", "/v1/sources/s/pause", "", ""), 404, "no source")
}

func TestSourcesStayInAllowedZones(t *testing.T) {
	t.Parallel()
	d := newSourceFixture(t)
	d.add("first", `, "broker": "kafka"`, 200, `"zone":"core"`)
	d.z.Deployed["default/f"] = api.Function{Tenant: "default", Name: "f", Version: 1,
		Sites: []string{"far", "west"}}
	d.want(d.do("GET", "/v1/sources/first", "", ""), 200, "function f runs only in zones far, west")
	d.add("pinned", ``, 200, `"zone":"far"`)
	d.add("s", `, "zone": "test"`, 400, "runs only in")
	d.setAccount("default", api.TenantActive, api.TenantLimits{Zones: []string{"test", "west"}})
	d.add("s", `, "zone": "far"`, 403, "is limited to the zones test, west")
	d.add("s", `, "zone": "*"`, 404, "no broker plant in zone west, where function f may run")
	d.want(d.do("GET", "/v1/brokers", "", ""), 200,
		`[{"name":"kafka","zone":"west","kind":"kafka"},{"name":"plant","zone":"test","kind":"mqtt"}]`)
	delete(d.z.Deployed, "default/f")
	d.want(d.do("GET", "/v1/sources/pinned", "", ""), 200, "no function")
}

func TestASourceOfAllZonesToleratesFailures(t *testing.T) {
	t.Parallel()
	d := newSourceFixture(t)
	if v := d.add("k", `, "zone": "*", "broker": "kafka"`, 200, ""); v.Warnings != nil || len(v.Zones) != 2 {
		t.Errorf("%+v", v)
	}
	d.add("s", `, "zone": "*"`, 200, "zones far, test consume broker plant")
	d.add("remote", `, "zone": "far"`, 200, "")
	d.want(d.do("POST", "/v1/sources/s/skip", "", ""), 200, `{"skipped":4}`)
	d.want(d.do("POST", "/v1/sources/s/skip?zone=core", "", ""), 404, "not consumed in zone core")
	d.want(d.do("POST", "/v1/sources/remote/skip?zone=test", "", ""), 400, "consumed in zone far")
	d.wantZones("s", "far=running test=running")
	d.brokers["far"] = "other"
	d.wantZones("remote", "far=unknown")
	d.fail["far"] = errNoLink
	d.wantZones("s", "far=unknown test=running")
	d.want(d.do("POST", "/v1/sources/remote/skip", "", ""), 503, "no link")

	d.fail["coordinator"] = errNoLink // the site is offline
	d.wantZones("s", "test=running *=unknown")
	d.want(d.do("POST", "/v1/sources/s/skip", "", ""), 200, `{"skipped":2,"warnings":["other zones: nothing was`)
	d.want(d.do("GET", "/v1/brokers", "", ""), 200, `"plant"`)

	clear(d.fail)
	for i := range 1000 {
		zone := fmt.Sprint("shop-", i)
		d.brokers[zone] = "plant"
		d.fail[zone+" check-source"] = fmt.Errorf("%w: %s", api.ErrInvalid, strings.Repeat("x", 2000))
	}
	v := d.add("shops", `, "zone": "*"`, 200, "995 more of the zones: the check has failed")
	if n := len(strings.Join(v.Warnings, "")); n > 4000 || len(v.Zones) != 1001 {
		t.Errorf("%d bytes of warnings, and %d zones", n, len(v.Zones))
	}
}

func TestSourcesAreLimitedAndKeepTheirSecret(t *testing.T) {
	t.Parallel()
	d := newSourceFixture(t)
	secret := &api.Resource{Kind: api.KindSecret, Tenant: "default", Name: "LOGIN", Secret: &api.Secret{
		Ciphertext: []byte("x"),
	}}
	if err := d.sources.apply(catalog.Command{Kind: catalog.SetResource, Resource: secret}); err != nil {
		t.Fatal(err)
	}
	for i := range MaxSources {
		d.add(fmt.Sprint("s", i), ``, 200, "")
	}
	d.add("more", ``, 429, "100 sources")
	d.add("s0", `, "secret": "LOGIN"`, 200, "")
	d.want(d.do("DELETE", "/v1/secrets/LOGIN", "", ""), 409, "is used by source/s0. First remove these sources")
	d.add("s0", ``, 200, "")
	d.want(d.do("DELETE", "/v1/secrets/LOGIN", "", ""), 204, "")
}
