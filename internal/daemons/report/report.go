// Package report has what a scheduler tells "rubato doctor". Package daemons collects it. The types are here because
// the command also runs on systems for which the daemons do not compile.
package report

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/first"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// Report is the response to GET /v1/doctor: what a scheduler knows about itself and its dependencies. It has only
// facts; "rubato doctor" decides which of them are problems.
type Report struct {
	Site      string `json:"site,omitempty"` // empty for the hub
	Zone      string `json:"zone"`
	Scheduler string `json:"scheduler"`
	Leader    string `json:"leader"` // of the zone; empty if there is none
	// Joined means that Site is a joined site. It has its own tokens and keys, and does not see the coordinators.
	Joined bool `json:"joined,omitempty"`
	// SiteRole is that of Site.
	SiteRole api.SiteRole `json:"site_role,omitempty"`
	// UnixMs is the scheduler's clock. All AheadMs in the report are relative to it.
	UnixMs      int64             `json:"unix_ms"`
	HealthCheck *wire.HealthCheck `json:"checkup"`
	// Tokens is a hash of the gateway's tokens. It is empty if callers need none, or if the file cannot be used.
	Tokens string `json:"tokens,omitempty"`
	// Candidates are the zone's schedulers, by etcd.
	Candidates []string `json:"candidates"`
	Nodes      []Node   `json:"nodes"`
	Etcd       []Etcd   `json:"etcd"`
	Streams    []Stream `json:"streams"`
	// Embedded: NATS runs in this process, and so writes each message to disk before it acknowledges it.
	Embedded bool `json:"nats_embedded"`
	// NATSRemarks are the problems with the data of embedded NATS servers, by machine.
	NATSRemarks map[string][]wire.Remark `json:"nats_remarks,omitempty"`
	// Coordinators is empty if they have no leader. Zones are the coordinators' zones.
	Coordinators []globald.Replica        `json:"coordinators"`
	Zones        []coordinator.ZoneStatus `json:"zones"`
	// StalledRollouts are functions whose wave has lasted an hour longer than its bake time.
	StalledRollouts []string `json:"stalled_rollouts,omitempty"`
	// Unlinked is as in globald.Status.
	Unlinked []coordinator.ZoneStatus `json:"unlinked,omitempty"`
	// Problems has the replies of the other zones whose digests have problems, and OwnProblems that of this zone.
	Problems    map[string]zoneview.Problems `json:"problems,omitempty"`
	OwnProblems zoneview.Problems            `json:"own_problems,omitempty"`
	// Unisolated are the newest and the published versions that run without isolation although their owners did not ask
	// for that. UnisolatedOnRequest are those with the isolation "process".
	Unisolated          VersionList `json:"unisolated,omitzero"`
	UnisolatedOnRequest VersionList `json:"unisolated_on_request,omitzero"`
	// SharedByTenants are the newest and published versions with AWS Lambda's TenancyConfig, which nodes reject.
	SharedByTenants VersionList   `json:"shared_by_tenants,omitzero"`
	Restrictions    *Restrictions `json:"restrictions,omitempty"`
	// S3 has the newest and the published versions that have an S3 store and may run in the zone.
	S3 []S3 `json:"s3,omitempty"`
	// Pending are the functions that wait for their code to be copied to the site, at most MaxListed.
	Pending []catalogcache.Pending `json:"pending,omitempty"`
	// Capacity is nil if the leader did not reply.
	Capacity *Capacity `json:"capacity,omitempty"`
	Secrets  *Secrets  `json:"secrets,omitempty"`
	Sources  *Sources  `json:"sources,omitempty"`
	Access   *Access   `json:"access,omitempty"`
	// Errors has the failed queries, by field name. "link" is that between a site and its hub.
	Errors map[string]string `json:"errors,omitempty"`
}

// VersionList names versions of functions as TENANT/NAME:VERSION.
type VersionList struct {
	Names []string `json:"names"`
	// More counts the versions beyond MaxListed.
	More int `json:"more,omitempty"`
}

// MaxListed limits each list of versions in a report. Further ones are left out.
const MaxListed = 1000

// AppendCallable appends the newest and the published versions of a function, without copying them.
func AppendCallable(versions []*api.Function, newest *api.Function, published api.Published) []*api.Function {
	for i := range published.Versions {
		versions = append(versions, &published.Versions[i])
	}
	if published.Has(newest.Version) {
		return versions
	}
	return append(versions, newest)
}

// firstVersions returns the first MaxListed versions that match, by ID and number, and how many others match.
func firstVersions(versions []*api.Function, match func(*api.Function) bool) (listed []*api.Function, more int) {
	matching := slices.DeleteFunc(slices.Clone(versions), func(f *api.Function) bool { return !match(f) })
	listed, total := first.N(slices.Values(matching), MaxListed, func(a, b *api.Function) int {
		return cmp.Or(cmp.Compare(a.ID(), b.ID()), cmp.Compare(a.Version, b.Version))
	})
	return listed, total - len(listed)
}

// S3 counts the zone's live nodes that can run a version, and those of them that have a proxy for its S3 store.
type S3 struct {
	Version string `json:"version"` // TENANT/NAME:VERSION
	Store   string `json:"store"`
	Nodes   int    `json:"nodes"`
	Proxies int    `json:"proxies"`
}

// AddS3 adds up to MaxListed versions that have an S3 store.
func (r *Report) AddS3(versions []*api.Function, nodes []zoneview.Node) {
	listed, _ := firstVersions(versions, func(f *api.Function) bool {
		return f.S3 != "" && api.ZoneAllowed(f.Sites, r.Zone)
	})
	for _, f := range listed {
		s, required := S3{Version: fmt.Sprintf("%s:%d", f.ID(), f.Version), Store: f.S3}, f.Requires()
		for n := range nodes {
			if nodes[n].Live && nodes[n].Suits(f, &required) {
				s.Nodes++
				if stores, proxied := nodes[n].StoresFor(f.Tenant); proxied && slices.Contains(stores, f.S3) {
					s.Proxies++
				}
			}
		}
		r.S3 = append(r.S3, s)
	}
}

// AddUnisolated adds the versions that run without isolation, or without the one that their owner has asked for.
func (r *Report) AddUnisolated(versions []*api.Function) {
	list := func(onRequest bool) VersionList {
		return listVersions(versions, func(f *api.Function) bool {
			unisolated, requested := f.Unisolated(f.Runtime)
			return unisolated && requested == onRequest && api.ZoneAllowed(f.Sites, r.Zone)
		})
	}
	r.Unisolated = list(false)
	r.UnisolatedOnRequest = list(true)
	r.SharedByTenants = listVersions(versions, func(f *api.Function) bool { return f.Kept[api.KeptTenancy] != "" })
}

func listVersions(versions []*api.Function, match func(*api.Function) bool) VersionList {
	listed, more := firstVersions(versions, match)
	out := VersionList{More: more}
	for _, f := range listed {
		out.Names = append(out.Names, fmt.Sprintf("%s:%d", f.ID(), f.Version))
	}
	return out
}

// Etcd is an etcd server of the configuration.
type Etcd struct {
	Endpoint string `json:"endpoint"`
	Error    string `json:"error,omitempty"`
}

// Stream is a stream of JetStream. The fields that begin with Want are from the scheduler's configuration.
type Stream struct {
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

// Node has the fields of zoneview.Node that concern a node's health.
type Node struct {
	Name        string            `json:"name"`
	State       string            `json:"state"`
	SeenMs      float64           `json:"seen_ms_ago"`
	Live        bool              `json:"live"`
	Slower      float64           `json:"slower,omitempty"` // only the leader knows it
	SlowMs      float64           `json:"slow_for_ms,omitempty"`
	Failing     *zoneview.Failing `json:"failing,omitempty"`
	HealthCheck *wire.HealthCheck `json:"checkup,omitempty"`
	// Server is its model server, or nil.
	Server *api.ModelServer `json:"server,omitempty"`
	// Accelerator is its label.
	Accelerator  string            `json:"accelerator,omitempty"`
	Restrictions *api.Restrictions `json:"restrictions,omitempty"`
	GVisor       bool              `json:"gvisor,omitempty"`
}

// Access is about the catalog's accounts, tokens and issuers.
type Access struct {
	// Used: the catalog has any.
	Used bool `json:"used"`
	// HubKeys are the fingerprints of the scheduler's hub keys. HubKeyError says why it cannot read their file.
	HubKeys     []string `json:"hub_keys"`
	HubKeyError string   `json:"hub_key_error,omitempty"`
	// Schedulers are those of all zones that are older, have diverged or hold something, if Used is set.
	Schedulers []admin.SchedulerReach `json:"schedulers,omitempty"`
	// RiskyRules describes the rules that probably admit strangers, by issuer.
	RiskyRules map[string][]string `json:"risky_rules,omitempty"`
}

// Secrets has the fingerprints of a scheduler's keys, and of those that the stored secrets need.
type Secrets struct {
	// Keys is empty without a key file. The first one encrypts.
	Keys []string `json:"keys"`
	// Error says why the file cannot be read. Keys then has the last ones that were read.
	Error string `json:"error,omitempty"`
	// Stored counts the secrets of all tenants by their keys.
	Stored map[string]int `json:"stored,omitempty"`
}

// WithoutKey counts the stored secrets that the scheduler cannot decrypt.
func (r *Secrets) WithoutKey() (n int) {
	for key, count := range r.Stored {
		if !slices.Contains(r.Keys, key) {
			n += count
		}
	}
	return n
}

// Capacity says how close a zone is to its limits.
type Capacity struct {
	// LoopBusy is the share of its time that the leader's loop works.
	LoopBusy float64 `json:"loop_busy"`
	Slots    int     `json:"slots"`
	// DefaultAsyncLimit is async.max_running if that has its default, and otherwise 0.
	DefaultAsyncLimit int `json:"default_async_limit,omitempty"`
}

// Place returns where the scheduler is.
func (r *Report) Place() places.Place { return places.New(r.Site, r.SiteRole, r.Joined) }

// AddRollouts lists the first MaxListed functions whose rollouts have stalled.
func (r *Report) AddRollouts(now time.Time, rollouts iter.Seq2[string, *api.Rollout]) {
	var stalled []string
	for id, rollout := range rollouts {
		if rollout.Stalled(now) {
			stalled = append(stalled, id)
		}
	}
	r.StalledRollouts, _ = first.N(slices.Values(stalled), MaxListed, cmp.Compare)
}
