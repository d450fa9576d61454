//go:build integration

package chaos

import (
	"bytes"
	"context"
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

	"github.com/rubato-faas/rubato/coordinator"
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
	for i := range addresses {
		addresses[i] = fmt.Sprint(network, i+1)
		args = append(args, fmt.Sprintf("main-%d=%s", i+1, addresses[i]))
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
	hub, shop := c.zones[0], randomNetwork()+"9"
	if err := all(hub.schedulers, (*process).up); err != nil {
		return err
	}
	if err := c.init("add", "--site", "shop", "shop-1="+shop, "--tenants", "main"); err != nil {
		return err
	}
	file := filepath.Join(c.dir, "shop-1", "site.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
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
		leaf := address + ":7422"
		if !bytes.Contains(text, []byte(leaf)) {
			return fmt.Errorf("%s does not name the hub as %s", file, leaf)
		}
		c.links = append(c.links, relay.New(ln, leaf))
		text = bytes.Replace(text, []byte(leaf), []byte(ln.Addr().String()), 1)
	}
	if err := os.WriteFile(file, append(text, c.brokers...), 0o600); err != nil {
		return err
	}
	_, err = c.startZone("shop", shop)
	slices.Reverse(c.zones)
	return errors.Join(err, hub.awaitZone("shop"))
}

// awaitZone waits until the coordinators have a report of a zone.
func (z *zone) awaitZone(name string) error {
	return poller.Wait("zone "+name+" reports", func() error {
		var s struct{ Zones []coordinator.ZoneStatus }
		err := z.at(0, 1).Look(context.Background(), "zones", &s)
		if !slices.ContainsFunc(s.Zones, func(z coordinator.ZoneStatus) bool { return z.Name == name }) {
			return fmt.Errorf("zones %+v: %w", s.Zones, err)
		}
		return nil
	})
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

// startZone starts the machines ZONE-1, ZONE-2 and so on. It returns the configuration that trusts them.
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
	return &process{
		name: name, program: c.rubato, ready: "https://" + address + ":7070/readyz", tls: trust, machine: c.hosts[name],
		args: []string{"site", "--config", filepath.Join(c.dir, name, "site.yaml"), "--slots", fmt.Sprint(slots)},
		log:  filepath.Join(c.dir, name+".log"),
	}
}
