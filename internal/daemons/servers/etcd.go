package servers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
)

func (s *Servers) startEtcd(ctx context.Context, cfg Config, log *slog.Logger) error {
	ec, err := s.etcdConfig(ctx, cfg, log)
	if err != nil {
		return fmt.Errorf("servers etcd: %w", err)
	}
	type start struct {
		etcd *embed.Etcd
		err  error
	}
	started := make(chan start, 1)
	go func() { // ends without a result after a fatal error
		defer func() { // etcd panics if its log has no valid record
			cause := recover()
			if cause != nil {
				s.failure.set("etcd", fmt.Sprintf("%v; see \"A disk is damaged\" in docs/guides/troubleshooting.md", cause))
			}
		}()
		e, err := embed.StartEtcd(ec)
		started <- start{e, err}
	}()
	select {
	case st := <-started:
		if s.etcd = st.etcd; st.err != nil {
			return fmt.Errorf("servers etcd: %w%s", st.err, advice(st.err.Error(), cfg.Dir))
		}
	case <-s.failure.gone:
		return s.failure.err
	}
	s.EtcdURL = ec.AdvertiseClientUrls[0].String()
	if len(cfg.Peers) < 2 {
		// A single member is ready in a moment. Stopped before it has stored its membership, it would never start again.
		ctx = context.WithoutCancel(ctx)
	}
	late := time.NewTicker(startTimeout)
	defer late.Stop()
	for {
		select {
		case <-s.etcd.Server.ReadyNotify():
			s.watcher.Go(s.watchEtcd)
			return nil
		case <-s.failure.gone:
			return s.failure.err
		case err := <-s.etcd.Err():
			return fmt.Errorf("servers etcd: %w (%s)", err, replacedAdvice)
		case <-ctx.Done():
			return ctx.Err()
		case <-late.C:
			if len(cfg.Peers) < 2 {
				return fmt.Errorf("servers etcd: %w: not ready after %v", api.ErrUnavailable, startTimeout)
			}
			log.Warn("waiting for a majority of the machines with servers",
				"machines", strings.Join(slices.Sorted(maps.Keys(cfg.Peers)), " "))
		}
	}
}

const replacedAdvice = "if another machine has replaced this server, keep this one off"

// watchEtcd stops the machine once etcd learns that its member was removed. Otherwise a replaced server that returns
// from a partition would run a second coordinator and NATS server with its successor's name.
func (s *Servers) watchEtcd() {
	select {
	case <-s.etcd.Server.StopNotify():
		s.failure.set("etcd", "it has stopped; "+replacedAdvice)
	case <-s.watcher.Ctx.Done():
	}
}

// EtcdClient returns a client that calls this machine's etcd directly. It needs no address, certificate or clock.
func (s *Servers) EtcdClient() *clientv3.Client { return v3client.New(s.etcd.Server) }

func (s *Servers) etcdConfig(ctx context.Context, cfg Config, log *slog.Logger) (*embed.Config, error) {
	c := embed.NewConfig()
	c.Dir = filepath.Join(cfg.Dir, "etcd")
	// Only fatal errors are logged: etcd logs others even when it stops normally.
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(s.failure.etcdLog())
	// Otherwise any web page that is opened on this machine could read and write as JSON.
	c.EnableGRPCGateway = false
	c.UserHandlers = map[string]http.Handler{
		diskPath: http.HandlerFunc(s.serveDisk), statePath: http.HandlerFunc(s.serveState),
		successorPath: http.HandlerFunc(s.serveSuccessor),
	}
	if len(cfg.Peers) < 2 {
		// A single member can have a short election timeout. With a longer one, a lease of 2 s would live longer.
		c.TickMs, c.ElectionMs = 100, 500
	}
	if len(cfg.Peers) == 0 {
		addr, err := freeport.Address() // etcd does not accept an open listener
		if err != nil {
			return nil, err
		}
		client := []url.URL{{Scheme: "http", Host: addr}}
		c.ListenClientUrls, c.AdvertiseClientUrls = client, client
		c.ListenPeerUrls = nil // it has no peers, and whoever reaches that port can write, too
		return c, nil
	}
	c.Name, c.AutoCompactionMode, c.AutoCompactionRetention = cfg.Name, embed.CompactorModePeriodic, "1h"
	scheme := "http"
	if cfg.TLS.Enabled() {
		scheme = "https"
		c.ClientTLSInfo = transport.TLSInfo{
			CertFile: cfg.TLS.Cert, KeyFile: cfg.TLS.Key, TrustedCAFile: cfg.TLS.CA, ClientCertAuth: true,
			// A machine may connect from another address than the one in its certificate.
			SkipClientSANVerify: true,
		}
		c.PeerTLSInfo = c.ClientTLSInfo
	}
	at := func(host string, port int) []url.URL { return []url.URL{{Scheme: scheme, Host: address(host, port)}} }
	here := cfg.Peers[cfg.Name]
	c.ListenClientUrls, c.AdvertiseClientUrls = at(cfg.Listen, cfg.Ports.Etcd), at(here, cfg.Ports.Etcd)
	c.ListenPeerUrls, c.AdvertisePeerUrls = at(cfg.Listen, cfg.Ports.EtcdPeers), at(here, cfg.Ports.EtcdPeers)
	var all []string
	for _, name := range slices.Sorted(maps.Keys(cfg.Peers)) {
		all = append(all, name+"="+cfg.url(name, cfg.Ports.EtcdPeers))
	}
	c.InitialCluster = strings.Join(all, ",")
	if _, err := os.Stat(filepath.Join(c.Dir, "member")); errors.Is(err, os.ErrNotExist) && len(cfg.Peers) > 1 {
		joins, err := rejoin(ctx, cfg, log)
		if err != nil {
			return nil, err
		}
		if joins {
			c.ClusterState = embed.ClusterStateFlagExisting
		}
	}
	return c, nil
}

// url returns the URL of one of etcd's ports on a machine.
func (c *Config) url(name string, port int) string {
	if c.TLS.Enabled() {
		return "https://" + address(c.Peers[name], port)
	}
	return "http://" + address(c.Peers[name], port)
}

func (c *Config) otherURLs(port int) (urls []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Peers)) {
		if name != c.Name {
			urls = append(urls, c.url(name, port))
		}
	}
	return urls
}
