//go:build largecatalog

package largecatalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

var coordinatorNames = []string{"coordinator-1", "coordinator-2", "coordinator-3"}

const (
	serversName = "servers"
	nodeName    = "node-1"
)

// cluster has one zone. Its daemons are processes with default settings, and have names like "scheduler-1".
type cluster struct {
	*provider
	t *testing.T
	// program is what the next daemon or command runs.
	program, dir  string
	http          *http.Client
	servers       serverURLs
	running       map[string]*process
	addresses     map[string]string // of the daemons' HTTP servers
	raftAddresses map[string]string
	// leader and standby are the zone's schedulers.
	leader, standby string
	// schedulerFlags are further settings of the schedulers.
	schedulerFlags []string
}

// newCluster writes the keys, and starts NATS and etcd.
func newCluster(t *testing.T, p *provider, program string) *cluster {
	needtest.Programs(t, "/bin/bash")
	dir, err := os.MkdirTemp(*parentDir, "rubato-large-catalog-")
	must(t, err)
	c := &cluster{
		provider: p, t: t, program: program, dir: dir, leader: "scheduler-1", standby: "scheduler-2",
		running: map[string]*process{}, addresses: map[string]string{}, raftAddresses: map[string]string{},
		http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}, Timeout: polltest.Timeout},
	}
	t.Cleanup(func() {
		c.shutDown()
		must(t, os.RemoveAll(c.data("")))
		if t.Failed() {
			t.Logf("the logs are in %s", dir)
			return
		}
		must(t, os.RemoveAll(dir))
	})
	must(t, os.MkdirAll(c.data(serversName), 0o700))
	must(t, p.secretsKey.Write(c.data("secrets.key")))
	must(t, keyring.NewHub(p.hubKey).Write(c.data("hub.key")))
	tokens := fmt.Appendf(nil, "- {token: %s, tenant: operations, operator: true}\n", p.operator)
	must(t, os.WriteFile(c.data("tokens.yaml"), tokens, 0o600))
	for _, name := range coordinatorNames {
		c.raftAddresses[name] = c.freeAddress()
	}
	self, err := os.Executable()
	must(t, err)
	c.start(serversName, self, "-servers", c.data(serversName))
	c.see("NATS and etcd are ready", func() error {
		text, err := os.ReadFile(filepath.Join(c.data(serversName), urlsFile))
		return errors.Join(err, json.Unmarshal(text, &c.servers))
	})
	return c
}

func (c *cluster) data(name string) string { return filepath.Join(c.dir, "data", name) }
func (c *cluster) url(name string) string  { return "http://" + c.addresses[name] }

func (c *cluster) freeAddress() string {
	address, err := freeport.Address()
	must(c.t, err)
	return address
}

func (c *cluster) start(name, program string, args ...string) {
	log, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	must(c.t, err)
	defer func() { must(c.t, log.Close()) }()
	cmd := command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	p, err := spawn(cmd)
	must(c.t, err)
	c.running[name] = p
}

func (c *cluster) startDaemon(name string, args ...string) {
	if c.addresses[name] == "" {
		c.addresses[name] = c.freeAddress()
	}
	c.start(name, c.program, append(args, "--nats.urls", c.servers.NATS, "--http.listen", c.addresses[name])...)
}

func (c *cluster) startCoordinator(name string) {
	var peers []string
	for _, peer := range coordinatorNames {
		peers = append(peers, peer+"="+c.raftAddresses[peer])
	}
	c.startDaemon(name, "global", "--raft.id", name, "--raft.dir", c.data(name), "--raft.bind", c.raftAddresses[name],
		"--raft.peers", strings.Join(peers, ","), "--hub_key_file", c.data("hub.key"))
}

// startCoordinators returns the time until they have a leader, and all are ready.
func (c *cluster) startCoordinators() time.Duration {
	started := time.Now()
	for _, name := range coordinatorNames {
		c.startCoordinator(name)
	}
	for _, name := range coordinatorNames {
		c.seeReady(name)
	}
	c.coordinatorsLeader()
	return time.Since(started)
}

// startScheduler returns the time until its gateway is ready.
func (c *cluster) startScheduler(name string) time.Duration {
	started := time.Now()
	args := []string{
		"zone", "--zone.zone", zoneName, "--zone.name", name, "--zone.dir", c.data(name),
		"--etcd.endpoints", c.servers.Etcd, "--gateway.tokens_file", c.data("tokens.yaml"),
		"--zone.hub_key_file", c.data("hub.key"), "--zone.secrets_key_file", c.data("secrets.key"),
	}
	c.startDaemon(name, append(args, c.schedulerFlags...)...)
	c.seeReady(name)
	c.t.Logf("to profile %s: %s profile --server %s --token %s", name, c.program, c.url(name), c.operator)
	return time.Since(started)
}

func (c *cluster) startNode(name string) {
	c.startDaemon(name, "node", "--node.zone", zoneName, "--node.name", name, "--node.dir", c.data(name))
	c.seeReady(name)
}

// startAll starts all daemons.
func (c *cluster) startAll() {
	c.startCoordinators()
	c.startScheduler(c.leader)
	c.startScheduler(c.standby)
	c.startNode(nodeName)
	c.seeZone(1)
}

// seeZone waits until the zone has its nodes, and finds out which scheduler leads.
func (c *cluster) seeZone(nodes int) {
	for _, name := range []string{c.leader, c.standby} {
		gateway := c.client(name, c.operator)
		c.see(name+" serves", func() error { return clustertest.Ready(c.t.Context(), gateway, nodes) })
	}
	c.updateRoles()
}

// updateRoles notices if the standby has taken over. On a busy host, it can do so at any time.
func (c *cluster) updateRoles() {
	leads, _ := c.metric(c.standby, "rubato_zone_leader") // a standby that is down does not lead
	if leads == 1 {
		c.t.Logf("%s has taken over from %s", c.standby, c.leader)
		c.leader, c.standby = c.standby, c.leader
	}
}

// end sends a signal to a daemon, and waits until it has exited.
func (c *cluster) end(name string, signal syscall.Signal) {
	c.running[name].end(signal)
	delete(c.running, name)
}

// shutDown lets nodes remove their sandboxes, and kills the other daemons.
func (c *cluster) shutDown() {
	for name := range c.running {
		if strings.HasPrefix(name, "node") {
			c.end(name, syscall.SIGTERM)
		}
	}
	for name := range c.running {
		c.end(name, syscall.SIGKILL)
	}
	c.http.CloseIdleConnections()
}

// see polls until check succeeds, often enough to measure that time. It gives up at once if a daemon has crashed.
func (c *cluster) see(what string, check func() error) {
	c.t.Helper()
	polltest.Poller{Timeout: 5 * time.Minute, Interval: 20 * time.Millisecond}.NoError(c.t, what, func() error {
		for name, p := range c.running {
			if p.hasExited() {
				c.t.Fatalf("%s has exited: %v", name, p.err)
			}
		}
		return check()
	})
}

func (c *cluster) seeReady(name string) {
	c.t.Helper()
	c.see(name+" is ready", func() error {
		_, err := c.send(http.MethodGet, c.url(name)+"/readyz", c.operator)
		return err
	})
}

// statusError is a response with another status than 200.
type statusError struct {
	status int
	body   string
}

func (e statusError) Error() string { return fmt.Sprintf("status %d: %.300s", e.status, e.body) }

// send sends one request. Package client would retry it, and so hide failures.
func (c *cluster) send(method, url, token string) (string, error) {
	request, err := http.NewRequest(method, url, nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := c.http.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", statusError{response.StatusCode, string(body)}
	}
	return string(body), err
}

// metric returns the value of a daemon's gauge.
func (c *cluster) metric(name, gauge string) (float64, error) {
	text, err := c.send(http.MethodGet, c.url(name)+"/metrics", c.operator)
	if err != nil {
		return 0, err
	}
	match := regexp.MustCompile(`(?m)^` + gauge + `(?:\{.*\})? (\S+)$`).FindStringSubmatch(text)
	if match == nil {
		return 0, fmt.Errorf("%s has no metric %s", name, gauge)
	}
	return strconv.ParseFloat(match[1], 64)
}

// coordinatorsLeader waits until a coordinator leads, and returns its name.
func (c *cluster) coordinatorsLeader() (leader string) {
	c.see("a coordinator leads", func() error {
		for _, leader = range coordinatorNames {
			leads, _ := c.metric(leader, "rubato_global_leader") // one may be down
			if leads == 1 {
				return nil
			}
		}
		return errors.New("none does")
	})
	return leader
}

// seeFollowing waits until a coordinator has all that their leader has now.
func (c *cluster) seeFollowing(name string) {
	const gauge = "rubato_global_revision"
	want, err := c.metric(c.coordinatorsLeader(), gauge)
	must(c.t, err)
	c.see(name+" follows", func() error {
		got, err := c.metric(name, gauge)
		if err == nil && got < want {
			return fmt.Errorf("revision %.0f, want %.0f", got, want)
		}
		return err
	})
}

func (c *cluster) client(gateway, token string) *client.Client {
	out, err := client.New([]string{c.url(gateway)}, client.WithHTTPClient(c.http), client.WithToken(token))
	must(c.t, err)
	return out
}

// outcome is that of a command.
type outcome struct {
	stdout  []byte
	took    time.Duration
	peakRSS int64
	err     error
}

// rubato runs a command as the operator. It may be called from any goroutine.
func (c *cluster) rubato(args ...string) outcome {
	var stdout, stderr bytes.Buffer
	cmd := command(c.program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, &stdout, &stderr
	cmd.Env = append(cmd.Env, "RUBATO_SERVER="+c.url(c.standby)+","+c.url(c.leader), "RUBATO_TOKEN="+c.operator)
	started := time.Now()
	p, err := spawn(cmd)
	if err != nil {
		return outcome{err: err}
	}
	peak := p.wait()
	if p.err != nil {
		err = fmt.Errorf("rubato %s: %w\n%s", args[0], p.err, stderr.Bytes()[max(stderr.Len()-2000, 0):])
	}
	return outcome{stdout.Bytes(), time.Since(started), peak, err}
}
