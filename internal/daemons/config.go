// Package daemons assembles the daemons. It connects a coordinator, a scheduler or a node to NATS, the object store
// and etcd, and runs it; cmd/global, cmd/zone and cmd/node call it. It also runs a whole cluster in one process,
// with embedded NATS and etcd servers, for `rubato up` and tests. It decides nothing about calls. Each daemon owns
// its goroutines and stops when its context is done.
package daemons

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/spool"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/nodeagent/noded"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache"
	"github.com/rubato-faas/rubato/internal/sandbox/wasm"
	"github.com/rubato-faas/rubato/messaging/natsbus"
	"github.com/rubato-faas/rubato/messaging/nearbus"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// LogConfig sets how a daemon logs.
type LogConfig struct {
	Level  string `koanf:"level" doc:"log level: debug, info, warn or error"`
	Format string `koanf:"format" doc:"log format: text or json"`
}

func (c LogConfig) validate() error {
	_, err := ops.NewLogger(io.Discard, c.Level, c.Format)
	return invalid("log", err)
}

// invalid wraps err with the name of a setting. It returns nil if err is nil.
func invalid(setting string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s: %w", api.ErrInvalid, setting, err)
}

// StoreConfig names the buckets: for objects and artifacts, for large payloads and results, and for models.
type StoreConfig struct {
	Objects jsstore.Config `koanf:"objects"`
	// Results expires objects by age, so that a failed daemon leaks none.
	Results jsstore.Config `koanf:"results"`
	Models  jsstore.Config `koanf:"models"`
	// Wait for the buckets until another daemon has created them. Nodes of `rubato site` lack the permission.
	Wait bool `koanf:"-"`
	// NoRepair leaves the discard policy of Results as it is. Nodes lack the permission to change it.
	NoRepair bool `koanf:"-"`
	// Disks are those of the embedded NATS servers. With external ones, it is nil.
	Disks servers.Disks `koanf:"-"`
	// Inspect checks the data of the embedded NATS servers for "rubato doctor". With external ones, it is nil.
	Inspect servers.Inspector `koanf:"-"`
	// Certificates is set for one daemon of each machine of a joined site.
	Certificates CertificateStore `koanf:"-" json:"-"`
	// Credentials returns those of the machine, for health checks. It is nil outside of "rubato site".
	Credentials func() *api.Credentials `koanf:"-" json:"-"`
	// Reloads has, by name, the loaders of files that belong to the machine. The health check reports those that fail.
	Reloads map[string]func() error `koanf:"-" json:"-"`
}

func (c *StoreConfig) validate() error {
	return errors.Join(c.Objects.Validate(), c.Results.Validate(), c.Models.Validate())
}

// DefaultStores has the buckets that all daemons of a cluster share.
func DefaultStores() StoreConfig {
	s := StoreConfig{Objects: jsstore.DefaultConfig(), Results: jsstore.DefaultConfig(), Models: jsstore.DefaultConfig()}
	s.Objects.Bucket, s.Results.Bucket, s.Models.Bucket = "rubato_objects", "rubato_results", "rubato_models"
	s.Objects.MaxBytes, s.Results.MaxBytes, s.Models.MaxBytes = 64<<30, 16<<30, 4<<30
	s.Results.TTL, s.Results.DropOldest, s.Results.NoConsumer = 2*time.Hour, true, true
	return s
}

// siteModelsTTL is the TTL of model parts at a site. Those of the shared model stay at the hub, and can be copied
// again. No coordinator deletes the others.
const siteModelsTTL = 24 * time.Hour

// at returns the stores of a site. Buckets of different sites must have different names: otherwise, what one site
// writes would be stored at the others, too.
func (c StoreConfig) at(site string) StoreConfig {
	if site != "" {
		for _, b := range []*jsstore.Config{&c.Objects, &c.Results, &c.Models} {
			b.Bucket += "_" + site
		}
		c.Models.TTL = cmp.Or(c.Models.TTL, siteModelsTTL)
	}
	return c
}

// checkSite accepts the name of a site, or "" for the hub.
func checkSite(name string) error {
	if name == "" {
		return nil
	}
	return servers.CheckSite(name)
}

// resultSlack is how much longer a result must be kept than the record that names it. The record may be written later,
// after the election of a new leader.
const resultSlack = 15 * time.Minute

// checkResults rejects a bucket that deletes results while their records can still be read.
func checkResults(ttl, keep time.Duration) error {
	if want := max(keep, 2*api.MaxTimeout) + resultSlack; ttl > 0 && ttl < want {
		return fmt.Errorf("%w: store.results: the bucket drops results after %v: want at least %v with async.keep %v; "+
			"change the maximum age of the bucket, or remove the bucket", api.ErrInvalid, ttl, want, keep)
	}
	return nil
}

// EtcdConfig is the connection to etcd, which elects the leaders of zones.
type EtcdConfig struct {
	Endpoints []string     `koanf:"endpoints" doc:"etcd client URLs; https:// with etcd.tls"`
	User      string       `koanf:"user" doc:"etcd user name"`
	Password  string       `koanf:"password" secret:"true" doc:"etcd password"`
	TLS       ops.TLSFiles `koanf:"tls"`
	// TTL is that of the leader's lease, in whole seconds. A failed leader is replaced after this time at the latest.
	TTL time.Duration `koanf:"ttl" doc:"TTL of the leader's lease, in whole seconds; bounds failover time"`
	// Generation is the first part of epochs (see api.Epoch).
	Generation uint64 `koanf:"generation" doc:"raise on all schedulers after restoring etcd; never lower it"`
	// InProcess replaces Endpoints and TLS if the only member runs in this process.
	InProcess func() *clientv3.Client `koanf:"-" json:"-"`
}

func (c *EtcdConfig) validate() error {
	v := api.Validator{Prefix: "etcd."}
	v.Require(len(c.Endpoints) > 0, "endpoints: want at least one")
	for _, e := range c.Endpoints { // etcd's client would ignore the TLS settings without an error
		v.Require(!c.TLS.Enabled() || !strings.HasPrefix(e, "http://"), "endpoints: %s with etcd.tls: want https://", e)
	}
	v.Require(c.TTL >= time.Second && c.TTL%time.Second == 0, "ttl %v: want whole seconds, at least one", c.TTL)
	v.Require(c.Generation >= 1, "generation: want at least 1")
	v.Add(invalid("etcd.tls", c.TLS.Validate(false)))
	return v.Err()
}

// HTTPConfig sets how a daemon listens for HTTP.
type HTTPConfig struct {
	Listen string       `koanf:"listen" doc:"HOST:PORT for /healthz, /readyz, /metrics and a scheduler's gateway"`
	TLS    ops.TLSFiles `koanf:"tls"`
	// MaxConns limits open connections. Further clients wait without a response. So on a scheduler it must be larger
	// than gateway.max_in_flight: then a full gateway can still respond with 429.
	MaxConns int `koanf:"max_conns" doc:"connection limit (more clients wait); must exceed gateway.max_in_flight"`
	// Linger is how long a scheduler still serves calls at shutdown, while /readyz returns 503, so that load balancers
	// notice. Other daemons do not have it.
	Linger time.Duration `koanf:"linger" doc:"schedulers only: time to keep serving at shutdown while not ready, 0-1h"`
}

func (c HTTPConfig) validate() error {
	v := api.Validator{Prefix: "http."}
	_, _, err := net.SplitHostPort(c.Listen)
	v.Require(c.Listen == "" || err == nil, "listen %q: want host:port", c.Listen)
	v.Require(c.MaxConns >= 1, "max_conns %d: want at least 1", c.MaxConns)
	v.Require(c.Linger >= 0 && c.Linger <= time.Hour, "linger %v: want 0-1h", c.Linger)
	v.Add(invalid("http.tls", c.TLS.Validate(true)))
	return v.Err()
}

func (c HTTPConfig) noLinger() error {
	if c.Linger != 0 {
		return fmt.Errorf("%w: http.linger %v: only schedulers have this setting", api.ErrInvalid, c.Linger)
	}
	return nil
}

// ZoneConfig is the configuration of rubato-zone.
type ZoneConfig struct {
	// Site is the edge site of this scheduler, which has dedicated NATS and etcd servers and a link to the hub.
	Site     string               `koanf:"site" doc:"edge site of this scheduler; empty at the hub"`
	SiteRole api.SiteRole         `koanf:"site_role" doc:"region at a trusted site, control at a hub without nodes"`
	Log      LogConfig            `koanf:"log"`
	NATS     natsbus.Config       `koanf:"nats"`
	Joined   bool                 `koanf:"-"` // Site is a joined site, which needs "rubato site"
	Near     *nearbus.Hub         `koanf:"-"` // set if all daemons of the cluster share a process
	Etcd     EtcdConfig           `koanf:"etcd"`
	Store    StoreConfig          `koanf:"store"`
	Async    asyncq.Config        `koanf:"async"`
	Spool    spool.Config         `koanf:"spool"`
	HTTP     HTTPConfig           `koanf:"http"`
	Gateway  gateway.Config       `koanf:"gateway"`
	Zone     zoned.Config         `koanf:"zone"`
	Models   gateway.ModelsConfig `koanf:"models"`

	// Brokers are those that sources can consume. They must be equal on all schedulers of the zone.
	Brokers []broker.Config `koanf:"brokers" doc:"brokers for sources, each {name, kind, addresses, tenants, ...}"`
	// Servers are further addresses of the cluster's servers, each HOST:PORT. No broker can have one.
	Servers []string `koanf:"-"`
}

// DefaultZoneConfig has defaults for everything except the names of the zone and the scheduler.
func DefaultZoneConfig() ZoneConfig {
	return ZoneConfig{
		Log: LogConfig{"info", "text"}, NATS: natsbus.DefaultConfig(), Etcd: defaultEtcd(), Store: DefaultStores(),
		Spool: spool.DefaultConfig(),
		Async: asyncq.DefaultConfig(), HTTP: defaultHTTP("127.0.0.1:7070"), Gateway: gateway.DefaultConfig(),
		Zone: zoned.DefaultConfig(), Models: gateway.DefaultConfig().Models,
	}
}

func defaultHTTP(listen string) HTTPConfig { return HTTPConfig{Listen: listen, MaxConns: 20000} }

func defaultEtcd() EtcdConfig {
	return EtcdConfig{Endpoints: []string{"http://127.0.0.1:2379"}, TTL: 2 * time.Second, Generation: 1}
}

// Validate reports all errors at once.
func (c *ZoneConfig) Validate() error {
	var v api.Validator
	v.Add(checkSite(c.Site), c.Log.validate(), checkNATS(&c.NATS), c.Store.validate(), c.Etcd.validate(),
		c.HTTP.validate(), c.Async.Validate(), c.Zone.Validate(), c.Gateway.Validate(), c.Models.Validate(),
		c.Spool.Validate(), checkResults(c.Store.Results.TTL, c.Async.Keep), c.SiteRole.Check(c.Site))
	v.Require(int64(c.HTTP.MaxConns) > c.Gateway.MaxInFlight, "http.max_conns %d: want more than gateway.max_in_flight "+
		"(%d), so that a full gateway can still respond", c.HTTP.MaxConns, c.Gateway.MaxInFlight)
	v.Add(broker.ValidateAll(c.Brokers, c.ownServers()))
	_, err := ops.LoadCertificates(c.Gateway.Certificates)
	v.Add(invalid("gateway.certificates", err))
	v.Require(len(c.Gateway.Certificates) == 0 || c.HTTP.TLS.Enabled(),
		"gateway.certificates: want http.tls, too, which turns on HTTPS and has the certificate for all other names")
	return v.Err()
}

// tlsFiles returns all certificates that a scheduler uses.
func (c *ZoneConfig) tlsFiles() []ops.TLSFiles {
	files := []ops.TLSFiles{c.HTTP.TLS, c.Etcd.TLS, ops.TLSFiles(c.NATS.TLS)}
	for _, cert := range slices.Sorted(maps.Keys(c.Gateway.Certificates)) {
		files = append(files, ops.TLSFiles{Cert: cert, Key: c.Gateway.Certificates[cert]})
	}
	for _, b := range c.Brokers {
		files = append(files, b.TLS.TLSFiles)
	}
	return files
}

// NodeConfig is the configuration of rubato-node.
type NodeConfig struct {
	// Site must be that of the zone's schedulers.
	Site  string         `koanf:"site" doc:"edge site of the node's zone; empty at the hub"`
	Log   LogConfig      `koanf:"log"`
	NATS  natsbus.Config `koanf:"nats"`
	Near  *nearbus.Hub   `koanf:"-"` // as in ZoneConfig
	Store StoreConfig    `koanf:"store"`
	HTTP  HTTPConfig     `koanf:"http"`
	Node  noded.Config   `koanf:"node"`
	// Hook lets benchmarks replace what the node runs on. It is nil in production.
	Hook func(noded.Deps) noded.Deps `koanf:"-"`
	// Dev tells sandboxes that the node is that of "rubato dev", whose data may be lost.
	Dev bool `koanf:"-"`
	// NoPrestart is for benchmarks with many nodes in one process, and no function in Python.
	NoPrestart bool `koanf:"-"`
	// Ephemeral means that a failed node is replaced, not repaired.
	Ephemeral bool `koanf:"ephemeral" doc:"the node is one of a pool, so its loss is no problem for rubato doctor"`
	// NoDiskProbe spares flash cards the wear.
	NoDiskProbe bool `koanf:"no_disk_probe" doc:"do not test the disk by writes (default on a site's only server)"`
	// Attach makes the node stand for a model server. It then runs no functions, and needs no privileges.
	Attach attached.Config `koanf:"attach"`
	// CompileWorkers is how many threads compile one WASM module.
	CompileWorkers int `koanf:"compile_workers" doc:"threads that compile one WASM module"`

	RestrictionsConfig `koanf:",squash"`
	// Closed are servers and ranges that isolated functions cannot reach. Servers and NATS.URLs are always blocked.
	Closed []string `koanf:"closed" doc:"HOST:PORT addresses and CIDR ranges blocked for isolated functions, besides NATS"`
	// Servers are the addresses of the cluster's servers, each HOST:PORT, where "rubato site" knows them.
	Servers []string `koanf:"-"`
	// AcceleratorDevices is process.Config.AcceleratorDevices. Narrow it to run one node per GPU on a machine.
	AcceleratorDevices []string `koanf:"accelerator_devices" doc:"devices for functions that request an accelerator"`
	AcceleratorFiles   []string `koanf:"accelerator_files" doc:"driver files for images that request an accelerator"`
	// SharedPaths is process.Config.SharedPaths.
	SharedPaths []string `koanf:"shared_paths" doc:"paths or globs that isolated functions can read; not for images"`
	// GVisor is process.Config.GVisor.
	GVisor string `koanf:"gvisor" doc:"path or name of runsc, to run all process functions in gVisor; empty is off"`
	// S3Stores are for functions that opt in with api.Extras.S3.
	S3Stores []s3cache.Store `koanf:"s3_stores" doc:"S3 stores to cache, each {name, url, ca_file, tenants}"`
}

// DefaultNodeConfig has defaults for everything except the names of the zone and the node.
func DefaultNodeConfig() NodeConfig {
	stores := DefaultStores()
	stores.NoRepair = true
	return NodeConfig{
		Log: LogConfig{"info", "text"}, NATS: natsbus.DefaultConfig(), Store: stores,
		HTTP: defaultHTTP("127.0.0.1:7090"), Node: noded.DefaultConfig(), CompileWorkers: wasm.DefaultConfig().CompileWorkers,
		AcceleratorDevices: process.DefaultConfig().AcceleratorDevices, RestrictionsConfig: defaultRestrictions(),
	}
}

// Validate reports all errors at once.
func (c *NodeConfig) Validate() error {
	var v api.Validator
	v.Add(checkSite(c.Site), c.Log.validate(), checkNATS(&c.NATS), c.Store.validate(), c.HTTP.validate(),
		c.HTTP.noLinger(), c.Node.Validate(), c.Attach.Validate(),
		process.CheckPaths("accelerator_devices", c.AcceleratorDevices), process.CheckPaths("shared_paths", c.SharedPaths))
	v.Add(process.CheckPaths("accelerator_files", c.AcceleratorFiles), invalid("s3_stores", CheckS3Stores(c.S3Stores)))
	v.Require(c.GVisor == "" || c.Node.Node.Accelerator == "" || c.Attach.Enabled(),
		"gvisor: functions get no devices there; remove it or node.node.accelerator")
	v.Require(c.CompileWorkers >= 1, "compile_workers %d: want at least 1", c.CompileWorkers)
	v.Add(c.validateRestrictions())
	return v.Err()
}

// CheckS3Stores also reads the stores' CA files.
func CheckS3Stores(stores []s3cache.Store) error {
	errs := []error{s3cache.ValidateStores(stores)}
	for _, s := range stores {
		if s.CAFile != "" {
			_, err := s.Roots()
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// process returns the configuration of the node's process runtime.
func (c *NodeConfig) process(log *slog.Logger) process.Config {
	p := process.DefaultConfig()
	p.Dir, p.Log = filepath.Join(c.Node.Dir, "process"), log
	p.Restrictions = c.restrictions()
	p.Closed, p.AcceleratorDevices, p.SharedPaths = c.closed(), c.AcceleratorDevices, c.SharedPaths
	p.AcceleratorFiles = c.AcceleratorFiles
	p.GVisor = c.GVisor
	return p
}

// closed returns the addresses that are blocked for isolated functions.
func (c *NodeConfig) closed() []string {
	return slices.Concat(c.Closed, c.Servers, hostPorts(c.NATS.URLs, natsPort))
}

// checkNATS also reads the files for the connection. Otherwise --validate would not find a missing file.
func checkNATS(c *natsbus.Config) error {
	errs := []error{c.Validate()}
	for _, f := range []struct{ key, path string }{
		{"creds_file", c.CredsFile}, {"nkey_seed_file", c.NKeySeedFile},
		{"tls.ca", c.TLS.CA}, {"tls.cert", c.TLS.Cert}, {"tls.key", c.TLS.Key},
	} {
		if f.path != "" {
			_, err := os.ReadFile(f.path)
			errs = append(errs, invalid("nats."+f.key, err))
		}
	}
	return errors.Join(errs...)
}

// RaftConfig sets how a coordinator reaches the others.
type RaftConfig struct {
	ID        string            `koanf:"id" doc:"ID of this coordinator; cannot change"`
	Bind      string            `koanf:"bind" doc:"HOST:PORT to bind for Raft traffic"`
	Peers     map[string]string `koanf:"peers" doc:"addresses of all coordinators by ID, including this one"`
	Dir       string            `koanf:"dir" doc:"directory for the Raft log, vote and snapshots"`
	TLS       ops.TLSFiles      `koanf:"tls"`
	Heartbeat time.Duration     `koanf:"heartbeat" doc:"time without a leader before a follower starts an election"`
	Election  time.Duration     `koanf:"election" doc:"time a candidate waits for votes; caps the default heartbeat"`
	Lease     time.Duration     `koanf:"lease" doc:"time a leader continues without a quorum; 0s uses heartbeat"`
}

// GlobalConfig is the configuration of rubato-global.
type GlobalConfig struct {
	Log           LogConfig      `koanf:"log"`
	NATS          natsbus.Config `koanf:"nats"`
	Store         StoreConfig    `koanf:"store"`
	HTTP          HTTPConfig     `koanf:"http"`
	Raft          RaftConfig     `koanf:"raft"`
	PoolLimit     int            `koanf:"pool_limit" doc:"maximum number of trees in the shared model"`
	PlanInterval  time.Duration  `koanf:"plan_every" doc:"interval for planning the shares that zones may forward"`
	MergeInterval time.Duration  `koanf:"merge_every" doc:"minimum interval between merges into the shared model"`
	HubKeyFile    string         `koanf:"hub_key_file" doc:"hub key file, equal on coordinators and hub schedulers"`

	NamesPerFunction int `koanf:"names_per_function" doc:"names for each function that a tenant may have; 0: no limit"`
}

// DefaultGlobalConfig has defaults for everything except the coordinator's id, directory and peers.
func DefaultGlobalConfig() GlobalConfig {
	g := globald.DefaultConfig()
	return GlobalConfig{
		Log: LogConfig{"info", "text"}, NATS: natsbus.DefaultConfig(), Store: DefaultStores(),
		HTTP: defaultHTTP("127.0.0.1:7080"),
		Raft: RaftConfig{
			Heartbeat: g.Raft.Heartbeat, Election: g.Raft.Election, Lease: g.Raft.Lease, Bind: "127.0.0.1:7081",
		},
		PoolLimit: g.PoolLimit, PlanInterval: g.Planner.PlanInterval, MergeInterval: g.Planner.MergeInterval,
	}
}

func (c *GlobalConfig) daemon() globald.Config {
	g := globald.DefaultConfig()
	r := &g.Raft
	r.ID, r.Bind, r.Peers, r.Dir = c.Raft.ID, c.Raft.Bind, c.Raft.Peers, c.Raft.Dir
	r.Heartbeat, r.Election, r.Lease = c.Raft.Heartbeat, c.Raft.Election, c.Raft.Lease
	g.PoolLimit, g.Planner.PlanInterval, g.Planner.MergeInterval = c.PoolLimit, c.PlanInterval, c.MergeInterval
	g.Planner.StaleAfter = max(g.Planner.StaleAfter, 2*c.PlanInterval)
	g.Planner.MergeTimeout = max(g.Planner.MergeTimeout, c.MergeInterval)
	g.HubKeyFile, g.NamesPerFunction = c.HubKeyFile, c.NamesPerFunction
	return g
}

// Validate reports all errors at once.
func (c *GlobalConfig) Validate() error {
	g := c.daemon()
	return errors.Join(
		c.Log.validate(), checkNATS(&c.NATS), c.Store.validate(), c.HTTP.validate(), c.HTTP.noLinger(), g.Validate(),
		// Coordinators are clients and servers of each other.
		invalid("raft.tls", c.Raft.TLS.Validate(false)), invalid("raft.tls", c.Raft.TLS.Validate(true)),
	)
}
