package servers

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/api"
)

// tlsSeconds limits a TLS handshake. The server's default of 2 s is short for a small machine that is just starting.
const tlsSeconds = 10

// maxStore limits the sum of the limits of all streams. It reserves no disk. Each zone adds up to 9 GiB by default,
// and api.MaxZones of them must fit.
const maxStore = 16 << 40

// maxCatchupBytes limits the unacknowledged data that a server sends to replicas that catch up. The pings of a route
// wait behind that data. With the default of 64 MiB, they close any route below about 100 Mbit/s, again and again. The
// price is that a replica gets at most this much per round trip.
const maxCatchupBytes = 1 << 20

// NATS is the embedded NATS server, across its restarts. It is safe for concurrent use.
type NATS struct {
	current atomic.Pointer[server.Server]
	port    int // for clients; 0 before the first start
}

// InProcessConn implements nats.InProcessConnProvider. It fails during a restart.
func (n *NATS) InProcessConn() (net.Conn, error) { return n.current.Load().InProcessConn() }

// Varz returns the server's metrics.
func (n *NATS) Varz(o *server.VarzOptions) (*server.Varz, error) { return n.current.Load().Varz(o) }

func (n *NATS) stop() {
	if ns := n.current.Load(); ns != nil {
		ns.Shutdown()
		ns.WaitForShutdown()
	}
}

// startNATS starts the NATS server, or its successor on the same port.
func (s *Servers) startNATS(cfg Config) error {
	opts, err := natsOptions(cfg)
	if err == nil {
		err = addLink(opts, cfg)
	}
	if err != nil {
		return fmt.Errorf("servers nats: %w", err)
	}
	s.useTunnels(opts)
	addOpenLinks(opts, cfg.Links)
	opts.LeafNode.TLSConfig = s.announced.replyingToProbes(opts.LeafNode.TLSConfig)
	opts.Port = cmp.Or(s.NATS.port, opts.Port)
	s.accounts.mu.Lock() // until this server is the current one, so that it misses no revocation
	defer s.accounts.mu.Unlock()
	s.accounts.managed = s.accounts.trust(opts)
	ns, err := server.NewServer(opts)
	if err == nil && s.accounts.managed {
		err = s.accounts.applyLocked(ns)
	}
	if err != nil {
		return fmt.Errorf("servers nats: %w", err)
	}
	defer s.NATS.current.Store(ns) // clients must not connect before the streams are open
	ns.SetLoggerV2(natsLog{s.failure}, false, false, false)
	ns.Start() // returns also after a fatal error
	if s.failure.Err() == nil && !ns.ReadyForConnections(startTimeout) && s.failure.Err() == nil {
		return fmt.Errorf("servers nats: %w: not ready after %v", api.ErrUnavailable, startTimeout)
	}
	if len(cfg.Links) > 0 && s.failure.Err() == nil { // NATS does this itself only if there is no other account
		if err := ns.GlobalAccount().EnableJetStream(nil, nil); err != nil {
			return fmt.Errorf("servers nats: %w", err)
		}
	}
	if at, ok := ns.Addr().(*net.TCPAddr); ok && s.NATS.port == 0 {
		s.NATS.port, s.NATSURL = at.Port, ns.ClientURL()
	}
	return s.failure.Err()
}

func natsOptions(cfg Config) (*server.Options, error) {
	o := &server.Options{}
	if cfg.Accounts != "" {
		var err error
		if o, err = server.ProcessConfigFile(cfg.Accounts); err != nil {
			return nil, err
		}
	}
	o.ServerName, o.Host, o.Port = cfg.Name, cfg.Listen, server.RANDOM_PORT
	o.JetStream, o.StoreDir = true, cfg.natsDir()
	// A 202 promises that the call is on disk. By default, the server syncs only every two minutes.
	o.SyncAlways = true
	// Each new subscription with a wildcard searches the server's cache of subjects, while no message is routed. When
	// thousands of nodes connect at once, that takes so long that healthy nodes and leaders count as lost.
	o.NoSublistCache = true
	// CONNECT contains the permissions. Those of an edge site grow with the regions, beyond the default of 4 KiB.
	o.MaxControlLine = cmp.Or(o.MaxControlLine, 64<<10)
	o.NoSigs, o.NoLog, o.JetStreamMaxMemory, o.JetStreamMaxStore = true, true, 1<<30, maxStore
	if cfg.TLS.Enabled() {
		files := cfg.TLS
		files.CA = "" // users authenticate with their credentials
		var err error
		if o.TLSConfig, err = files.Server(); err != nil {
			return nil, err
		}
		o.TLS, o.TLSTimeout = true, tlsSeconds
	}
	if len(cfg.Peers) == 0 {
		return o, nil
	}
	o.Port, o.ClientAdvertise = cfg.Ports.NATS, address(cfg.Peers[cfg.Name], cfg.Ports.NATS)
	if len(cfg.Peers) == 1 {
		return o, nil
	}
	c := &o.Cluster
	c.Name, c.Host, c.Port = "rubato", cfg.Listen, cfg.Ports.NATSPeers
	c.Advertise = address(cfg.Peers[cfg.Name], cfg.Ports.NATSPeers)
	// While the route to a silent server is open, that server gets its share of the reads. By default that is a minute.
	c.PingInterval = cmp.Or(c.PingInterval, o.PingInterval, linkPing)
	c.MaxPingsOut = cmp.Or(c.MaxPingsOut, o.MaxPingsOut, linkMissed)
	o.JetStreamMaxCatchup = cmp.Or(o.JetStreamMaxCatchup, maxCatchupBytes)
	for name, addr := range cfg.Peers {
		if name != cfg.Name {
			o.Routes = append(o.Routes, &url.URL{Scheme: "nats-route", Host: address(addr, cfg.Ports.NATSPeers)})
		}
	}
	if cfg.TLS.Enabled() {
		both, err := cfg.TLS.Server()
		if err != nil {
			return nil, err
		}
		both.RootCAs = both.ClientCAs
		c.TLSConfig, c.TLSTimeout = both, tlsSeconds
	}
	return o, nil
}
