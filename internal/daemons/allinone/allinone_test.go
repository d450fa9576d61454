package allinone_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// denied fails the test when a daemon logs that NATS refused a subject.
type denied struct {
	t *testing.T
	m string
}

func (d denied) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("Permissions Violation")) {
		d.t.Errorf("%s: %s", d.m, b)
	}
	return len(b), nil
}

// ports are free ports of 127.0.0.1. The tests' other loopback addresses use the same ones.
func ports(t *testing.T) map[string]any {
	t.Helper()
	out := map[string]any{}
	for _, name := range []string{
		"nats", "nats_peers", "etcd", "etcd_peers", "raft", "gateway", "coordinator_http", "node_http", "peers",
	} {
		port, err := freeport.Port()
		must(t, err)
		out["ports."+name] = port
	}
	return out
}

// running is a machine of a test.
type running struct {
	cfg  allinone.Config
	stop context.CancelFunc
	done chan struct{}
	err  error
}

func load(file string, values map[string]any) (allinone.Config, error) {
	cfg := allinone.DefaultConfig()
	err := conf.Load(&cfg, conf.Options{File: file, Values: values})
	return cfg, err
}

func start(t *testing.T, file string, values map[string]any) *running {
	t.Helper()
	cfg, err := load(file, values)
	must(t, err)
	ctx, stop := context.WithCancel(context.Background())
	m := &running{cfg: cfg, stop: stop, done: make(chan struct{})}
	log := slog.New(slog.NewTextHandler(io.MultiWriter(denied{t, cfg.Name}, t.Output()), nil))
	go func() {
		defer close(m.done)
		if m.err = allinone.Run(ctx, cfg, log.With("machine", cfg.Name)); m.err != nil {
			log.Error("ended", "machine", cfg.Name, "err", m.err)
		}
	}()
	t.Cleanup(func() { m.end(t) })
	return m
}

func (m *running) end(t *testing.T) {
	t.Helper()
	m.stop()
	<-m.done
	must(t, m.err)
}

// three are machines with all roles.
func three() (out []setup.Named) {
	for i, name := range []string{"a", "b", "c"} {
		out = append(out, setup.Named{Zone: "edge", Name: name, Address: "127.0.0." + strconv.Itoa(i+1)})
	}
	return out
}

// life is that of certificates. When they end soon, daemons say so.
const life = 1000 * time.Hour

func create(t *testing.T, dir string, machines []setup.Named) {
	t.Helper()
	plan, err := setup.NewPlan(machines, nil, nil)
	must(t, err)
	_, err = setup.Create(dir, plan, time.Now(), life)
	must(t, err)
}

// connect returns a client of some gateways of the cluster whose files are in dir.
func connect(t *testing.T, dir string, gateways ...string) *client.Client {
	t.Helper()
	return connectWith(t, dir, setup.Client, "", gateways...)
}

// connectWith is connect with the token of a file, acting as a tenant unless that is empty.
func connectWith(t *testing.T, dir, file, as string, gateways ...string) *client.Client {
	t.Helper()
	env, err := os.ReadFile(filepath.Join(dir, file))
	must(t, err)
	_, token, _ := strings.Cut(string(env), "RUBATO_TOKEN=")
	token, _, _ = strings.Cut(token, "\n")
	ca, err := os.ReadFile(filepath.Join(dir, "admin", allinone.FileCA))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	c, err := client.New(gateways, client.WithToken(token), client.WithRootCAs(roots), client.ActingAs(as))
	must(t, err)
	return c
}

// Three machines form a cluster over TLS, go on without one of them, and take a replacement with an empty disk.
func TestThreeMachinesSurviveTheLossOfOne(t *testing.T) {
	t.Parallel()
	dir, named, values := t.TempDir(), three(), ports(t)
	create(t, dir, named)
	file := func(name string) string { return filepath.Join(dir, name, "site.yaml") }
	machines := map[string]*running{}
	var gateways []string
	for _, m := range named {
		machines[m.Name] = start(t, file(m.Name), values)
		gateways = append(gateways, "https://"+net.JoinHostPort(m.Address, fmt.Sprint(values["ports.gateway"])))
	}
	for _, gateway := range gateways {
		clustertest.AwaitReady(t, len(machines), connect(t, dir, gateway))
	}
	c := connect(t, dir, gateways...)

	put := func(key string) func() error {
		return func() error {
			_, err := c.Put(t.Context(), key, int64(len(key)), func() (io.Reader, error) { return strings.NewReader(key), nil })
			return err
		}
	}
	polltest.NoError(t, "store an object", put("first"))
	machines["b"].end(t)
	must(t, os.RemoveAll(machines["b"].cfg.Dir))
	polltest.NoError(t, "store an object without b", put("second"))
	machines["b"] = start(t, file("b"), values)
	other := connect(t, dir, gateways[1])
	polltest.NoError(t, "read an object from the new b", func() error {
		r, _, err := other.Get(t.Context(), "second")
		if err != nil {
			return err
		}
		defer r.Close()
		if text, err := io.ReadAll(r); err != nil || string(text) != "second" {
			return fmt.Errorf("%q, %w", text, err)
		}
		return nil
	})
	defer func() { // together: the last one alone would wait for the others
		for _, m := range machines {
			m.stop()
		}
	}()
	clustertest.AwaitReady(t, len(machines), other)
}

// A machine that waits for the others can be stopped.
func TestMachineAloneStops(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, three())
	values := ports(t)
	m := start(t, filepath.Join(dir, "a", "site.yaml"), values)
	polltest.NoError(t, "connect to the port of NATS", func() error {
		conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", fmt.Sprint(values["ports.nats"])))
		if err == nil {
			err = conn.Close()
		}
		return err
	})
	m.end(t)
}

func TestWrongSitesSayWhatIsWrong(t *testing.T) {
	dir := t.TempDir()
	for i, c := range []struct{ yaml, part string }{
		{"servers: {a: 127.0.0.1, b: 127.0.0.2}\nname: a", "servers: 2 machines: want one, three or five"},
		{"name: a\naddress: 127.0.0.5\nservers: {a: 127.0.0.1}", "servers has 127.0.0.1 for this machine"},
		{"name: a\nservers: {a: '127.0.0.1:4222'}", "without a port"},
		{"name: a\nroles: [gateway]", `roles: "gateway": want scheduler or node`},
		{"name: a\nroles: []\nservers: {b: 127.0.0.2}", "this machine has nothing to do"},
		{"name: A", `name "A"`},
		{"name: a\nsite: hub\nhub: ['10.0.0.1:7422']", `site "hub"`},
		{"name: a\nsite: shop", "want the addresses of the hub's servers"},
		{"name: a\nsite: shop\nhub: [10.0.0.1]", "want HOST:PORT, like 10.0.0.1:7422"},
		{"name: a\nhub: ['10.0.0.1:7422']", "only a machine with the setting site"},
		{"name: a\nsite: shop\nhub: ['10.0.0.1:7422']\nports: {sites: 7422}", "only machines without the setting site"},
		{"name: a\nsite: shop\nhub: ['10.0.0.1:7422']", "has no ca.pem, cert.pem, key.pem, nats.conf, hub.creds"},
		{"name: a", `"rubato init" makes them`},
		{"nam: a", "did you mean name?"},
	} {
		file := filepath.Join(dir, strconv.Itoa(i)+".yaml")
		must(t, os.WriteFile(file, []byte(c.yaml), 0o600))
		_, err := load(file, nil)
		if err == nil || !strings.Contains(err.Error(), c.part) ||
			!errors.Is(err, api.ErrInvalid) && !errors.Is(err, conf.ErrUnknown) {
			t.Errorf("%q: %v; want %q", c.yaml, err, c.part)
		}
	}
}

// What describes a machine's node stands beside its slots. The node's own settings have priority.
func TestSettingsOfTheNode(t *testing.T) {
	for _, c := range []struct{ yaml, class, tags string }{
		{"class: gen4\ntags: [ssd, rack1]", "gen4", "[ssd rack1]"},
		{"node: {node: {node: {class: gen4, tags: [ssd]}}}", "gen4", "[ssd]"},
		{"class: gen4\ntags: [ssd]\nnode: {node: {node: {tags: [hdd]}}}", "gen4", "[hdd]"},
	} {
		file := filepath.Join(t.TempDir(), "site.yaml")
		must(t, os.WriteFile(file, []byte("name: a\n"+c.yaml), 0o600))
		cfg, _ := load(file, nil) // its other files are missing
		if n := &cfg.Node.Node.Node; n.Class != c.class || fmt.Sprint(n.Tags) != c.tags {
			t.Errorf("%q: class %q, tags %v", c.yaml, n.Class, n.Tags)
		}
	}
}

// The setting replaces the default list; it is not merged with it.
func TestAcceleratorDevicesOfTheNode(t *testing.T) {
	for yaml, want := range map[string]string{
		"": "[/dev/dri /dev/kfd /dev/nvidia*]",
		"node: {accelerator_devices: [/dev/nvidia1]}": "[/dev/nvidia1]",
		"node: {accelerator_devices: []}":             "[]",
	} {
		file := filepath.Join(t.TempDir(), "site.yaml")
		must(t, os.WriteFile(file, []byte("name: a\n"+yaml), 0o600))
		cfg, _ := load(file, nil) // its other files are missing
		if got := fmt.Sprint(cfg.Node.AcceleratorDevices); got != want {
			t.Errorf("%q: got %s, want %s", yaml, got, want)
		}
	}
}
