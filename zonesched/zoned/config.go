package zoned

import (
	"context"
	"log/slog"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

// Config of one zone scheduler.
type Config struct {
	Zone   string `koanf:"zone" doc:"zone name; required"`
	Tier   string `koanf:"tier" doc:"tier of the zone: edge or core"`
	Region string `koanf:"region" doc:"region of the zone; unless local, core zones with it are siblings"`
	// Name distinguishes this scheduler from its standbys.
	Name string `koanf:"name" doc:"scheduler name, unique in its zone; required"`
	// Dir keeps the copy of the catalog, so that the zone can restart without the coordinator.
	Dir   string           `koanf:"dir" doc:"directory for the cached catalog; required"`
	Sched zonesched.Config `koanf:"scheduler"`
	// SecretsKeyFile may appear or change while the scheduler runs. Without it, functions with secrets cannot run here.
	SecretsKeyFile string `koanf:"secrets_key_file" doc:"key file for secrets, equal on all schedulers"`
	// HubKeyFile may appear or change, too. Without it, no account, token or issuer can change here. Sites ignore it.
	HubKeyFile string `koanf:"hub_key_file" doc:"hub key file, equal on the hub's schedulers and the coordinators"`
	// SampleFlush is the longest time that a sample waits until its batch is published.
	SampleFlush time.Duration `koanf:"sample_flush" doc:"maximum delay before a training sample is published"`
	// OfferInterval is how often the leader offers trees to the coordinator.
	OfferInterval time.Duration `koanf:"model_every" doc:"interval for offering new trees to the coordinator"`
	// PredictorSeed decides the predictor's random draws, and where functions are in its tables. Anyone who knows it
	// can choose function names that push other tenants' functions out of these tables. A scheduler with another seed
	// than its zone's checkpoint starts untrained.
	PredictorSeed uint64 `koanf:"model_seed" doc:"model seed, equal in a zone; set a secret value if tenants may be hostile"`
	// DigestInterval is how often the leader reports its load to the coordinator.
	DigestInterval time.Duration `koanf:"digest_every" doc:"interval of load reports to the coordinator"`
	// CatalogInterval is how often the catalog is fetched without an announcement.
	CatalogInterval time.Duration `koanf:"catalog_every" doc:"interval for polling the catalog"`
	// DrainTimeout limits the wait for running calls when the scheduler stops.
	DrainTimeout time.Duration `koanf:"drain_timeout" doc:"time to wait for running calls at shutdown"`
	// AsyncGiveUp is the minimum time for which an asynchronous call is retried if its nodes return no result. After
	// that it fails as unavailable.
	AsyncGiveUp time.Duration `koanf:"async_give_up" doc:"minimum time to retry an asynchronous call without a result"`
	// AskAfter is the interval at which a scheduler asks a leader, of this zone or another, whether it still has a call
	// that was sent to it (default 2s). A call that was lost with its leader fails after twice that time. Smaller
	// values cost more messages, since each long call is checked separately.
	AskAfter time.Duration `koanf:"ask_after" doc:"interval for checking that a leader still has a call"`
	// LeaderTimeout is how long the leader may be silent before a standby replaces it (default 1s). Smaller values
	// replace leaders that are only slow. A leader whose process has exited is replaced at once.
	LeaderTimeout time.Duration `koanf:"leader_timeout" doc:"time without a ping reply before failover; at least 200ms"`
	// Metered means that traffic to the hub is expensive, so that the shared model is fetched rarely.
	Metered bool `koanf:"-"`
	// ModelTenant owns the models of attached servers. It is the setting models.tenant, which the gateway needs, too.
	ModelTenant string `koanf:"-"`
}

// DefaultConfig sets everything except names and the directory.
func DefaultConfig() Config {
	return Config{
		Tier: "core", Region: api.DefaultRegion, Sched: zonesched.DefaultConfig(), SampleFlush: 50 * time.Millisecond,
		OfferInterval: 30 * time.Second, PredictorSeed: learner.DefaultConfig().Seed,
		DigestInterval: time.Second, CatalogInterval: 5 * time.Second,
		DrainTimeout: api.DefaultDrainTimeout,
		AsyncGiveUp:  15 * time.Minute, AskAfter: 2 * time.Second, LeaderTimeout: time.Second, ModelTenant: "default",
	}
}

// Validate reports all errors.
func (c Config) Validate() error {
	var v api.Validator
	_, tierErr := api.ParseTier(c.Tier)
	v.Add(api.CheckName("zone", c.Zone), api.CheckName("name", c.Name), api.CheckName("region", c.Region), tierErr,
		c.Sched.Validate())
	v.Require(c.Dir != "", "dir: want a directory for the scheduler's state")
	atLeast := func(name string, d, least time.Duration) {
		v.Require(d >= least, "%s %v: want at least %v", name, d, least)
	}
	atLeast("sample_flush", c.SampleFlush, time.Millisecond)
	atLeast("model_every", c.OfferInterval, time.Millisecond)
	atLeast("digest_every", c.DigestInterval, time.Millisecond)
	atLeast("catalog_every", c.CatalogInterval, time.Millisecond)
	atLeast("async_give_up", c.AsyncGiveUp, time.Millisecond)
	atLeast("ask_after", c.AskAfter, time.Millisecond)
	atLeast("leader_timeout", c.LeaderTimeout, 200*time.Millisecond)
	v.Require(c.DrainTimeout >= 0, "drain_timeout %v: want at least 0", c.DrainTimeout)
	return v.Err()
}

// Deps are the services that a scheduler uses.
type Deps struct {
	Bus   messaging.Bus
	Store objectstore.Store // parts of the shared model
	// Objects has the objects of this site: the predictor's checkpoint, and what Fetch has copied.
	Objects objectstore.Store
	// Fetch copies an artifact from the hub to this edge site, as sitestore.Store.Fetch does. It is nil at the hub.
	Fetch func(ctx context.Context, key string, report func(copied int64, err error)) error
	// Linked fails with api.ErrCutOff while this site does not reach the hub. It is nil at the hub.
	Linked func(ctx context.Context) error
	// LinkLoad returns the traffic on the link to the hub, or nil if that is not known. It is called on the loop, and
	// may be nil itself.
	LinkLoad func() *api.LinkLoad
	Elector  membership.Elector
	// Candidates lists the zone's schedulers that take part in the election. It may be nil.
	Candidates func(ctx context.Context) ([]string, error)
	// Lease is the TTL of a leader's lease in Elector. A slow leader that was replaced gets up to this time to reply
	// when it leads again.
	Lease time.Duration
	// Connected reports whether Bus is connected. Nil means always.
	Connected func() bool
	// Cuts counts how often Bus has lost its connection, and perhaps replies. Nil means that it never does.
	Cuts func() uint64
	// Results holds the payloads of synchronous calls that travel by reference. It tells whether two calls with one
	// idempotency key have the same payload. If it is nil, only the lengths are compared.
	Results objectstore.Store
	// ObjectsAt and ResultsAt open the stores of other sites.
	ObjectsAt, ResultsAt objectstore.Opener
	// Joined means that the zone is at a joined site, which contributes nothing to the shared model.
	Joined bool
	// Credentials returns those of the machine. It may be nil.
	Credentials func() *api.Credentials
	// HealthCheck returns the scheduler's last one. It must be fast, and may be nil.
	HealthCheck func() *wire.HealthCheck
	// Async keeps asynchronous calls. If it is nil, they are rejected.
	Async *asyncq.Queue
	// Brokers are those that sources can consume. Nil means none.
	Brokers broker.Directory
	Log     *slog.Logger
	// Tap, if set, receives every step of the core, on the core's goroutine. It is for recording and replay.
	Tap func(now time.Time, ev *zonesched.Event, acts []zonesched.Action)
}

// withDefaults replaces the optional functions that are nil.
func (d Deps) withDefaults() Deps {
	if d.Linked == nil {
		d.Linked = func(context.Context) error { return nil }
	}
	if d.LinkLoad == nil {
		d.LinkLoad = func() *api.LinkLoad { return nil }
	}
	if d.Connected == nil {
		d.Connected = func() bool { return true }
	}
	if d.Cuts == nil {
		d.Cuts = func() uint64 { return 0 }
	}
	return d
}
