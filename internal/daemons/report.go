package daemons

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// Report is the response to GET /v1/doctor: what a scheduler knows about itself and its dependencies. It has only
// facts; "rubato doctor" decides which of them are problems.
type Report struct {
	Site      string `json:"site,omitempty"` // empty for the hub
	Zone      string `json:"zone"`
	Scheduler string `json:"scheduler"`
	Leader    string `json:"leader"` // of the zone; empty if there is none
	// UnixMs is the scheduler's clock. All AheadMs in the report are relative to it.
	UnixMs      int64             `json:"unix_ms"`
	HealthCheck *wire.HealthCheck `json:"checkup"`
	// Tokens is a hash of the gateway's tokens. It is empty if callers need none, or if the file cannot be used.
	Tokens string `json:"tokens,omitempty"`
	// Candidates are the zone's schedulers, by etcd.
	Candidates []string       `json:"candidates"`
	Nodes      []NodeReport   `json:"nodes"`
	Etcd       []EtcdReport   `json:"etcd"`
	Streams    []StreamReport `json:"streams"`
	// Embedded: NATS runs in this process, and so writes each message to disk before it acknowledges it.
	Embedded bool `json:"nats_embedded"`
	// Coordinators is empty if they have no leader. Zones are the coordinators' zones.
	Coordinators []globald.Replica        `json:"coordinators"`
	Zones        []coordinator.ZoneStatus `json:"zones"`
	// Unisolated are the newest and the published versions that run without isolation although their owners did not ask
	// for that. UnisolatedOnRequest are those with the isolation "process".
	Unisolated          VersionList `json:"unisolated,omitzero"`
	UnisolatedOnRequest VersionList `json:"unisolated_on_request,omitzero"`
	// S3 has the newest and the published versions that have an S3 store and may run in the zone.
	S3 []S3Report `json:"s3,omitempty"`
	// Pending are the functions that wait for their code to be copied to the site, at most maxListed.
	Pending []catalogcache.Pending `json:"pending,omitempty"`
	// Secrets is nil from releases without secrets.
	Secrets *SecretsReport `json:"secrets,omitempty"`
	// Errors has the failed queries, by field name. "link" is that between a site and its hub.
	Errors map[string]string `json:"errors,omitempty"`
}

// VersionList names versions of functions as TENANT/NAME:VERSION.
type VersionList struct {
	Names []string `json:"names"`
	// More counts the versions beyond maxListed.
	More int `json:"more,omitempty"`
}

const maxListed = 1000

// callable returns the newest and the published versions of a function.
func callable(newest *api.Function, published api.Published) []api.Function {
	if published.Has(newest.Version) {
		return published.Versions
	}
	return append(slices.Clone(published.Versions), *newest)
}

// S3Report counts the zone's live nodes that can run a version, and those of them that have a proxy for its S3 store.
type S3Report struct {
	Version string `json:"version"` // TENANT/NAME:VERSION
	Store   string `json:"store"`
	Nodes   int    `json:"nodes"`
	Proxies int    `json:"proxies"`
}

// addS3 adds up to maxListed versions that have an S3 store.
func (r *Report) addS3(versions []api.Function, nodes []zoneview.Node) {
	for i := range versions {
		f := &versions[i]
		if f.S3 == "" || len(f.Sites) > 0 && !slices.Contains(f.Sites, r.Zone) || len(r.S3) == maxListed {
			continue
		}
		s, required := S3Report{Version: fmt.Sprintf("%s:%d", f.ID(), f.Version), Store: f.S3}, f.Requires()
		for n := range nodes {
			if nodes[n].Live && nodes[n].Labels.Meet(&required) {
				s.Nodes++
				if stores, proxied := nodes[n].StoresFor(f.Tenant); proxied && slices.Contains(stores, f.S3) {
					s.Proxies++
				}
			}
		}
		r.S3 = append(r.S3, s)
	}
}

// addUnisolated adds the versions that run without isolation.
func (r *Report) addUnisolated(versions []api.Function) {
	for i := range versions {
		f, list := &versions[i], &r.Unisolated
		unisolated, requested := f.Unisolated(f.Runtime)
		if requested {
			list = &r.UnisolatedOnRequest
		}
		switch {
		case !unisolated:
		case len(list.Names) == maxListed:
			list.More++
		default:
			list.Names = append(list.Names, fmt.Sprintf("%s:%d", f.ID(), f.Version))
		}
	}
}

// EtcdReport is an etcd server of the configuration.
type EtcdReport struct {
	Endpoint string `json:"endpoint"`
	Error    string `json:"error,omitempty"`
}

// StreamReport is a stream of JetStream. The fields that begin with Want are from the scheduler's configuration.
type StreamReport struct {
	Name         string `json:"name"`
	Error        string `json:"error,omitempty"`
	Bytes        int64  `json:"bytes"`
	MaxBytes     int64  `json:"max_bytes"`
	WantMaxBytes int64  `json:"want_max_bytes"`
	// DropsOldest: when the stream is full, it removes the oldest data instead of rejecting new data.
	DropsOldest  bool `json:"drops_oldest"`
	Replicas     int  `json:"replicas"`
	WantReplicas int  `json:"want_replicas"`
	// Servers are the NATS servers with a replica. It is empty if there is only one server. Offline names those that do
	// not respond, Behind others whose replica is not up to date.
	Servers []string `json:"servers,omitempty"`
	Offline []string `json:"offline,omitempty"`
	Behind  []string `json:"behind,omitempty"`
}

// reportTimeout limits the time for a report. A slower query becomes an error in the report.
const reportTimeout = 3 * time.Second

// report collects all parts at the same time.
func (z *Zone) report(ctx context.Context) any {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r := &Report{
		Site: z.cfg.Site, Zone: z.cfg.Zone.Zone, Scheduler: z.cfg.Zone.Name, Embedded: z.cfg.NATS.InProcess != nil,
		Streams: z.streams(), Secrets: z.secretsReport(), Errors: map[string]string{},
	}
	r.Leader, _, _ = z.Daemon.Leader()
	var versions []api.Function
	for _, f := range z.Daemon.Catalog.Functions("") {
		versions = append(versions, callable(&f, z.Daemon.Catalog.Published(f.ID()))...)
	}
	r.addUnisolated(versions)
	r.Pending = z.Daemon.Catalog.Pending()
	r.Pending = r.Pending[:min(len(r.Pending), maxListed)]
	for _, e := range z.cfg.Etcd.Endpoints {
		r.Etcd = append(r.Etcd, EtcdReport{Endpoint: e})
	}
	var queries sync.WaitGroup
	for i := range r.Streams {
		queries.Go(func() { z.queryStream(ctx, &r.Streams[i]) })
	}
	for i := range r.Etcd {
		queries.Go(func() {
			if _, err := z.etcd.Status(ctx, r.Etcd[i].Endpoint); err != nil {
				r.Etcd[i].Error = err.Error()
			}
		})
	}
	var candidates, nodes, coordinators error
	queries.Go(func() { r.Candidates, candidates = z.elector.Candidates(ctx) })
	queries.Go(func() { coordinators = z.queryCoordinators(ctx, r) })
	queries.Go(func() { nodes = z.queryNodes(ctx, r, versions) })
	queries.Wait()
	for name, err := range map[string]error{
		"candidates": candidates, "coordinators": coordinators, "nodes": nodes,
	} {
		if err != nil {
			r.Errors[name] = api.Detail(err)
		}
	}
	if errors.Is(coordinators, api.ErrCutOff) {
		r.Errors["link"] = "no reply"
	}
	var unusable error
	r.Tokens, unusable = z.cfg.Gateway.TokensHash()
	now := time.Now()
	r.UnixMs, r.HealthCheck = now.UnixMilli(), z.conn.health.Result().Received(now)
	if unusable != nil { // the error may have a part of a token
		r.HealthCheck.Remarks = append(r.HealthCheck.Remarks, wire.Remark{
			Urgent: true, Problem: "cannot reload its tokens file, so the previous tokens remain valid",
			Fix: "Correct the file before you restart the scheduler. Its log has the error.",
		})
	}
	if problem := z.Daemon.DiscoveryProblem(); problem != "" {
		r.HealthCheck.Remarks = append(r.HealthCheck.Remarks, wire.Remark{
			Urgent: true, Problem: "cannot deploy a model of its attached servers: " + problem,
			Fix: "Remove the cause; the scheduler retries. Until then, calls of new models get 503.",
		})
	}
	return r
}

func (z *Zone) queryCoordinators(ctx context.Context, r *Report) error {
	raw, err := z.Daemon.Admin.Coordinators(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	var s globald.Status
	if err := json.Unmarshal(raw, &s); err != nil {
		return err
	}
	for _, c := range s.Replicas {
		if c.HealthCheck != nil {
			c.HealthCheck.AheadMs += s.UnixMs - now.UnixMilli()
		}
	}
	r.Coordinators, r.Zones = s.Replicas, s.Zones
	return nil
}

// streams returns the names of the streams that the scheduler uses, and their configured limits.
func (z *Zone) streams() []StreamReport {
	s, a, zone := z.cfg.Store.at(z.cfg.Site), &z.cfg.Async, z.cfg.Zone.Zone
	return []StreamReport{
		{Name: "OBJ_" + s.Objects.Bucket, WantReplicas: s.Objects.Replicas, WantMaxBytes: s.Objects.MaxBytes},
		{Name: "OBJ_" + s.Results.Bucket, WantReplicas: s.Results.Replicas, WantMaxBytes: s.Results.MaxBytes},
		{Name: "OBJ_" + s.Models.Bucket, WantReplicas: s.Models.Replicas, WantMaxBytes: s.Models.MaxBytes},
		{Name: "rb_async_" + zone, WantReplicas: a.Replicas, WantMaxBytes: a.MaxBytes},
		{Name: "KV_rb_records_" + zone, WantReplicas: a.Replicas, WantMaxBytes: a.MaxRecordBytes},
	}
}

// offlineAfter is the silence after which a stream's replica counts as offline. NATS itself reports that only later.
const offlineAfter = 5 * time.Second

func (z *Zone) queryStream(ctx context.Context, r *StreamReport) {
	s, err := z.conn.js.Stream(ctx, r.Name)
	if err != nil {
		r.Error = api.Detail(err)
		return
	}
	is := s.CachedInfo()
	r.Bytes, r.MaxBytes = int64(is.State.Bytes), is.Config.MaxBytes
	r.DropsOldest, r.Replicas = is.Config.Discard == jetstream.DiscardOld, is.Config.Replicas
	// A standalone server has no raft groups. At a site it has the name of a cluster, and older ones never name groups.
	if c := is.Cluster; c == nil || c.Name == "" || z.cfg.Site != "" && c.RaftGroup == "" {
		return
	}
	if is.Cluster.Leader == "" {
		r.Error = "it has no leader"
	} else {
		r.Servers = append(r.Servers, is.Cluster.Leader)
	}
	for _, p := range is.Cluster.Replicas {
		r.Servers = append(r.Servers, p.Name)
		switch {
		case p.Offline, !p.Current && p.Active > offlineAfter:
			r.Offline = append(r.Offline, p.Name)
		case !p.Current:
			r.Behind = append(r.Behind, p.Name)
		}
	}
}

// NodeReport has the fields of zoneview.Node that concern a node's health.
type NodeReport struct {
	Name        string            `json:"name"`
	State       string            `json:"state"`
	SeenMs      float64           `json:"seen_ms_ago"`
	Live        bool              `json:"live"`
	Slower      float64           `json:"slower,omitempty"` // only the leader knows it
	SlowMs      float64           `json:"slow_for_ms,omitempty"`
	HealthCheck *wire.HealthCheck `json:"checkup,omitempty"`
	// Server is its model server, or nil.
	Server *api.ModelServer `json:"server,omitempty"`
}

func (z *Zone) queryNodes(ctx context.Context, r *Report, versions []api.Function) error {
	nodes, err := z.Daemon.Nodes(ctx)
	for _, n := range nodes {
		r.Nodes = append(r.Nodes, NodeReport{
			n.Name, n.State, n.SeenMsAgo, n.Live, n.Slower, n.SlowForMs, n.HealthCheck, n.Server,
		})
	}
	r.addS3(versions, nodes)
	return err
}
