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
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/daemons/health"
	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// reportTimeout limits the time for a report. A slower query becomes an error in the report.
const reportTimeout = 3 * time.Second

// tokensFileName is what remarks call the tokens file.
const tokensFileName = "its tokens file (the previous tokens remain valid)"

// report collects all parts at the same time.
func (z *Zone) report(ctx context.Context) any {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r := &report.Report{
		Site: z.cfg.Site, Zone: z.cfg.Zone.Zone, Scheduler: z.cfg.Zone.Name, Embedded: z.cfg.NATS.InProcess != nil,
		SiteRole: z.cfg.SiteRole, Streams: z.streams(), Errors: map[string]string{}, Joined: z.cfg.Joined,
	}
	r.Leader, _, _ = z.Daemon.Leader()
	r.AddRollouts(time.Now(), z.Daemon.Catalog.EachRollout)
	r.Pending = z.Daemon.Catalog.Pending()
	r.Pending = r.Pending[:min(len(r.Pending), report.MaxListed)]
	for _, e := range z.cfg.Etcd.Endpoints {
		r.Etcd = append(r.Etcd, report.Etcd{Endpoint: e})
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
	var candidates, nodes, coordinators, sources error
	queries.Go(func() { r.Candidates, candidates = z.elector.Candidates(ctx) })
	queries.Go(func() { coordinators = z.queryCoordinators(ctx, r) })
	versions := sync.OnceValue(z.callableVersions) // no query waits for it, since a large catalog takes time
	queries.Go(func() { r.AddUnisolated(versions()) })
	queries.Go(func() { nodes = z.queryNodes(ctx, r, versions) })
	queries.Go(func() { r.Secrets = z.secretsReport() })
	queries.Go(func() { sources = z.querySources(ctx, r) })
	queries.Go(func() { r.Capacity = z.queryCapacity(ctx) })
	queries.Go(func() { r.OwnProblems, _ = z.Daemon.Admin.Problems(ctx, r.Zone) }) // Leader says if there is none
	queries.Go(func() { r.Access = z.accessReport(ctx) })
	if inspect := z.cfg.Store.Inspect; inspect != nil {
		queries.Go(func() { r.NATSRemarks = inspect(ctx) })
	}
	distance := z.distanceRemarks(ctx)
	queries.Wait()
	for name, err := range map[string]error{
		"candidates": candidates, "coordinators": coordinators, "nodes": nodes, "sources": sources,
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
	if g := &z.cfg.Gateway; g.TokensFile == "" && len(g.Tokens) == 0 || r.Place().Confined() { // nothing to compare
		r.Tokens = ""
	}
	now := time.Now()
	r.UnixMs, r.HealthCheck = now.UnixMilli(), z.conn.health.Result().Received(now)
	r.HealthCheck.Remarks = append(r.HealthCheck.Remarks, distance...)
	// Operators run doctor right after they copy tokens, so the last periodic check is too old.
	stale := health.ReloadRemark(tokensFileName)
	r.HealthCheck.Remarks = slices.DeleteFunc(r.HealthCheck.Remarks, func(m wire.Remark) bool { return m == stale })
	if unusable != nil {
		r.HealthCheck.Remarks = append(r.HealthCheck.Remarks, stale)
	}
	if problem := z.Daemon.DiscoveryProblem(); problem != "" {
		r.HealthCheck.Remarks = append(r.HealthCheck.Remarks, wire.Remark{
			Urgent: true, Problem: "cannot deploy a model of its attached servers: " + problem,
			Fix: "Remove the cause; the scheduler retries. Until then, calls of new models get 503.",
		})
	}
	return r
}

// queryCapacity returns nil after an error, which the query for the nodes reports.
func (z *Zone) queryCapacity(ctx context.Context) *report.Capacity {
	view, err := z.Daemon.Admin.Zone(ctx, z.cfg.Zone.Zone)
	if err != nil {
		return nil
	}
	c := &report.Capacity{LoopBusy: view.LoopBusy, Slots: view.Load.Slots}
	if limit := z.cfg.Async.MaxRunning; limit == asyncq.DefaultConfig().MaxRunning {
		c.DefaultAsyncLimit = limit
	}
	return c
}

func (z *Zone) queryCoordinators(ctx context.Context, r *report.Report) error {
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
	r.Unlinked = s.Unlinked
	r.Problems = z.queryProblems(ctx, s.Zones)
	return nil
}

// queryProblems returns report.Report.Problems.
func (z *Zone) queryProblems(ctx context.Context, all []coordinator.ZoneStatus) map[string]zoneview.Problems {
	var troubled fanout.Zones
	for i := range all {
		if h := all[i].Digest.Health; h != nil && h.Problems > 0 && !all[i].Stale && all[i].Name != z.cfg.Zone.Zone {
			troubled.Names = append(troubled.Names, all[i].Name)
		}
	}
	problems := map[string]zoneview.Problems{}
	for _, reply := range fanout.Ask(ctx, troubled, reportTimeout, z.Daemon.Admin.Problems).Replies {
		if reply.Err == nil {
			problems[reply.Zone] = reply.Value
		}
	}
	return problems
}

// querySources asks the leader only if the zone may have a source.
func (z *Zone) querySources(ctx context.Context, r *report.Report) error {
	all := z.Daemon.Catalog.Resources(api.KindSource, "")
	r.Sources = report.NewSources(all, z.Daemon.Sources.Brokers)
	if !slices.ContainsFunc(all, func(s api.Resource) bool { return s.Source.RunsIn(r.Zone) }) {
		return nil
	}
	statuses, err := z.Daemon.Admin.Sources(ctx, r.Zone, "")
	r.Sources.AddProblems(statuses)
	return err
}

// streams returns the names of the streams that the scheduler uses, and their configured limits.
func (z *Zone) streams() []report.Stream {
	s, a, zone := z.cfg.Store.at(z.cfg.Site), &z.cfg.Async, z.cfg.Zone.Zone
	return []report.Stream{
		{Name: "OBJ_" + s.Objects.Bucket, WantReplicas: s.Objects.Replicas, WantMaxBytes: s.Objects.MaxBytes},
		{Name: "OBJ_" + s.Results.Bucket, WantReplicas: s.Results.Replicas, WantMaxBytes: s.Results.MaxBytes},
		{Name: "OBJ_" + s.Models.Bucket, WantReplicas: s.Models.Replicas, WantMaxBytes: s.Models.MaxBytes},
		{Name: "rb_async_" + zone, WantReplicas: a.Replicas, WantMaxBytes: a.MaxBytes},
		{Name: "KV_rb_records_" + zone, WantReplicas: a.Replicas, WantMaxBytes: a.MaxRecordBytes},
	}
}

// offlineAfter is the silence after which a stream's replica counts as offline. NATS itself reports that only later.
const offlineAfter = 5 * time.Second

func (z *Zone) queryStream(ctx context.Context, r *report.Stream) {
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

// callableVersions returns the callable versions of all functions, in any order. The caller must not modify them.
func (z *Zone) callableVersions() (versions []*api.Function) {
	for id, f := range z.Daemon.Catalog.EachFunction {
		versions = report.AppendCallable(versions, f, z.Daemon.Catalog.Published(id))
	}
	return versions
}

func (z *Zone) queryNodes(ctx context.Context, r *report.Report, versions func() []*api.Function) error {
	nodes, err := z.Daemon.Nodes(ctx)
	for _, n := range nodes {
		r.Nodes = append(r.Nodes, report.Node{
			Name: n.Name, State: n.State, SeenMs: n.SeenMsAgo, Live: n.Live, Slower: n.Slower, SlowMs: n.SlowForMs,
			HealthCheck: n.HealthCheck, Server: n.Server, Accelerator: n.Labels.Accelerator, Restrictions: n.Restrictions,
			GVisor: n.GVisor, Failing: n.Failing,
		})
	}
	r.AddS3(versions(), nodes)
	r.AddRestrictions(versions(), nodes)
	return err
}

// maxServerRTT is the round trip to a NATS server from which a cluster counts as stretched.
const maxServerRTT = 10 * time.Millisecond

// distanceRemarks tells a zone what distant servers cost. Those of a control plane are meant to be far apart.
func (z *Zone) distanceRemarks(ctx context.Context) []wire.Remark {
	if !z.cfg.place().RunsFunctions() {
		return nil
	}
	urls := z.conn.bus.Conn().DiscoveredServers()
	if z.cfg.NATS.InProcess == nil {
		urls = append(urls, z.cfg.NATS.URLs...)
	}
	rtt := nearest.Farthest(nearest.Measure(ctx, urls...))
	if rtt <= maxServerRTT {
		return nil
	}
	return []wire.Remark{{
		Advice: true,
		Problem: fmt.Sprintf("a NATS server is %d ms away: calls, each 202 and each 256 KiB of a large body can wait "+
			"for such round trips, and the zone fails without a majority of the servers", rtt.Milliseconds()),
		Fix: "Make distant zones regions: see docs/guides/regions.md.",
	}}
}
