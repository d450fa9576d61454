package allinone

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/renewal"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/nodeagent/peers"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// Config is one machine's configuration. Most installations need only the settings above Log.
type Config struct {
	Name    string            `koanf:"name" doc:"machine name; cannot change (default: the host name)"`
	Address string            `koanf:"address" doc:"fixed address for peers (default: from servers, or 127.0.0.1)"`
	Servers map[string]string `koanf:"servers" doc:"addresses of the 1, 3 or 5 servers by name; names cannot change"`
	Zone    string            `koanf:"zone" doc:"zone of this machine"`
	Tier    string            `koanf:"tier" doc:"tier of the zone: edge or core"`
	Region  string            `koanf:"region" doc:"region of the zone; unless local, core zones with it are siblings"`
	Roles   []string          `koanf:"roles" doc:"daemons to run besides any servers: scheduler, node"`
	// Site makes this a machine of an edge site, whose servers are not those of the hub. A site has no coordinators.
	Site string   `koanf:"site" doc:"edge site of this machine; empty at the hub"`
	Hub  []string `koanf:"hub" doc:"on a site's servers: the hub's servers, as HOST:PORT with their ports.sites"`
	// HubProxy is a setting, since HTTPS_PROXY may be set on machines whose link must stay direct.
	HubProxy    string `koanf:"hub_proxy" secret:"true" doc:"HTTP proxy for the link, as http://[USER:PASSWORD@]HOST:PORT"`
	HubTLSFirst bool   `koanf:"hub_tls_first" doc:"begin the link with TLS, for firewalls that pass nothing else"`
	Metered     bool   `koanf:"metered" doc:"at a joined site: save traffic; changes then take up to a minute to arrive"`
	// SiteRole is written by `rubato init --region`.
	SiteRole api.SiteRole `koanf:"site_role" doc:"region at a trusted site, control at a hub without nodes"`
	// Joined is written by `rubato init add --tenants`.
	Joined bool `koanf:"joined" doc:"the site has its own keys, and reaches the hub through a relay"`
	// Slots and MemoryMB are what the node offers to functions.
	Slots    int `koanf:"slots" doc:"call slots of the node, 1-4096 (default: the number of cores)"`
	MemoryMB int `koanf:"memory_mb" doc:"memory for sandboxes, in MB (default: 75 % of the machine's)"`
	// ByUse is node.node.by_use of the node. It is off by default, so that files of older releases keep their meaning.
	ByUse bool `koanf:"by_use" doc:"usage-based accounting of memory and slots; rubato init enables it"`
	// Express with false turns node.node.express off. Otherwise that has its own default.
	Express bool `koanf:"express" doc:"run short calls beside long ones, if slots are at least the cores"`
	// Class and Tags describe the node, see nodeagent.Config.
	Class string   `koanf:"class" doc:"hardware class of equally fast nodes (default: from CPU, accelerator, quota)"`
	Tags  []string `koanf:"tags" doc:"labels that functions can require, such as ssd; at most 16"`
	// Attach are model servers. Each gets one more node, whatever the roles are. Key files are relative to Files.
	Attach []daemons.Attachment `koanf:"attach" doc:"each {url, name, api_key_file, memory_mb, parallel, aliases}"`
	Models gateway.ModelsConfig `koanf:"models"`
	// S3Stores are node.s3_stores. CA files are relative to Files.
	S3Stores []s3cache.Store `koanf:"s3_stores" doc:"S3 stores to cache, each {name, url, ca_file, tenants}"`
	// Brokers are scheduler.brokers. Their files are relative to Files.
	Brokers []broker.Config `koanf:"brokers" doc:"brokers for sources, each {name, kind, addresses, tenants, ...}"`
	// Dir and Files are beside the configuration file by default.
	Dir    string            `koanf:"dir" doc:"state directory (default: data, next to the config file)"`
	Files  string            `koanf:"files" doc:"directory of certificates and credentials (default: the config file's)"`
	Listen string            `koanf:"listen" doc:"IP address to bind (default: address, or 0.0.0.0 if that is a name)"`
	Log    daemons.LogConfig `koanf:"log"`
	Ports  Ports             `koanf:"ports"`
	// Peers is written by `rubato init`.
	Peers bool `koanf:"peers" doc:"let the zone's nodes fetch code and large inputs from each other, at ports.peers"`
	// OnDamage is meant for one start. See servers.DamageWait.
	OnDamage string `koanf:"on_damage" doc:"for damaged NATS data: wait for intact replicas, replace it now, or salvage"`
	// Store must be equal on all machines.
	Store daemons.StoreConfig `koanf:"store"`

	// The daemons' own settings. Derive sets them, and the sources may change them.
	Coordinator daemons.GlobalConfig `koanf:"coordinator"`
	Scheduler   daemons.ZoneConfig   `koanf:"scheduler"`
	Node        daemons.NodeConfig   `koanf:"node"`

	certificates *renewal.Store // nil unless acceptRenewals has run
}

// Ports are TCP ports, equal on all machines.
type Ports struct {
	servers.Ports   `koanf:",squash"`
	Raft            int `koanf:"raft" doc:"Raft port of coordinators"`
	Gateway         int `koanf:"gateway" doc:"gateway port, for callers"`
	CoordinatorHTTP int `koanf:"coordinator_http" doc:"health check and metrics port of the coordinator"`
	NodeHTTP        int `koanf:"node_http" doc:"health check and metrics port of the node"`
	Peers           int `koanf:"peers" doc:"port at which nodes fetch from each other, with peers"`
	Health          int `koanf:"health" doc:"plain HTTP port for the whole machine's health checks and metrics; 0 is off"`
}

// The names of roles.
const (
	RoleScheduler = "scheduler"
	RoleNode      = "node"
)

const defaultAddress = "127.0.0.1"

// FirstTenant is the tenant of the token that `rubato init` creates.
const FirstTenant = "main"

// Names of the files in Config.Files. Accounts and the .creds files are for NATS.
const (
	FileCA          = "ca.pem"
	FileCert        = "cert.pem"
	FileKey         = "key.pem"
	FileTokens      = "tokens.yaml"
	FileAccounts    = "nats.conf"
	FileCoordinator = "coordinator.creds"
	FileScheduler   = "scheduler.creds"
	FileNode        = "node.creds"
	FileHub         = "hub.creds" // of a site's servers, at the hub
	// The gateways of a joined site have a second certificate, for callers.
	FileGatewayCert = "gateway.pem"
	FileGatewayKey  = "gateway.key"
	// FileStandalone marks the only machine of a joined site. It is no setting, so that a later
	// join file can take it back.
	FileStandalone = "standalone"
)

// CredentialFiles are the files with NATS users.
var CredentialFiles = []string{FileCoordinator, FileScheduler, FileNode, FileHub}

// DefaultConfig is for a standalone machine that listens only on loopback.
func DefaultConfig() Config {
	c := Config{
		Zone: "main", Tier: "core", Region: api.DefaultRegion, Roles: []string{RoleScheduler, RoleNode},
		OnDamage: servers.DamageWait, Express: true,
		Log: daemons.LogConfig{Level: "info", Format: "text"},
		Ports: Ports{
			Ports: servers.DefaultPorts(), Raft: 7081, Gateway: 7070, CoordinatorHTTP: 7080, NodeHTTP: 7090,
			Peers: peers.DefaultPort,
		},
		Store: daemons.DefaultStores(), Coordinator: daemons.DefaultGlobalConfig(),
		Scheduler: daemons.DefaultZoneConfig(), Node: daemons.DefaultNodeConfig(),
		Models: gateway.ModelsConfig{Tenant: FirstTenant},
	}
	// JetStream reserves these sizes, and a machine of a small site has a small disk.
	c.Store.Objects.MaxBytes, c.Store.Results.MaxBytes, c.Store.Models.MaxBytes = 8<<30, 4<<30, 1<<30
	c.Scheduler.Async.MaxBytes, c.Scheduler.Async.MaxRecordBytes = 1<<30, 1<<30
	return c
}

func (c *Config) place() places.Place { return places.New(c.Site, c.SiteRole, c.Joined) }

// Serves reports whether this machine runs the servers.
func (c *Config) Serves() bool { return c.Servers[c.Name] != "" }

// Coordinates reports whether this machine runs a coordinator.
func (c *Config) Coordinates() bool { return c.Serves() && c.place().IsHub() }

// Runs reports whether this machine has a role.
func (c *Config) Runs(role string) bool { return slices.Contains(c.Roles, role) }

// TLS returns the files of this machine's certificate.
func (c *Config) TLS() ops.TLSFiles {
	files := ops.TLSFiles{CA: c.file(FileCA), Cert: c.file(FileCert), Key: c.file(FileKey)}
	if c.certificates != nil {
		files.Cert = c.certificates.Path(files.Cert)
	}
	return files
}

func (c *Config) file(name string) string { return filepath.Join(c.Files, name) }

func at(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Derive sets what follows from the settings of the machine. file is the configuration file, or empty.
func (c *Config) Derive(file string) error {
	listenIsSet := c.Listen != ""
	pooled, err := c.setDefaults(file)
	if err != nil {
		return err
	}
	gatewayHost := c.Listen
	if !listenIsSet && c.isStandalone() {
		gatewayHost = c.followAddress()
	}
	replicas := min(len(c.Servers), 3)
	c.Store.Objects.Replicas, c.Store.Results.Replicas, c.Store.Models.Replicas = replicas, replicas, replicas
	tls := c.TLS()
	serverTLS := ops.TLSFiles{Cert: tls.Cert, Key: tls.Key} // callers need no certificate
	var nats, etcd, closed []string
	peers := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(c.Servers)) {
		nats = append(nats, "tls://"+at(c.Servers[name], c.Ports.NATS))
		etcd = append(etcd, "https://"+at(c.Servers[name], c.Ports.Etcd))
		peers[name] = at(c.Servers[name], c.Ports.Raft)
		for _, port := range []int{c.Ports.NATSPeers, c.Ports.Etcd, c.Ports.EtcdPeers, c.Ports.Leaf, c.Ports.Raft} {
			closed = append(closed, at(c.Servers[name], port))
		}
	}

	if c.Listen == defaultAddress && c.Address != defaultAddress { // see followAddress
		for _, port := range []int{c.Ports.NATS, c.Ports.Etcd, c.Ports.EtcdPeers} {
			closed = append(closed, at(c.Listen, port))
		}
	}

	g := &c.Coordinator
	g.Log, g.Store, g.NATS.URLs, g.NATS.TLS.CA, g.NATS.CredsFile = c.Log, c.Store, nats, tls.CA, c.file(FileCoordinator)
	g.HTTP.Listen, g.HTTP.TLS = at(c.Listen, c.Ports.CoordinatorHTTP), serverTLS
	g.Raft.ID, g.Raft.Peers, g.Raft.Bind = c.Name, peers, at(c.Listen, c.Ports.Raft)
	g.Raft.Dir, g.Raft.TLS = filepath.Join(c.Dir, "coordinator"), tls

	s := &c.Scheduler
	s.Log, s.Store, s.NATS.URLs, s.NATS.TLS.CA, s.NATS.CredsFile = c.Log, c.Store, nats, tls.CA, c.file(FileScheduler)
	s.Etcd.Endpoints, s.Etcd.TLS, s.Async.Replicas = etcd, tls, replicas
	s.HTTP.Listen, s.HTTP.TLS, s.Gateway.TokensFile = at(gatewayHost, c.Ports.Gateway), serverTLS, c.file(FileTokens)
	s.Gateway.DomainTenant, s.Models, s.Zone.SecretsKeyFile = FirstTenant, c.Models, c.file(keyring.File)
	s.Zone.Zone, s.Zone.Tier, s.Zone.Region, s.Zone.Name = c.Zone, c.Tier, c.Region, c.Name
	s.Zone.Dir, s.Site, s.SiteRole = filepath.Join(c.Dir, "scheduler"), c.Site, c.SiteRole
	s.Brokers, s.Servers = c.brokers(), slices.Concat(closed, c.Hub)
	for _, name := range slices.Sorted(maps.Keys(c.Servers)) { // on a server, Run replaces the URLs of NATS
		s.Servers = append(s.Servers, at(c.Servers[name], c.Ports.NATS))
	}
	if c.place().Confined() {
		s.Joined, s.HTTP.TLS = true, ops.TLSFiles{Cert: c.file(FileGatewayCert), Key: c.file(FileGatewayKey)}
	}
	if c.Metered {
		s.Zone.Metered = true
		s.Zone.CatalogInterval = meteredCatalogInterval
	}
	if c.place().Trusted() {
		g.HubKeyFile, s.Zone.HubKeyFile = c.file(keyring.HubFile), c.file(keyring.HubFile)
	}

	n := &c.Node
	n.Log, n.Store, n.NATS.URLs, n.NATS.TLS.CA, n.NATS.CredsFile = c.Log, c.Store, nats, tls.CA, c.file(FileNode)
	n.HTTP.Listen, n.HTTP.TLS = at(c.Listen, c.Ports.NodeHTTP), serverTLS
	n.Node.Zone, n.Node.Name, n.Node.Dir = c.Zone, c.Name, filepath.Join(c.Dir, "node")
	n.Site, n.Servers, n.Ephemeral = c.Site, closed, pooled
	n.NoDiskProbe = c.Serves() && len(c.Servers) == 1
	n.Node.HandOver = c.freeHandOver()
	n.Store.Wait, n.Store.NoRepair = true, true
	n.Node.Node.Slots, n.Node.Node.MemoryMB, n.Node.Node.ByUse = c.Slots, c.MemoryMB, c.ByUse
	n.Node.Node.Class, n.Node.Node.Tags = c.Class, c.Tags
	n.Node.Peers = c.nodePeers()
	if c.Joined { // nobody may be able to reach a site that an upgrade stops, so only new join files raise it
		n.MinIsolation = api.IsolationProcess
	}
	n.S3Stores = slices.Clone(c.S3Stores)
	for i, store := range n.S3Stores {
		if store.CAFile != "" && !filepath.IsAbs(store.CAFile) {
			n.S3Stores[i].CAFile = c.file(store.CAFile)
		}
	}

	for _, to := range []*natsbus.Config{&g.NATS, &s.NATS, &n.NATS} {
		to.Inbox = ""
		if user, err := servers.ReadUser(to.CredsFile); err == nil { // Validate reports a file that cannot be read
			to.Inbox = "_INBOX." + user.Name // the prefix of the replies that this user may read
		}
	}
	return n.Derive(file)
}

// nodePeers returns the listener for other nodes. A machine of a pool learns its address when it connects to NATS.
func (c *Config) nodePeers() peers.Config {
	switch {
	case !c.Peers:
		return peers.Config{}
	case c.Address == defaultAddress && !c.Serves():
		return peers.Config{Listen: at("", c.Ports.Peers)}
	}
	return peers.Config{Listen: at(c.Listen, c.Ports.Peers), Advertise: at(c.Address, c.Ports.Peers)}
}

// brokers returns Brokers with the paths of their files.
func (c *Config) brokers() []broker.Config {
	brokers := slices.Clone(c.Brokers)
	for i := range brokers {
		for _, name := range brokers[i].Files() {
			if !filepath.IsAbs(*name) {
				*name = c.file(*name)
			}
		}
	}
	return brokers
}

// setDefaults sets the names, addresses and directories that are unset. pooled means that the machine is one of many
// with the same files.
func (c *Config) setDefaults(file string) (pooled bool, err error) {
	dir := filepath.Dir(file) // "." without a file
	pooled = c.Name == "" && c.Address == "" && len(c.Servers) > 0
	if c.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return false, fmt.Errorf("name: %w", err)
		}
		c.Name = c.nameOn(host)
	}
	c.Address = cmp.Or(c.Address, c.Servers[c.Name], defaultAddress)
	c.Files, c.Dir = cmp.Or(c.Files, dir), cmp.Or(c.Dir, filepath.Join(dir, "data"))
	if c.Listen == "" {
		if c.Listen = c.Address; net.ParseIP(c.Address) == nil {
			c.Listen = "0.0.0.0"
		}
	}
	if len(c.Servers) == 0 {
		c.Servers = map[string]string{c.Name: c.Address}
	}
	if c.Slots == 0 {
		c.Slots = runtime.GOMAXPROCS(0) // which respects the limit of a container
	}
	if c.MemoryMB == 0 {
		c.MemoryMB = memoryMB() * 3 / 4
	}
	return pooled && !c.Serves(), nil
}

// Validate reports all errors at once.
func (c *Config) Validate() error {
	var v api.Validator
	v.Add(api.CheckName("name", c.Name), api.CheckName("zone", c.Zone))
	n := len(c.Servers)
	v.Require(n == 1 || n == 3 || n == 5, "servers: %d machines: want one, three or five, so that a majority is clear", n)
	for name, addr := range c.Servers {
		v.Add(api.CheckName("servers", name), CheckAddress(addr))
	}
	v.Require(!c.Serves() || c.Servers[c.Name] == c.Address,
		"address %s: servers has %s for this machine", c.Address, c.Servers[c.Name])
	v.Require(net.ParseIP(c.Listen) != nil, "listen %q: want an IP address, like 0.0.0.0 for all", c.Listen)
	v.Require(c.Ports.Health >= 0 && c.Ports.Health <= 65535, "ports.health %d: want 0-65535", c.Ports.Health)
	for _, r := range c.Roles {
		v.Require(r == RoleScheduler || r == RoleNode, "roles: %q: want %s or %s", r, RoleScheduler, RoleNode)
	}
	v.Require(slices.Contains([]string{servers.DamageWait, servers.DamageReplace, servers.DamageSalvage}, c.OnDamage),
		"on_damage %q: want wait, replace or salvage", c.OnDamage)
	c.checkSite(&v)
	v.Require(len(c.Roles) > 0 || c.Serves() || len(c.Attach) > 0,
		"roles: this machine has nothing to do: want %s, %s or both", RoleScheduler, RoleNode)
	if err := cmp.Or(v.Err(), c.checkFiles()); err != nil {
		return err // the daemons' own errors would repeat these
	}
	if c.Coordinates() {
		v.Add(c.Coordinator.Validate())
	}
	if c.Runs(RoleScheduler) {
		v.Add(c.Scheduler.Validate())
	}
	if c.Runs(RoleNode) {
		v.Add(c.Node.Validate())
	}
	c.checkAttached(&v)
	return v.Err()
}

// checkSite checks the settings of sites and their hub.
func (c *Config) checkSite(v *api.Validator) {
	v.Add(c.SiteRole.Check(c.Site))
	v.Require(!c.Joined || c.Site != "" && c.SiteRole == "" && len(c.Servers) == 1,
		"joined: want an edge site with one server")
	v.Require(!c.Metered || c.Joined, "metered: want a joined site")
	if c.HubProxy != "" {
		_, err := servers.ParseProxy(c.HubProxy)
		v.Add(err)
	}
	if c.Site == "" {
		v.Require(len(c.Hub) == 0, "hub: only a machine with the setting site connects to a hub")
		return
	}
	v.Add(servers.CheckSite(c.Site))
	v.Require(c.Ports.Leaf == 0, "ports.sites %d: only machines without the setting site accept sites", c.Ports.Leaf)
	v.Require(!c.Serves() || len(c.Hub) > 0, "hub: want the addresses of the hub's servers, like 10.0.0.1:7422")
	for _, addr := range c.Hub {
		host, port, err := net.SplitHostPort(addr)
		n, perr := strconv.Atoi(port)
		v.Require(err == nil && perr == nil && n >= 1 && n <= 65535 && CheckAddress(host) == nil,
			"hub %q: want HOST:PORT, like 10.0.0.1:7422", addr)
	}
}

// hostName matches names of machines in DNS.
var hostName = regexp.MustCompile(`^[0-9A-Za-z]([0-9A-Za-z.-]*[0-9A-Za-z])?$`)

// CheckAddress reports whether s can be the address of a machine.
func CheckAddress(s string) error {
	if net.ParseIP(s) == nil && (!hostName.MatchString(s) || strings.Trim(s, "0123456789.") == "") {
		return fmt.Errorf("%w: address %q: want an IP address or a host name, without a port", api.ErrInvalid, s)
	}
	return nil
}

// checkFiles looks for the files of `rubato init`.
func (c *Config) checkFiles() error {
	want := []string{FileCA, FileCert, FileKey}
	if c.Serves() {
		want = append(want, FileAccounts)
		if c.Coordinates() {
			want = append(want, FileCoordinator)
		} else {
			want = append(want, FileHub)
		}
	}
	if c.Runs(RoleScheduler) {
		if c.Scheduler.Gateway.TokensFile != "" { // otherwise it has only the catalog's tokens
			want = append(want, FileTokens)
		}
		want = append(want, FileScheduler)
	}
	if c.Runs(RoleNode) || len(c.Attach) > 0 && !c.Runs(RoleScheduler) {
		want = append(want, FileNode)
	}
	var missing []string
	for _, name := range want {
		if _, err := os.Stat(c.file(name)); errors.Is(err, os.ErrNotExist) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: files: %s has no %s: \"rubato init\" makes them",
			api.ErrInvalid, c.Files, strings.Join(missing, ", "))
	}
	return nil
}
