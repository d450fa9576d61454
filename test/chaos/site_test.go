//go:build integration

package chaos

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/internal/base/relay"
)

// admin returns the path of a file that "rubato init" wrote for operators.
func (c *cluster) admin(name string) string { return filepath.Join(c.dir, "admin", name) }

// randomNetwork returns the start of loopback addresses. So each machine can have the default ports.
func randomNetwork() string { return fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)) }

// startMachines follows docs/guides/install.md.
func (c *cluster) startMachines() error {
	network := randomNetwork()
	args, addresses := []string{}, make([]string, 3)
	c.hosts = map[string]*machine{}
	for i := range addresses {
		name := fmt.Sprint("main-", i+1)
		addresses[i] = fmt.Sprint(network, i+1)
		if c.apart {
			m, err := newMachine(i)
			if err != nil {
				return err
			}
			c.hosts[name] = m
			addresses[i] = m.addr
		}
		args = append(args, name+"="+addresses[i])
	}
	if err := c.init(args...); err != nil {
		return err
	}
	trust, err := c.startZone("main", addresses...)
	if err != nil {
		return err
	}
	c.nats = "tls://" + addresses[0] + ":4222"
	c.natsAuth = []nats.Option{nats.Secure(trust.Clone()), nats.UserCredentials(c.admin("admin.creds"))}
	return nil
}

// startEdge follows docs/guides/edge.md: a joined site, whose link to each of the hub's three servers can be cut.
func (c *cluster) startEdge() error {
	if err := c.startMachines(); err != nil {
		return err
	}
	hub, network := c.zones[0], randomNetwork()
	if err := hub.awaitReady(); err != nil {
		return err
	}
	args := []string{"add", "--site", "shop", "--tenants", "main"}
	addresses := make([]string, c.edge)
	for i := range addresses {
		addresses[i] = fmt.Sprint(network, 9+i)
		args = append(args, fmt.Sprintf("shop-%d=%s", i+1, addresses[i]))
	}
	if err := c.init(args...); err != nil {
		return err
	}
	var detours []string // each of the hub's addresses for sites, followed by that of its link
	for i, p := range hub.schedulers {
		p.kill() // for the first site's port
		if err := errors.Join(p.start(), p.up()); err != nil {
			return err
		}
		address := strings.TrimSuffix(strings.TrimPrefix(hub.gateways[i], "https://"), ":7070")
		ln, err := net.Listen("tcp", address+":0") // the server's certificate has this address
		if err != nil {
			return err
		}
		c.links = append(c.links, relay.New(ln, address+":7422"))
		detours = append(detours, address+":7422", ln.Addr().String())
	}
	for i := range addresses {
		if err := c.join(fmt.Sprint("shop-", i+1), strings.NewReplacer(detours...)); err != nil {
			return err
		}
	}
	if _, err := c.startZone("shop", addresses...); err != nil {
		return err
	}
	slices.Reverse(c.zones)
	c.zones[0].nats = "tls://" + addresses[0] + ":4222"
	c.zones[0].natsAuth = []nats.Option{
		nats.RootCAs(filepath.Join(c.dir, "shop-1", "ca.pem")), nats.UserCredentials(c.admin("site-shop.creds")),
	}
	return nil
}

// join installs a machine of the site from nothing but the join file, and replaces the hub's addresses.
func (c *cluster) join(name string, detours *strings.Replacer) error {
	dir := filepath.Join(c.dir, name)
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	cmd := exec.Command(c.rubato, "site", "join", filepath.Join(c.dir, "shop.join"), "--machine", name, "--to", dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("site join: %w\n%s", err, out)
	}
	file := filepath.Join(dir, "site.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(detours.Replace(string(text))+c.brokers), 0o600)
}

// cutLinks cuts or heals the edge site's links.
func (c *cluster) cutLinks(cut bool) {
	for _, link := range c.links {
		link.Cut(cut)
	}
}

// init runs "rubato init".
func (c *cluster) init(args ...string) error {
	args = append([]string{"init", "--out", c.dir}, args...)
	if out, err := exec.Command(c.rubato, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("init: %w\n%s", err, out)
	}
	return nil
}

// startZone starts the machines ZONE-1, ZONE-2 and so on, which have schedulers. It returns the configuration
// that trusts them.
func (c *cluster) startZone(zone string, addresses ...string) (*tls.Config, error) {
	ca, err := os.ReadFile(c.admin("ca.pem"))
	if err != nil {
		return nil, err
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(ca)
	env, err := os.ReadFile(filepath.Join(c.dir, "client-"+zone+".env"))
	if errors.Is(err, os.ErrNotExist) {
		env, err = os.ReadFile(filepath.Join(c.dir, "client.env"))
	}
	if err != nil {
		return nil, err
	}
	z := newZone(zone, trust.Clone())
	_, z.token, _ = strings.Cut(string(env), "RUBATO_TOKEN=")
	z.token, _, _ = strings.Cut(z.token, "\n")
	c.zones = append(c.zones, z)
	for i, address := range addresses {
		p := c.siteProcess(fmt.Sprint(zone, "-", i+1), address, trust)
		z.schedulers, z.gateways = append(z.schedulers, p), append(z.gateways, "https://"+address+":7070")
		if err := p.start(); err != nil {
			return nil, err
		}
	}
	return trust, nil
}

// siteProcess returns the "rubato site" of a machine.
func (c *cluster) siteProcess(name, address string, trust *tls.Config) *process {
	args := []string{"site", "--config", filepath.Join(c.dir, name, "site.yaml"), "--slots", fmt.Sprint(slots)}
	if c.wholeSlots {
		args = append(args, "--by_use=false")
	}
	return &process{
		name: name, program: c.rubato, ready: "https://" + address + ":7070/readyz", tls: trust, machine: c.hosts[name],
		args: args, log: filepath.Join(c.dir, name+".log"),
	}
}
