//go:build integration

package chaos

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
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

// startEdge follows docs/guides/edge.md. The site reaches the hub through a relay.
func (c *cluster) startEdge() error {
	network := randomNetwork()
	center, shop := network+"1", network+"2"
	if err := c.init("main-1=" + center); err != nil {
		return err
	}
	if err := c.init("add", "--site", "shop", "shop-1="+shop); err != nil {
		return err
	}
	ln, err := net.Listen("tcp", center+":0") // the hub's certificate has this address
	if err != nil {
		return err
	}
	leaf, file := center+":7422", filepath.Join(c.dir, "shop-1", "site.yaml")
	c.link = relay.New(ln, leaf)
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if !strings.Contains(string(text), leaf) {
		return fmt.Errorf("%s does not name the hub as %s", file, leaf)
	}
	text = []byte(strings.Replace(string(text), leaf, c.link.Addr(), 1) + c.brokers)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	if _, err := c.startZone("shop", shop); err != nil {
		return err
	}
	_, err = c.startZone("main", center)
	return err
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
	env, err := os.ReadFile(filepath.Join(c.dir, "client.env"))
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
