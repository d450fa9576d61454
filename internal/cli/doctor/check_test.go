package doctor

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/daemons/health"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// healthy returns the answers of a cluster of three machines without faults.
func healthy() []gatewayResponse {
	var out []gatewayResponse
	well := func() *wire.HealthCheck { return &wire.HealthCheck{Version: "v2", LogVersion: wire.OldestLogVersion} }
	for _, name := range []string{"a", "b", "c"} {
		r := &report.Report{
			Zone: "edge", Scheduler: name, Leader: "b", HealthCheck: well(), Candidates: []string{"a", "b", "c"},
			Embedded: true, Errors: map[string]string{}, Zones: []coordinator.ZoneStatus{{Name: "edge", State: "live"}},
			Streams: []report.Stream{{
				Name: "OBJ_rubato_objects", Bytes: 10, MaxBytes: 100, WantMaxBytes: 100, Replicas: 3, WantReplicas: 3,
				Servers: []string{"a", "b", "c"},
			}},
		}
		for _, m := range []string{"a", "b", "c"} {
			r.Nodes = append(r.Nodes, report.Node{Name: m, State: zoneview.NodeLive, HealthCheck: well()})
			r.Etcd = append(r.Etcd, report.Etcd{Endpoint: "https://" + m})
			r.Coordinators = append(r.Coordinators, globald.Replica{Name: m, HealthCheck: well()})
		}
		out = append(out, gatewayResponse{URL: "https://" + name, Report: r})
	}
	return out
}

func TestFindings(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	remark := []wire.Remark{{Problem: "the disk is full", Fix: "make room"}}
	const b = 1 // the leader, whose answer counts
	for _, c := range []struct {
		name  string
		fault func(g []gatewayResponse)
		nats  []natsResponse
		want  []string // each is in the text, or is not after "! "; the first one is its beginning
		toDo  int
	}{
		{"none", func([]gatewayResponse) {}, nil, []string{
			"FINE     3 schedulers, 1 zone, 3 nodes, 3 etcd servers, 3 NATS servers, 1 stream, 3 coordinators\n",
		}, 0},
		{"advice", func(g []gatewayResponse) {
			g[b].Report.Nodes[0].HealthCheck.Remarks = []wire.Remark{{Advice: true, Problem: "guesses", Fix: "Set it."}}
		}, nil, []string{"NOTE     node edge/a: guesses", "3 nodes"}, 0},
		{"machine lost", func(g []gatewayResponse) {
			g[2] = gatewayResponse{URL: "https://c", Err: context.DeadlineExceeded}
			r := g[b].Report
			r.Candidates, r.Nodes[2].State, r.Etcd[2].Error = r.Candidates[:2], zoneview.NodeLost, "no answer"
			r.Coordinators[2].HealthCheck, r.Streams[0].Offline = nil, []string{"c"}
			r.Streams = append(r.Streams, r.Streams[0])
			r.Streams[1].Name, r.Streams[1].Offline, r.Streams[1].Behind = "other", nil, []string{"c"}
		}, nil, []string{
			"PROBLEM  NATS server c, coordinator c, etcd server https://c, gateway https://c, node edge/c: " +
				"does not respond",
			"2 schedulers", "2 of 3 nodes",
		}, 1},
		{"damaged replica", func(g []gatewayResponse) {
			g[b].Report.NATSRemarks = map[string][]wire.Remark{"c": {{Urgent: true, Problem: "lacks messages"}}}
		}, nil, []string{"PROBLEM  NATS server c: lacks messages", "2 of 3 NATS servers"}, 1},
		{"same fault twice", func(g []gatewayResponse) {
			g[b].Report.Nodes[0].HealthCheck.Remarks, g[0].Report.HealthCheck.Remarks = remark, remark
		}, nil, []string{"WARNING  node edge/a, scheduler edge/a: the disk is full\n         make room\n"}, 1},
		{"worst first", func(g []gatewayResponse) {
			g[0].Report.HealthCheck.Remarks = remark
			g[b].Report.Leader, g[0].Report.Leader, g[2].Report.Leader = "", "", ""
		}, nil, []string{"PROBLEM  zone edge: has no leader", "WARNING"}, 2},
		{"versions without isolation", func(g []gatewayResponse) {
			g[b].Report.Unisolated = report.VersionList{Names: []string{"t/f:1", "t/g:4"}, More: 3}
			g[b].Report.UnisolatedOnRequest.Names = []string{"t/h:2"}
		}, nil, []string{
			"WARNING  function t/f:1, t/g:4: was deployed without isolation", "SKIPPED  3 more versions without isolation",
			"NOTE     function t/h:2: has --isolation process",
		}, 1},
		{"a version without isolation that the zone rejects", func(g []gatewayResponse) {
			g[b].Report.UnisolatedOnRequest.Names = []string{"t/h:2"}
			g[b].Report.Restrictions = &report.Restrictions{Forbidden: []report.Forbidden{{Version: "t/h:2", Zones: 2}}}
		}, nil, []string{"WARNING  function t/h:2: has --isolation process"}, 1},
		{"before an upgrade from 0.11.0", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.UnisolatedOnRequest.Names = []string{"t/h:2"}
				g[i].Report.Nodes[0].Live = true
				g[i].Report.Nodes[0].HealthCheck = &wire.HealthCheck{Version: "0.11.0", Remarks: []wire.Remark{
					{Advice: true, Problem: "functions are not isolated from each other, and have all access of the node's user"},
				}}
			}
		}, nil, []string{"WARNING  function t/h:2: has --isolation process", "will reject all but WASM"}, 3},
		{"Lambda's tenant isolation", func(g []gatewayResponse) {
			shared := api.Function{Tenant: "t", Name: "f", Version: 1,
				Kept: map[string]string{"TenancyConfig": `{"TenantIsolationMode":"PER_TENANT"}`}}
			g[b].Report.AddUnisolated([]*api.Function{&shared, {Tenant: "t", Name: "e", Version: 1}})
		}, nil, []string{"WARNING  function t/f:1: has AWS Lambda's TenancyConfig"}, 1},
		{"S3 stores without proxies", func(g []gatewayResponse) {
			g[b].Report.S3 = []report.S3{
				{Version: "t/f:1", Store: "a", Nodes: 2}, {Version: "t/g:1", Store: "b", Nodes: 2, Proxies: 1},
				{Version: "t/h:1", Store: "c", Nodes: 2, Proxies: 2},
			}
		}, nil, []string{
			"WARNING  function t/f:1: caches nothing: none", "NOTE     function t/g:1: caches nothing on some",
		}, 1},
		{"older node", func(g []gatewayResponse) { g[b].Report.Nodes[0].HealthCheck = nil }, nil,
			[]string{"PROBLEM  node edge/a: runs a release older than"}, 1},
		{"older gateway", func(g []gatewayResponse) {
			g[0] = gatewayResponse{URL: "https://a", Err: &statusError{http.StatusNotFound, "no route"}}
		}, nil, []string{"PROBLEM  gateway https://a: runs a release older than"}, 1},
		{"gateway not named", func(g []gatewayResponse) { g[0] = g[2] }, nil,
			[]string{"FINE", "SKIPPED  health check of scheduler edge/a."}, 0},
		{"older coordinator", func(g []gatewayResponse) {
			g[b].Report.Coordinators[0].HealthCheck.LogVersion, g[0].Report.Coordinators[0].HealthCheck.LogVersion = 3, 3
		}, nil, []string{"PROBLEM  coordinator a: runs a release older than"}, 1},
		{"drained and slow nodes", func(g []gatewayResponse) {
			n := g[b].Report.Nodes
			n[0].State, n[0].Live, n[0].HealthCheck.Remarks = zoneview.NodeDrained, true, remark
			n[1].Slower, n[1].SlowMs, n[2].State = 1.8, 12*60e3, zoneview.NodeDrained
		}, nil, []string{
			"WARNING  node edge/a: the disk is full", "NOTE     node edge/a: is drained, so it accepts no calls",
			"NOTE     node edge/b: runs calls slower than comparable nodes: 1.8x for 12m", "1 of 2 nodes",
		}, 1},
		{"a node of a pool is gone", func(g []gatewayResponse) {
			n := &g[b].Report.Nodes[0]
			n.State, n.Live, n.HealthCheck.Ephemeral = zoneview.NodeLost, false, true
		}, nil, []string{"NOTE     node edge/a: has left its pool", "1 zone, 2 nodes"}, 0},
		{"all drained", func(g []gatewayResponse) {
			for i := range g[b].Report.Nodes {
				g[b].Report.Nodes[i].State, g[b].Report.Nodes[i].Live = zoneview.NodeDrained, true
			}
		}, nil, []string{
			"PROBLEM  zone edge: has no nodes in service", "NOTE     node edge/a, edge/b, edge/c: is drained",
		}, 1},
		{"other release", func(g []gatewayResponse) { g[b].Report.Coordinators[0].HealthCheck.Version = "v1" }, nil,
			[]string{"WARNING  coordinator a: runs release v1, most others run v2"}, 1},
		{"other tokens", func(g []gatewayResponse) {
			g[0].Report.Tokens, g[1].Report.Tokens, g[2].Report.Tokens = "x", "y", "x"
		}, nil, []string{"PROBLEM  zone edge: its gateways accept different tokens: a and c, unlike b\n"}, 1},
		{"other tokens in another zone", func(g []gatewayResponse) {
			g[0].Report.Tokens, g[1].Report.Tokens = "x", "x" // c is of an older release
			other := *g[0].Report
			other.Zone, other.Tokens = "core", "y"
			g[0].Report = &other
		}, nil, []string{"NOTE     cluster: its zones accept different tokens: core, unlike edge\n"}, 0},
		{"clock", func(g []gatewayResponse) {
			for i := range g {
				g[i].Ahead = time.Hour // this computer's own clock is wrong, which is no fault of the cluster
			}
			g[b].Report.Nodes[0].HealthCheck.AheadMs = -90_000
		}, nil, []string{"WARNING  node edge/a: its clock is 1m30s behind most others"}, 1},
		{"certificate at a load balancer", func(g []gatewayResponse) { g[0].CertExpiry = now.Add(10 * 24 * time.Hour) },
			nil,
			[]string{"WARNING  scheduler edge/a: certificate of https://a expires in 10 days (2030-01-11)"}, 1},
		{"certificate known to the scheduler", func(g []gatewayResponse) {
			g[0].CertExpiry = now.Add(24 * time.Hour)
			g[0].Report.HealthCheck.Remarks = health.CertificateRemarks("cert.pem", g[0].CertExpiry, now)
		}, nil, []string{"PROBLEM  scheduler edge/a: certificate cert.pem expires within two days"}, 1},
		{"full stream", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.Streams[0].Bytes = 96
			}
		}, nil, []string{"PROBLEM  stream OBJ_rubato_objects: is 96 % full; when full, it rejects writes"}, 1},
		{"full stream that drops", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.Streams[0].Bytes, g[i].Report.Streams[0].DropsOldest = 96, true
			}
		}, nil, []string{"NOTE     stream OBJ_rubato_objects: is 96 % full", "1 stream,"}, 0},
		{"one replica", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.Streams[0].Replicas = 1
			}
		}, nil, []string{"WARNING  stream OBJ_rubato_objects: has 1 of 3 replicas"}, 1},
		{"no standby", func(g []gatewayResponse) {
			g[b].Report.Candidates = []string{"b"}
		}, nil, []string{"WARNING  zone edge: has no standby"}, 1},
		{"one server alone", func(g []gatewayResponse) {
			for i := range g {
				s := &g[i].Report.Streams[0]
				s.Servers, s.Replicas, s.WantReplicas, g[i].Report.Candidates = nil, 1, 1, []string{"b"}
			}
		}, nil, []string{"NOTE     cluster: has a single NATS server"}, 0},
		{"one server at a site", func(g []gatewayResponse) {
			for i := range g {
				r := g[i].Report
				s := &r.Streams[0]
				r.Site, r.Candidates, s.Servers, s.Replicas, s.WantReplicas = "shop", []string{"b"}, nil, 1, 1
			}
		}, nil, []string{"FINE"}, 0},
		{"coordinators away", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.Coordinators, g[i].Report.Errors["coordinators"] = nil, "no leader"
			}
		}, nil, []string{"PROBLEM  coordinators: no leader responds: no leader"}, 1},
		{"no link to the hub", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.Coordinators, g[i].Report.Errors["coordinators"] = nil, "no link"
				g[i].Report.Errors["link"], g[i].Report.Site = "no reply", "shop"
			}
		}, nil, []string{"PROBLEM  site shop: has no link to the hub"}, 1},
		{"silent zone", func(g []gatewayResponse) {
			g[b].Report.Zones = append(g[b].Report.Zones,
				coordinator.ZoneStatus{Name: "core", State: coordinator.ZoneSilent},
				coordinator.ZoneStatus{Name: "x", State: coordinator.ZoneLive},
				coordinator.ZoneStatus{Name: "y", State: coordinator.ZoneLive})
		}, nil, []string{"PROBLEM  zone core: is silent", "SKIPPED  zone x, y. Add a gateway of each"}, 1},
		{"two of three machines lost", func(g []gatewayResponse) {
			g[0], g[2] = gatewayResponse{URL: "https://a", Err: context.DeadlineExceeded}, gatewayResponse{URL: "https://c",
				Err: context.DeadlineExceeded}
			r := g[b].Report
			r.Streams[0] = report.Stream{Name: "OBJ_rubato_objects", Error: "no answer", WantReplicas: 3}
			r.Errors["candidates"], r.Nodes[0].State, r.Nodes[2].State = "no answer", zoneview.NodeLost, zoneview.NodeLost
			r.Streams = append(r.Streams, report.Stream{ // its leader has not noticed the second loss
				Name: "x", Servers: []string{"a", "b", "c"}, Offline: []string{"c"}, Replicas: 3, WantReplicas: 3,
			})
		}, nil, []string{"PROBLEM  NATS server c, gateway https://a, https://c, node edge/a, edge/c: does not respond",
			"check that a majority of them are running", "! use three machines", "! sends no heartbeats"}, 3},
		{"standbys lost", func(g []gatewayResponse) {
			g[0].Report, g[0].Err, g[b].Report.Candidates = nil, context.DeadlineExceeded, []string{"b"}
		}, nil, []string{"PROBLEM  gateway https://a: does not respond", "Start the gateways that do not respond",
			"! Start a second scheduler"}, 2},
		{"site cut off", func(g []gatewayResponse) {
			g[b].Report.Zones = append(g[b].Report.Zones, coordinator.ZoneStatus{
				Name: "till", State: coordinator.ZoneSilent, Digest: api.Digest{Site: "shop"},
			})
		}, nil, []string{"PROBLEM  zone till: is silent: the coordinators receive no reports from its site, shop",
			"calls still run there", "! Start its schedulers"}, 1},
		{"NATS server hangs", func(g []gatewayResponse) {
			r := g[b].Report
			r.Streams[0].Offline, r.Nodes[2].State = []string{"c"}, zoneview.NodeLost
			r.Nodes = append(r.Nodes, report.Node{Name: "d", State: zoneview.NodeLost})
		}, nil, []string{"PROBLEM  NATS server c: does not respond", "Restart that server",
			"PROBLEM  node edge/c, edge/d: sends no heartbeats, possibly because"}, 2},
		{"sync not known", func(g []gatewayResponse) {
			for i := range g {
				g[i].Report.Embedded = false
			}
		}, nil, []string{"FINE", "SKIPPED  whether NATS syncs each write."}, 0},
		{"no sync", func([]gatewayResponse) {}, []natsResponse{{URL: "http://n", SyncAlways: true}, {URL: "http://m"}},
			[]string{"PROBLEM  NATS server http://m: does not sync each write"}, 1},
		{"wrong token", func(g []gatewayResponse) {
			for i := range g {
				g[i] = gatewayResponse{URL: g[i].URL, Err: &statusError{http.StatusForbidden, "only operators"}}
			}
		}, nil, []string{"PROBLEM  gateway https://a, https://b, https://c: rejects the token",
			"SKIPPED  all other checks"}, 1},
		{"no gateway", func(g []gatewayResponse) {
			for i := range g {
				g[i] = gatewayResponse{URL: g[i].URL, Err: errors.New("HTTP response to HTTPS client")}
			}
		}, nil, []string{"PROBLEM  gateway https://a, https://b, https://c: returns no report"}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := healthy()
			c.fault(g)
			d := diagnose(g, c.nats, now)
			text := d.Text(1000)
			if !strings.HasPrefix(text, c.want[0]) || d.ToDo() != c.toDo {
				t.Errorf("%d to do, want %d and the beginning %q:\n%s", d.ToDo(), c.toDo, c.want[0], text)
			}
			for _, w := range c.want {
				if not, ok := strings.CutPrefix(w, "! "); ok && strings.Contains(text, not) {
					t.Errorf("%q in\n%s", not, text)
				} else if !ok && !strings.Contains(text, w) {
					t.Errorf("no %q in\n%s", w, text)
				}
			}
		})
	}
}
