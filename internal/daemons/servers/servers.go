// Package servers runs a NATS server with JetStream and an etcd in this process. `rubato up` and tests run them
// standalone on loopback; `rubato site` clusters those of three or five machines. An edge site has dedicated servers,
// which connect to a hub. The package knows nothing of zones and calls.
package servers

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/nearest"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/servers/fsck"
)

// Config describes the servers of one machine.
type Config struct {
	// Dir has the data of both servers.
	Dir string
	// Listen is the IP address to listen on.
	Listen string
	// Name is this machine's name, and Peers has the addresses of all machines with servers, by name. The names must
	// not change. Without Peers, the servers are standalone and take free ports.
	Name  string
	Peers map[string]string
	Ports Ports
	// TLS secures all connections. Clients of etcd and other servers need a certificate of the same authority.
	TLS ops.TLSFiles
	// Accounts is a configuration file of NATS with the accounts. Without it, access is unrestricted.
	Accounts string
	// Account is the public key of the daemons' account among them. Without it, nobody can be revoked.
	Account string
	// Domain is the JetStream domain of these servers: a name that neither the hub nor another site has. Streams of
	// other domains are reached by it. Without links to others, none is needed. It can be added later.
	Domain string
	// Hub makes these servers those of a site that can lose its link to the hub.
	Hub Hub
	// Links are the accounts of joined sites on servers without Accounts: all at the hub, and its own at a site.
	Links []string
	// OnDamage says what happens to damaged NATS data at the start. Empty means DamageWait.
	OnDamage string
	// Waiting, if set, is called with the reason while Start keeps NATS stopped because of damage.
	Waiting func(reason string) `json:"-"`
}

func (c *Config) natsDir() string { return filepath.Join(c.Dir, "nats") }

// Ports are the TCP ports of the servers, equal on all machines.
type Ports struct {
	NATS      int `koanf:"nats" doc:"NATS client port, for all machines"`
	NATSPeers int `koanf:"nats_peers" doc:"NATS cluster port, for servers"`
	Etcd      int `koanf:"etcd" doc:"etcd client port, for schedulers"`
	EtcdPeers int `koanf:"etcd_peers" doc:"etcd peer port, for servers"`
	// Leaf is where a hub accepts the servers of its sites. If 0, it accepts none.
	Leaf int `koanf:"sites" doc:"at the hub: NATS leaf node port for edge sites, usually 7422; 0 accepts none"`
}

// DefaultPorts are those that NATS and etcd usually have.
func DefaultPorts() Ports { return Ports{NATS: 4222, NATSPeers: 6222, Etcd: 2379, EtcdPeers: 2380} }

// Loopback returns the configuration of standalone servers, on free ports of 127.0.0.1 and without accounts.
func Loopback(dir string) Config { return Config{Dir: dir, Listen: "127.0.0.1", Name: "rubato"} }

// Servers are the running servers of one machine.
type Servers struct {
	NATS    *NATS
	NATSURL string
	EtcdURL string

	cfg      Config
	accounts *accounts
	etcd     *embed.Etcd
	stored   []*member // etcd's members before this start
	failure  *failure
	machine  string // its name in errors
	disk     disk
	watcher  *tasks.Group
	problem  atomic.Pointer[wire.Remark] // damage that is not dealt with; usually nil

	announced announcements
	tunnels   []*tunnel // in the order of Hub.Addresses, or none
}

// startTimeout limits the start of each server, without the wait for other machines.
const startTimeout = 20 * time.Second

// Start starts both servers. With Peers it returns when etcd has a majority; until then it waits for other machines.
// With damaged NATS data, it also waits until the other replicas can replace it.
func Start(ctx context.Context, cfg Config, log *slog.Logger) (*Servers, error) {
	if err := os.MkdirAll(cfg.natsDir(), 0o700); err != nil {
		return nil, fmt.Errorf("servers: %w", err)
	}
	if len(cfg.Hub.Addresses) > 1 && cfg.Hub.Proxy == nil {
		cfg.Hub.Addresses = nearest.Addresses(nearest.Measure(ctx, cfg.Hub.Addresses...))
	}
	accounts, err := newAccounts(&cfg)
	if err != nil {
		return nil, fmt.Errorf("servers: %w", err)
	}
	s := &Servers{
		NATS: &NATS{}, cfg: cfg, failure: newFailure(cfg.Dir, log), machine: cfg.Name,
		disk: disk{dir: cfg.natsDir(), log: log}, watcher: tasks.NewGroup(), accounts: accounts,
	}
	if host, err := os.Hostname(); err == nil && len(cfg.Peers) == 0 {
		s.machine = host
	}
	joins, err := s.checkMembers(ctx)
	if err != nil {
		return nil, fmt.Errorf("servers: %w", err)
	}
	s.disk.manageReserve()
	err = s.repairStore(ctx, cfg, log)
	if err != nil {
		err = fmt.Errorf("servers check NATS data: %w", err)
	} else {
		err = s.startTunnels(log)
	}
	if err == nil && joins && s.etcd == nil { // wait for a majority: empty NATS servers would outvote the last with data
		err = s.startEtcd(ctx, cfg, log)
	}
	if err == nil {
		err = s.startNATS(cfg)
	}
	if err == nil {
		s.watcher.Go(func() { s.watchDisk(s.watcher.Ctx, cfg, log) })
	}
	if err == nil && s.etcd == nil {
		err = s.startEtcd(ctx, cfg, log)
	}
	if err == nil {
		err = s.watchLinks(log)
	}
	if err != nil {
		s.Stop()
		return nil, err
	}
	log.Debug("embedded servers started", "nats", s.NATSURL, "etcd", s.EtcdURL)
	return s, nil
}

// Broken is closed when a server has a fatal error. Err then has the reason, and the caller should call Stop.
func (s *Servers) Broken() <-chan struct{} { return s.failure.gone }

// Err returns the fatal error of a server, or nil.
func (s *Servers) Err() error { return s.failure.Err() }

// Stop stops both servers. After a fatal error, etcd may never stop, because its goroutines wait for the failed one.
func (s *Servers) Stop() {
	s.watcher.Close()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if s.etcd == nil {
			return
		}
		select {
		case <-s.etcd.Server.ReadyNotify():
		default: // it waits for other machines, and Close would wait for that, too
			s.etcd.Server.Stop()
		}
		s.etcd.Close()
	}()
	select {
	case <-ended:
	case <-s.failure.gone:
		select {
		case <-ended:
		case <-time.After(brokenTimeout):
		}
	}
	ns := s.NATS.current.Load()
	storing := ns != nil && ns.Running() && ns.JetStreamEnabled()
	s.NATS.stop()
	if storing && !s.failure.noSpace.Load() { // a failed write may have left a part of a record
		if err := fsck.Seal(s.cfg.storeDir()); err != nil {
			s.failure.log.Warn("the next start checks the NATS data as after a crash", "err", err)
		}
	}
}

// brokenTimeout is how long Stop waits for etcd after a fatal error.
const brokenTimeout = 2 * time.Second

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
