package allinone

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/daemons/renewal"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// meteredCatalogInterval is the catalog_every of a metered site. An announcement still starts a pull.
const meteredCatalogInterval = 10 * time.Minute

// hub returns the link of a site's server.
func (c *Config) hub() servers.Hub {
	proxy, _ := servers.ParseProxy(c.HubProxy) // nil without one; Validate has checked it
	return servers.Hub{
		Addresses: c.Hub, Credentials: c.file(FileHub), Proxy: proxy, TLSFirst: c.HubTLSFirst,
		Joined: c.place().Confined(), Metered: c.Metered,
	}
}

func (c *Config) isStandalone() bool {
	_, err := os.Stat(c.file(FileStandalone))
	return err == nil && c.place().Confined() && c.Serves()
}

// followAddress lets the only machine of a site start with another address than the configured one, or with none: no
// other machine needs it. It sets Listen, and returns the host at which the gateway listens.
func (c *Config) followAddress() string {
	const all = "0.0.0.0"
	ip := net.ParseIP(c.Address)
	if ip == nil || !canListen(at(c.Address, 0)) {
		c.Listen = defaultAddress
		return all
	}
	// In a trial, other machines run on the same host, and need the same port at their addresses. They may start later.
	sharesHost := ip.IsLoopback() || slices.ContainsFunc(c.Hub, isOnThisHost) || !canListen(at(all, c.Ports.Gateway))
	if sharesHost {
		return c.Listen
	}
	return all
}

// isOnThisHost reports whether HOST:PORT has an IP address of this host. Loopback does not count: it may be a tunnel.
func isOnThisHost(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return ip != nil && !ip.IsLoopback() && canListen(at(host, 0))
}

func canListen(address string) bool {
	ln, err := net.Listen("tcp", address)
	return err == nil && ln.Close() == nil
}

// acceptRenewals makes the daemons of a joined site's machine use certificates that can be renewed over the link.
func (c *Config) acceptRenewals() error {
	store := &renewal.Store{
		Installed: c.Files, CA: c.file(FileCA), Names: []string{FileCert}, Dir: filepath.Join(c.Dir, "certificates"),
	}
	servedBy := &c.Node.Store
	if c.Runs(RoleScheduler) {
		store.Names = append(store.Names, FileGatewayCert)
		servedBy = &c.Scheduler.Store
	}
	if err := store.Sync(); err != nil {
		return err
	}
	c.certificates = store
	servedBy.Certificates = store.Exchange
	for _, files := range []*ops.TLSFiles{&c.Scheduler.HTTP.TLS, &c.Scheduler.Etcd.TLS, &c.Node.HTTP.TLS} {
		files.Cert = store.Path(files.Cert)
	}
	return nil
}

// watchSiteFiles makes one daemon report the files that the machine itself reloads.
func (c *Config) watchSiteFiles() {
	reloads := map[string]func() error{}
	if c.certificates != nil {
		reloads["the certificates in "+c.Files] = c.certificates.Sync
	}
	if file := c.file(FileHub); c.Serves() && c.Site != "" {
		reloads[file] = func() error { return servers.CheckSeed(file) }
	}
	if c.Runs(RoleScheduler) {
		c.Scheduler.Store.Reloads = reloads
	} else {
		c.Node.Store.Reloads = reloads
	}
}
