package globald

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
)

// Status is the coordinator's view of all zones, for `rubato zones`.
type Status struct {
	Leader   string                   `json:"leader"`
	Zones    []coordinator.ZoneStatus `json:"zones"`
	Shares   []api.Share              `json:"shares"`
	Pool     PoolStatus               `json:"pool"`
	Merges   uint64                   `json:"merges"`
	Revision uint64                   `json:"revision"`
	// Unlinked are the zones of joined sites that have never reported. Zones lacks them, so that no bill waits for them.
	Unlinked []coordinator.ZoneStatus `json:"unlinked,omitempty"`
	// Replicas are all coordinators, and UnixMs is the leader's clock. Only a query of the kind "replicas" gets them.
	Replicas []Replica `json:"replicas,omitempty"`
	UnixMs   int64     `json:"unix_ms,omitempty"`
	// Tenants is what each tenant has in the catalog. Only a query of the kind "tenants" gets it.
	Tenants map[string]catalog.Usage `json:"tenants,omitzero"`
	// SiteTenants has the tenants of each joined site.
	SiteTenants map[string][]string `json:"site_tenants,omitempty"`
	// Forgotten are the zones that were dropped after a long silence. Only a query of the kind "forgotten" gets them.
	Forgotten []string `json:"forgotten,omitempty"`
}

// PoolStatus describes the shared model in use.
type PoolStatus struct {
	Version uint64         `json:"version"`
	Digest  string         `json:"digest"`
	Trees   map[string]int `json:"trees"` // by zone of origin
}

func poolStatus(p *catalog.Pool) PoolStatus {
	s := PoolStatus{Trees: map[string]int{}}
	if p == nil {
		return s
	}
	s.Version, s.Digest = p.Version, p.Digest
	if m, err := learner.DecodeManifest(p.Manifest); err == nil {
		for _, e := range m.Entries {
			if !e.IsAverages() {
				s.Trees[e.Zone]++
			}
		}
	}
	return s
}

// onStatus replies to the queries of operators and schedulers. An empty message counts as an empty query.
func (d *Daemon) onStatus(m *messaging.Msg) {
	q, ok, replyTo := &wire.Query{}, m.Reply != "", m.Reply
	if ok && len(m.Data) > 0 {
		q, ok = messaging.Decode[wire.Query](d.self.conn, m)
	}
	switch {
	case !ok:
	case q.Kind == "versions", q.Kind == "history":
		d.self.tasks.Go(func() { d.self.conn.Send(replyTo, d.catalog.versions(q)) })
	case q.Kind == "versions-batch":
		d.self.tasks.Go(func() { d.self.conn.Send(replyTo, d.catalog.versionsBatch(q)) })
	case q.Kind == "function-zones":
		d.self.spawn(requestTimeout, func(ctx context.Context) { d.self.conn.Send(replyTo, d.functionZones(ctx, q)) })
	case q.Kind == "audit":
		d.self.spawn(requestTimeout, func(ctx context.Context) { d.self.conn.Send(replyTo, d.catalog.audit.page(ctx, q)) })
	case q.Kind == "reclaim":
		d.self.spawn(requestTimeout, func(ctx context.Context) { d.self.conn.Send(replyTo, d.catalog.reclaim(ctx, q)) })
	case q.Kind == "profile" && q.Profile != nil:
		d.self.post(func() { d.peers.profile(q.Profile, replyTo) })
	default:
		d.self.post(func() { d.sendStatus(q, replyTo) })
	}
}

// partOfTenants keeps one of several parts, if arg is "PART/PARTS" and counts from 0. All may not fit into a message.
func partOfTenants(all map[string]catalog.Usage, arg string) map[string]catalog.Usage {
	var part, parts uint64
	_, err := fmt.Sscanf(arg, "%d/%d", &part, &parts)
	if err == nil && parts > 0 {
		maps.DeleteFunc(all, func(name string, _ catalog.Usage) bool { return api.Hash(name)%parts != part })
	}
	return all
}

// sendStatus replies with a Status. Call it on the loop.
func (d *Daemon) sendStatus(q *wire.Query, replyTo string) {
	s := Status{Leader: d.self.id, Zones: d.planning.zones(), Merges: d.planning.merges}
	err := d.self.raft.ReadStale(func(c *catalog.Catalog) {
		if q.Kind == "offline" { // each change asks, so the reply stays small
			s.Zones = slices.DeleteFunc(s.Zones, func(z coordinator.ZoneStatus) bool { return !z.Stale })
			return
		}
		s.Unlinked = d.planning.unlinked()
		s.Shares = d.self.links.addTo(c.Shares(), "")
		s.Revision, s.Pool = c.Revision(), poolStatus(c.Pool())
		s.SiteTenants = map[string][]string{}
		for _, r := range c.Fleet() {
			if r.Site != nil {
				s.SiteTenants[r.Name] = append([]string{}, r.Site.Tenants...)
			}
		}
		if q.Kind == "tenants" {
			s.Tenants = partOfTenants(c.Usages(), q.Arg)
		}
		if q.Kind == "forgotten" {
			s.Forgotten = c.DeletedZones()
		}
	})
	var a wire.Announce
	if q.Kind == "replicas" && err == nil {
		a, err = d.announcer.next()
	}
	d.self.tasks.Go(func() { // not on the loop: the other replicas and compression take time
		if q.Kind == "replicas" && err == nil {
			s.Replicas, s.UnixMs = d.peers.healthChecks(a), time.Now().UnixMilli()
		}
		b, jerr := json.Marshal(s)
		if err = cmp.Or(err, jerr); err != nil {
			d.deps.Log.Warn("cannot report the coordinator's status", "err", err)
		}
		d.self.conn.Send(replyTo, wire.NewQueryReply(q, b, err))
	})
}
