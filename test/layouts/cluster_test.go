// Package layouts tests one cluster with several kinds of places, as an operator sets it up: "rubato init" writes the
// files, and each machine is a "rubato site" on a loopback address of its own.
package layouts

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestMain(m *testing.M) { os.Exit(progtest.Main(m)) }

// oldestSite is the commit of 0.11.0, the oldest release whose joined sites are supported.
const oldestSite = "f2017737"

var poller = polltest.Poller{Timeout: time.Minute, Interval: 200 * time.Millisecond}

// cluster has a hub without nodes, regions and joined sites. Each is one machine, which has the name of its place.
type cluster struct {
	t                    *testing.T
	dir, rubato, network string
	http                 *http.Client
	machines             map[string]*machine
}

type machine struct {
	*cluster
	name, address, token string
	program              string
	// server is the URL that commands use.
	server  string
	process *exec.Cmd
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCluster writes the files of a hub and its regions, and starts nothing.
func newCluster(t *testing.T, regions ...string) *cluster {
	c := &cluster{
		t: t, dir: t.TempDir(), rubato: progtest.Rubato(t), machines: map[string]*machine{},
		network: fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)),
	}
	hub := c.newMachine("hub")
	command := "init --out c hub=" + hub.address
	for _, name := range regions {
		command += fmt.Sprintf(" --region %s:%[1]s=%s", name, c.newMachine(name).address)
	}
	hub.do(command)
	for _, m := range c.machines {
		m.token = c.tokenIn("client.env")
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM([]byte(c.read("c/admin/ca.pem")))
	c.http = &http.Client{Transport: &http.Transport{TLSClientConfig: trust}, Timeout: time.Minute}
	return c
}

func (c *cluster) newMachine(name string) *machine {
	m := &machine{cluster: c, name: name, address: fmt.Sprint(c.network, len(c.machines)+1), program: c.rubato}
	m.server = m.gateway()
	c.machines[name] = m
	c.t.Cleanup(func() {
		m.kill()
		if log, _ := os.ReadFile(filepath.Join(c.dir, name+".log")); c.t.Failed() {
			c.t.Logf("end of the log of %s:\n%s", name, log[max(len(log)-3000, 0):])
		}
	})
	return m
}

// addShop adds a joined site to the running hub, and installs its files from nothing but the join file.
func (c *cluster) addShop(name string, flags ...string) *machine {
	m, hub := c.newMachine(name), c.machines["hub"]
	hub.do(fmt.Sprintf("init add --out c --site %s %[1]s=%s --tenants main %s", name, m.address, strings.Join(flags, " ")))
	hub.do(fmt.Sprintf("site join c/%s.join --to etc/%[1]s", name))
	m.token = c.tokenIn("client-" + name + ".env")
	return m
}

func (c *cluster) tokenIn(file string) string {
	return regexp.MustCompile(`RUBATO_TOKEN=(\S+)`).FindStringSubmatch(c.read("c/" + file))[1]
}

func (c *cluster) read(file string) string {
	text, err := os.ReadFile(filepath.Join(c.dir, file))
	must(c.t, err)
	return string(text)
}

func (c *cluster) write(file, text string) {
	must(c.t, os.MkdirAll(filepath.Dir(filepath.Join(c.dir, file)), 0o700))
	must(c.t, os.WriteFile(filepath.Join(c.dir, file), []byte(text), 0o600))
}

// start starts the machines that do not run, and waits until all serve.
func (c *cluster) start() {
	for _, m := range c.machines {
		if m.process == nil {
			m.launch()
		}
	}
	for _, m := range c.machines {
		m.see("GET /readyz", "")
		if m.name != "hub" {
			m.see("nodes", "live")
			c.machines["hub"].see("zones", m.name+" .* live")
		}
	}
}

func (m *machine) gateway() string { return "https://" + m.address + ":7070" }

func (m *machine) config() string {
	if _, err := os.Stat(filepath.Join(m.dir, "etc", m.name)); err == nil {
		return "etc/" + m.name + "/site.yaml"
	}
	return "c/" + m.name + "/site.yaml"
}

func (m *machine) configure(yaml string) { m.write(m.config(), m.read(m.config())+yaml+"\n") }

func (m *machine) launch(flags ...string) {
	log, err := os.OpenFile(filepath.Join(m.dir, m.name+".log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	must(m.t, err)
	defer func() { must(m.t, log.Close()) }()
	args := []string{"site", "-c", filepath.Join(m.dir, m.config()), "--slots", "8"}
	m.process = exec.Command(m.program, append(args, flags...)...)
	m.process.Env = append(os.Environ(), clustertest.SiteEnv()...)
	m.process.Stderr = log
	m.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(m.t, m.process.Start())
}

func (m *machine) kill() {
	if m.process != nil {
		_ = m.process.Process.Kill()
		_ = m.process.Wait()
		m.process = nil
	}
}

// request is "METHOD PATH [BODY]".
var request = regexp.MustCompile(`^([A-Z]+) (/\S*) ?(.*)$`)

// run runs a command of rubato against the machine's gateway, or sends it a request. It returns all output.
func (m *machine) run(command string) (string, error) {
	if parts := request.FindStringSubmatch(command); parts != nil {
		r, err := m.send(m.server, parts[1], parts[2], http.Header{}, []byte(parts[3]))
		if err == nil && r.status >= 300 {
			err = fmt.Errorf("status %d", r.status)
		}
		return r.String(), err
	}
	out, err := m.command(command).CombinedOutput()
	return string(out), err
}

func (m *machine) command(line string) *exec.Cmd {
	cmd := exec.Command(m.rubato, strings.Fields(line)...)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "RUBATO_SERVER="+m.server, "RUBATO_TOKEN="+m.token, "RUBATO_CA=c/admin/ca.pem")
	return cmd
}

// do runs a command that must succeed, and whose output must match all patterns.
func (m *machine) do(command string, patterns ...string) string {
	m.t.Helper()
	out, err := m.run(command)
	for _, pattern := range patterns {
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			err = fmt.Errorf("want %s", pattern)
		}
	}
	if err != nil {
		m.t.Fatalf("at %s: %s: %v\n%.2000s", m.name, command, err, out)
	}
	return out
}

// see repeats a command until its output matches, and returns that. With an empty pattern, it waits for success.
func (m *machine) see(command, pattern string) (out string) {
	m.t.Helper()
	poller.NoError(m.t, fmt.Sprintf("%q at %s shows %q", command, m.name, pattern), func() (err error) {
		out, err = m.run(command)
		if !regexp.MustCompile(pattern).MatchString(out) || pattern == "" && err != nil {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
	return out
}

type response struct {
	status int
	header http.Header
	body   []byte
	closes bool
}

func (r response) String() string {
	return fmt.Sprintf("%d %q %s", r.status, r.header.Values("X-Warning"), r.body)
}

func (m *machine) send(server, method, target string, header http.Header, body []byte) (response, error) {
	req, err := http.NewRequest(method, server+target, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	req.Header = header.Clone()
	req.Header.Set("X-Want-Warnings", "true")
	if req.Header.Get("Authorization") == "" {
		req.Header.Set("Authorization", "Bearer "+m.token)
	}
	resp, err := m.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, body, resp.Close}, err
}
