//go:build integration

package chaos

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// cluster has two zones, each with two schedulers and two nodes, a coordinator, and the servers that they need. Each
// is a process of its own. The options site, edge and regions give it machines that run "rubato site" instead.
type cluster struct {
	options
	dir        string
	rubato     string // the program with which the cluster starts
	current    string // the program of this version
	function   string
	servers    *process
	nats       string // URL
	natsAuth   []nats.Option
	etcd       string // URL
	global     *process
	zones      []*zone
	links      []*relay.Relay      // of the edge site
	hubServers []*process          // with regions, one in each
	hosts      map[string]*machine // network namespaces, by name
	loads      int                 // that were started
	wan        wan                 // with distant regions
	network    string              // with siblings, see randomNetwork
	trust      *tls.Config         // with siblings
}

type options struct {
	release string // the commit with which the cluster starts; empty for this version
	site    bool   // one zone on three machines that run "rubato site"
	edge    int    // the machines of a joined site, which is the first zone, beside a hub of three
	regions bool   // three regions, each with one such machine, and with one server of the hub
	distant bool   // the links between the regions have the delays of regionRTTs
	brokers string // the setting of the first zone's schedulers
	apart   bool   // each scheduler of the first zone has its own network namespace
	small   bool   // the disk of NATS is small
	secrets bool   // the schedulers have a key for secrets
	full    bool   // the first zone has more calls than slots, so it forwards some to the second one
	homes   bool   // the two zones are siblings, with home zones
	// day: three servers and further machines, whose load has all kinds of calls; or nil.
	day *dayLayout
	// siblings is the number of zones of one region, each with one machine that runs "rubato site".
	siblings int
	// copies of the function share the calls, and each takes 0.3 s to start.
	copies int
	// wholeSlots: a call takes a whole slot of a "rubato site". By default, calls that only sleep never fill its node.
	wholeSlots bool
	// nodesLive: no node fails in this test. So schedulers wait longer for one: on a busy machine, a node could be silent for
	// so long that its calls run again elsewhere.
	nodesLive bool
}

type zone struct {
	name       string
	schedulers []*process
	gateways   []string   // URLs, of the schedulers in order
	machines   []*machine // of the schedulers, if they are apart
	nodes      []*process
	token      string
	http       *http.Client
	nats       string        // URL, if the zone has its own server
	natsAuth   []nats.Option // if that has its own accounts
	lost       bool          // with its disks, so that nothing is promised for its calls
}

// at returns a client that begins with the given gateway, and fails over to the next n-1.
func (z *zone) at(first, n int) *client.Client {
	var urls []string
	for i := range n {
		urls = append(urls, z.gateways[(first+i)%len(z.gateways)])
	}
	c, err := client.New(urls, client.WithHTTPClient(z.http), client.WithToken(z.token))
	if err != nil {
		panic(err) // the URLs are made here
	}
	return c
}

func newZone(name string, config *tls.Config) *zone {
	transport := &http.Transport{MaxIdleConnsPerHost: 64, TLSClientConfig: config}
	return &zone{name: name, http: &http.Client{Transport: transport}}
}

// slots of each node. Calls mostly sleep, so there can be more than cores.
const slots = 8

func newCluster(t *testing.T, o options) *cluster {
	t.Helper()
	dir, err := os.MkdirTemp("", "rubato-chaos-*")
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{options: o, dir: dir}
	t.Cleanup(func() {
		if t.Failed() {
			for _, p := range c.processes() {
				t.Log(p.tail())
			}
		}
		if err := c.stop(); err != nil {
			t.Error(err)
		}
	})
	c.current, c.function = progtest.Rubato(t), progtest.Function(t, "test/chaos/testdata/ledger")
	if c.rubato = c.current; o.release != "" {
		c.rubato = progtest.Release(t, o.release)
	}
	start := c.startDaemons
	switch {
	case o.site:
		start = c.startMachines
	case o.edge > 0:
		start = c.startEdge
	case o.siblings > 0:
		start = c.startSiblings
	case o.day != nil:
		start = c.startDay
	case o.regions:
		start = c.startRegions
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	if err := all(c.processes(), (*process).up); err != nil {
		t.Fatal(err)
	}
	if err := all(c.zones, (*zone).awaitReady); err != nil {
		t.Fatal(err)
	}
	if err := c.deploy(); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *cluster) processes() []*process {
	var out []*process
	for _, z := range c.zones {
		out = append(append(out, z.schedulers...), z.nodes...)
	}
	out = append(out, c.hubServers...)
	for _, p := range []*process{c.global, c.servers} { // last, because the others need them
		if p != nil {
			out = append(out, p)
		}
	}
	return out
}

func (c *cluster) stop() error {
	for _, p := range c.processes() { // the state is of no use any more, so nothing needs to end in order
		if p.cmd != nil && p.cmd.Process != nil {
			p.kill()
		}
	}
	for _, z := range c.zones {
		for _, m := range z.machines {
			m.remove()
		}
	}
	c.wan.close()
	for _, m := range c.hosts {
		m.remove()
	}
	for _, link := range c.links {
		link.Close()
	}
	var err error
	if c.small {
		err = syscall.Unmount(c.disk(), 0)
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// host is the address that the daemons listen on.
func (c *cluster) host() string {
	if c.apart {
		return hub
	}
	return "127.0.0.1"
}

// address returns a free address on a machine, or on that of the tests (nil).
func (c *cluster) address(m *machine) (string, error) {
	addr, err := freeport.Address()
	if err != nil {
		return "", err
	}
	_, port, err := net.SplitHostPort(addr)
	if m != nil {
		return net.JoinHostPort(m.addr, port), err
	}
	return net.JoinHostPort(c.host(), port), err
}

func (c *cluster) startDaemons() error {
	if err := c.serve(); err != nil {
		return err
	}
	raft, err := c.address(nil)
	if err != nil {
		return err
	}
	if c.global, _, err = c.daemon("global", "global", nil, fmt.Sprintf(
		"raft:\n  id: g1\n  bind: %s\n  dir: %s\n  peers:\n    g1: %[1]s\n", raft, filepath.Join(c.dir, "raft"),
	)); err != nil {
		return err
	}
	key := filepath.Join(c.dir, "secrets.key")
	if err := keyring.Generate().Write(key); err != nil {
		return err
	}
	names, tiers := []string{"edge", "core"}, []string{"edge", "core"}
	if c.homes {
		names, tiers = []string{"east", "west"}, []string{"core", "core"}
	}
	for k, name := range names {
		z := newZone(name, nil)
		c.zones = append(c.zones, z)
		for i := range 2 {
			id := fmt.Sprintf("%s-s%d", name, i+1)
			var m *machine
			if c.apart && len(c.zones) == 1 {
				if m, err = newMachine(i); err != nil {
					return err
				}
				z.machines = append(z.machines, m)
			}
			yaml := fmt.Sprintf("etcd:\n  endpoints: [%q]\ngateway:\n  auth: \"off\"\n"+
				"zone:\n  zone: %s\n  tier: %s\n  region: r1\n  name: %s\n  dir: %s\n",
				c.etcd, name, tiers[k], id, filepath.Join(c.dir, id))
			if c.secrets {
				yaml += "  secrets_key_file: " + key + "\n"
			}
			scheduler := ""
			if c.homes {
				scheduler += "    home_zones: true\n"
			}
			if c.nodesLive {
				scheduler += "    node_timeout: " + clustertest.NodeTimeout + "\n"
			}
			if name == "core" && c.release == "" { // a probe could fail with the first zone, and no call of this one may
				scheduler += "    forward_for_speed: false\n"
			}
			if scheduler != "" {
				yaml += "  scheduler:\n" + scheduler
			}
			if len(c.zones) == 1 {
				yaml += c.brokers
			}
			p, url, err := c.daemon("zone", id, m, yaml)
			if err != nil {
				return err
			}
			z.schedulers, z.gateways = append(z.schedulers, p), append(z.gateways, url)
		}
		for i := range 2 {
			id := fmt.Sprintf("%s-n%d", name, i+1)
			p, _, err := c.daemon("node", id, nil, fmt.Sprintf(
				"node:\n  zone: %s\n  name: %s\n  dir: %s\n  node:\n    slots: %d\n    memory_mb: 4096\n",
				name, id, filepath.Join(c.dir, id), slots,
			))
			if err != nil {
				return err
			}
			z.nodes = append(z.nodes, p)
		}
	}
	return nil
}

// daemon writes a daemon's configuration and starts it.
func (c *cluster) daemon(kind, name string, m *machine, yaml string) (p *process, url string, err error) {
	listen, err := c.address(m)
	if err != nil {
		return nil, "", err
	}
	file := filepath.Join(c.dir, name+".yaml")
	yaml = fmt.Sprintf("nats:\n  urls: [%q]\nhttp:\n  listen: %s\n%s", c.nats, listen, yaml)
	if err := os.WriteFile(file, []byte(yaml), 0o600); err != nil {
		return nil, "", err
	}
	p = &process{
		name: name, program: c.rubato, args: []string{kind, "--config", file}, machine: m,
		log: filepath.Join(c.dir, name+".log"), ready: "http://" + listen + "/readyz",
	}
	return p, "http://" + listen, p.start()
}

// ledger is the file in which the function writes down its executions.
func (c *cluster) ledger() string { return filepath.Join(c.dir, "ledger") }

// clientEnv is the environment of a command at the first gateway.
func (c *cluster) clientEnv() []string {
	z := c.zones[0]
	if c.edge > 0 { // a joined site cannot deploy
		z = c.zones[1]
	}
	env := append(os.Environ(), "RUBATO_SERVER="+z.gateways[0])
	if z.token != "" {
		env = append(env, "RUBATO_TOKEN="+z.token, "RUBATO_CA="+c.admin("ca.pem"))
	}
	return env
}

// deploy deploys the function and calls it at every gateway.
func (c *cluster) deploy() error {
	for i := range c.copies + 1 { // the copies come first, so every gateway that serves the original has them
		args := []string{"deploy", "ledger"}
		if i < c.copies {
			args = []string{"deploy", c.ledgerName(i), "--env", "START=300ms"}
		}
		if err := c.deployLedger(args...); err != nil {
			return err
		}
	}
	if c.day != nil {
		if err := c.deployVariants(); err != nil {
			return err
		}
	}
	for _, z := range c.zones {
		if err := z.serving(); err != nil {
			return err
		}
	}
	return nil
}

// deployLedger runs a deploy command that lacks the code and the common settings.
func (c *cluster) deployLedger(args ...string) error {
	if c.edge > 0 {
		args = append(args, "--anywhere=false")
	}
	cmd := exec.Command(c.rubato, append(args, c.function, "--memory", "64", "--env", "LEDGER="+c.ledger(),
		"--isolation", "process")...) // the function writes to a file of the test
	cmd.Env = c.clientEnv()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("deploy: %w\n%s", err, out)
	}
	return nil
}

// awaitReady waits until each gateway is ready, with all nodes of the zone.
func (z *zone) awaitReady() error {
	nodes := cmp.Or(len(z.nodes), len(z.schedulers)) // the machines of a site have a node each
	for i, url := range z.gateways {
		ready := func() error { return clustertest.Ready(context.Background(), z.at(i, 1), nodes) }
		if err := poller.Wait("ready at "+url, ready); err != nil {
			return err
		}
	}
	return nil
}

// serving waits until the zone is ready, and every gateway has served a call.
func (z *zone) serving() error {
	if err := z.awaitReady(); err != nil {
		return err
	}
	for i, url := range z.gateways {
		if err := poller.Wait("serving at "+url, func() error {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_, err := z.at(i, 1).Invoke(ctx, client.Invocation{Function: "ledger", Payload: []byte(`{"key":"warm"}`)})
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// leader returns the number of the scheduler that leads the zone, as one of the living says.
func (z *zone) leader() (int, error) {
	lead := -1
	err := poller.Wait("led: "+z.name, func() error {
		var errs []error
		for i := range z.gateways {
			if z.schedulers[i].ended() {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			var v admin.ZoneView
			if err := z.at(i, 1).Look(ctx, "zone", &v); err != nil {
				errs = append(errs, err)
				continue
			}
			for k, p := range z.schedulers {
				if p.name == v.Leader && !p.ended() {
					lead = k
					return nil
				}
			}
			errs = append(errs, fmt.Errorf("%s says that %q leads", z.schedulers[i].name, v.Leader))
		}
		return errors.Join(errs...)
	})
	return lead, err
}
