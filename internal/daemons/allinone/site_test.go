package allinone_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// edgeSite is a hub and a site as `rubato init` makes them, with one machine and one slot each, and their link.
type edgeSite struct {
	t           *testing.T
	dir         string
	values      map[string]any
	link        *relay.Relay
	hub, till   *running
	here, there *client.Client // of the site and of the hub
	artifact    []byte
	ran         map[wire.LogLine]bool // see collectLogs
	logged      int
}

func (s *edgeSite) file(name string) string { return filepath.Join(s.dir, name, "site.yaml") }
func (s *edgeSite) startHub()               { s.hub = start(s.t, s.file("m"), s.values) }

func (s *edgeSite) startSite() {
	values := maps.Clone(s.values)
	values["hub"] = []string{s.link.Addr()}
	s.till = start(s.t, s.file("till"), values)
}

// newEdgeSite adds the site to a hub that has run without one, and has the object "old" from that time.
func newEdgeSite(t *testing.T) *edgeSite {
	s := &edgeSite{t: t, dir: t.TempDir(), values: ports(t), ran: map[wire.LogLine]bool{}}
	s.values["slots"] = 1
	create(t, s.dir, []setup.Named{{Zone: "core", Name: "m", Address: "127.0.0.1"}})
	gateway := func(addr string) *client.Client {
		return connect(t, s.dir, "https://"+net.JoinHostPort(addr, fmt.Sprint(s.values["ports.gateway"])))
	}
	s.there = gateway("127.0.0.1")
	s.startHub()
	clustertest.AwaitReady(t, 1, s.there)
	polltest.NoError(t, "store an object at the hub", s.put(s.there, "old", "old"))
	s.hub.end(t)

	port, err := freeport.Port()
	must(t, err)
	text, err := os.ReadFile(s.file("m"))
	must(t, err)
	must(t, os.WriteFile(s.file("m"), fmt.Appendf(text, "ports: {sites: %d}\n", port), 0o600)) // not the usual port
	c, err := setup.Open(s.dir, time.Now(), life)
	must(t, err)
	must(t, c.Add("shop", []setup.Named{{Name: "till", Address: "127.0.0.2"}}, setup.Pools{}))
	ln, err := freeport.Listen()
	must(t, err)
	s.link = relay.New(ln, fmt.Sprint("127.0.0.1:", port))
	t.Cleanup(s.link.Close)
	s.startHub()
	s.startSite()
	s.here = gateway("127.0.0.2")

	binary, err := sandboxtest.Build(t.TempDir(), sandboxtest.Guest, sandboxtest.Process)
	must(t, err)
	s.artifact, err = os.ReadFile(binary)
	must(t, err)
	clustertest.AwaitReady(t, 1, s.there, s.here)
	polltest.NoError(t, "deploy", func() error { return deploy(t, s.there, s.artifact) })
	return s
}

func (s *edgeSite) put(c *client.Client, key, text string) func() error {
	return func() error {
		open := func() (io.Reader, error) { return strings.NewReader(text), nil }
		_, err := c.Put(s.t.Context(), key, int64(len(text)), open)
		return err
	}
}

// read makes a call that returns its input. It must run in zone, unless that is empty.
func (s *edgeSite) read(c *client.Client, zone, input, want string) func() error {
	return func() error {
		res, err := c.Invoke(s.t.Context(), client.Invocation{
			Function: "guest", Payload: []byte(`"read"`), Inputs: []string{input},
		})
		if err != nil {
			return err
		}
		if got := string(res.Body); !strings.HasSuffix(got, "="+want+`"`) {
			s.t.Fatalf("the result has %d bytes: %.40s", len(got), got)
		}
		if ran := res.Header.Get("X-Zone"); zone != "" && ran != zone {
			return fmt.Errorf("it ran in zone %s", ran)
		}
		return nil
	}
}

// logging returns a call that logs a line that no other call does.
func (s *edgeSite) logging(inputs ...string) client.Invocation {
	s.logged++
	return client.Invocation{Function: "guest", Payload: fmt.Appendf(nil, `"log:call %d"`, s.logged), Inputs: inputs}
}

// serves checks that the site runs calls with these inputs, whose contents are their keys.
func (s *edgeSite) serves(when string, inputs ...string) {
	s.t.Helper()
	polltest.NoError(s.t, "call "+when, func() error {
		_, err := s.here.Invoke(s.t.Context(), s.logging(inputs...))
		return err
	})
	for _, key := range inputs {
		polltest.NoError(s.t, "read "+key+" "+when, s.read(s.here, "shop", key, key))
	}
}

// collectLogs adds the lines that a zone's nodes have to ran. A node loses them when it restarts.
func (s *edgeSite) collectLogs(c *client.Client) {
	s.t.Helper()
	var lines []wire.LogLine
	polltest.NoError(s.t, "read the logs", func() error {
		return c.Look(s.t.Context(), "functions/guest/logs?last=100", &lines)
	})
	for _, l := range lines {
		if strings.HasPrefix(l.Text, "call") {
			s.ran[l] = true
		}
	}
}

// succeeded waits for asynchronous calls at the site.
func (s *edgeSite) succeeded(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		polltest.NoError(s.t, "result of an asynchronous call", func() error {
			st, err := s.here.Result(s.t.Context(), id)
			if err == nil && (st.State != "done" || st.Code != "") {
				err = fmt.Errorf("%+v", st)
			}
			return err
		})
	}
}

// An edge site serves calls with its hub, without it, and after a restart without it. Each call runs once, and data
// moves with the permissions that the machines have.
func TestEdgeSiteGoesOnWithoutItsHub(t *testing.T) {
	t.Parallel()
	s := newEdgeSite(t)
	s.sharesData()
	s.forwardsWhenFull()
	if err := errors.Join(
		deploy(t, s.here, append(s.artifact, 0)), s.here.Look(t.Context(), "zones", &struct{}{}),
	); err != nil {
		t.Errorf("deploy and list zones at the site: %v", err)
	}
	polltest.NoError(t, "see that the hub is healthy", func() error { return healthy(t, s.there) })
	polltest.NoError(t, "see that the site is healthy", func() error { return healthy(t, s.here) })
	s.losesItsLink()
	s.losesItsHub()

	s.collectLogs(s.here)
	s.collectLogs(s.there)
	times := map[string]int{}
	for l := range s.ran {
		if times[l.Text]++; times[l.Text] > 1 {
			t.Errorf("%q ran twice", l.Text)
		}
	}
	if len(times) < 8 { // seven of serves, and an asynchronous one
		t.Errorf("these calls ran: %v", times)
	}
}

// sharesData checks that objects stay where they were put, and that calls on the other side can read them.
func (s *edgeSite) sharesData() {
	t := s.t
	polltest.NoError(t, "store an object at the site", s.put(s.here, "new", "new"))
	s.serves("with the hub", "new")
	polltest.NoError(t, "call at the site, with an input of the hub", s.read(s.here, "", "old", "old"))
	polltest.NoError(t, "the same by its full name", s.read(s.here, "", "hub:old", "old"))
	polltest.NoError(t, "call at the hub, with an input of the site", s.read(s.there, "", "shop:new", "new"))
	if all, err := s.there.Objects(t.Context(), "", 9); err != nil || len(all) != 1 || all[0].Key != "old" {
		t.Errorf("the hub has the objects %v, want only its own: %v", all, err)
	}
}

func (s *edgeSite) forwardsWhenFull() {
	t := s.t
	big := strings.Repeat("b", 300_000) // as a result, it is too large for a message
	must(t, s.put(s.here, "big", big)())
	full, free := context.WithCancel(t.Context())
	defer free()
	go func() {
		for full.Err() == nil { // on a slow machine, a call can fail with its leader
			_, _ = s.here.Invoke(full, client.Invocation{Function: "guest", Payload: []byte(`"sleep:1m"`)})
		}
	}()
	// A call that took the slot first would send the long one to the hub, and the site would stay empty.
	polltest.NoError(t, "fill the site", func() error {
		var nodes []zoneview.Node
		if err := s.here.Look(t.Context(), "nodes", &nodes); err != nil || len(nodes) != 1 || nodes[0].Running == 0 {
			return fmt.Errorf("the site's nodes are %+v: %v", nodes, err)
		}
		return nil
	})
	polltest.NoError(t, "call at the full site", s.read(s.here, "core", "big", big))
	free()
	polltest.NoError(t, "call at the site when its slot is free again", s.read(s.here, "shop", "new", "new"))
}

// losesItsLink drops all packets, so that neither side is told. The site restarts meanwhile.
func (s *edgeSite) losesItsLink() {
	t := s.t
	s.link.Cut(true)
	must(t, s.put(s.here, "meanwhile", "meanwhile")())
	s.serves("without the link", "new", "meanwhile")
	accept := func(in client.Invocation) string {
		id, err := s.here.InvokeAsync(t.Context(), in)
		must(t, err)
		return id
	}
	accepted := []string{accept(s.logging())}
	s.succeeded(accepted...)
	s.collectLogs(s.here)
	for range 3 { // with one slot, some still wait when the machine restarts
		accepted = append(accepted, accept(client.Invocation{Function: "guest", Payload: []byte(`"sleep:500ms"`)}))
	}
	s.till.end(t)
	s.startSite()
	s.serves("after a restart without the link", "new", "meanwhile")

	s.link.Cut(false)
	polltest.NoError(t, "read the site's object at the hub", func() error {
		body, _, err := s.there.Get(t.Context(), "shop:meanwhile")
		if err != nil {
			return err
		}
		text, err := io.ReadAll(body)
		if string(text) != "meanwhile" {
			err = errors.Join(err, fmt.Errorf("read %q", text))
		}
		return errors.Join(err, body.Close())
	})
	s.serves("with the link again", "new", "meanwhile")
	s.succeeded(accepted...)
}

// losesItsHub stops the hub, and starts it again. The site restarts meanwhile, with the hub's real address.
func (s *edgeSite) losesItsHub() {
	t, ctx := s.t, s.t.Context()
	s.collectLogs(s.there)
	s.hub.end(t)
	must(t, s.put(s.here, "alone", "alone")())
	s.serves("without the hub", "new", "alone")
	for what, err := range map[string]error{
		"deploy":       deploy(t, s.here, s.artifact[1:]),
		"delete":       s.here.Delete(ctx, "guest"),
		"list zones":   s.here.Look(ctx, "zones", &struct{}{}),
		"change modes": s.here.SetPolicy(ctx, client.PolicyChange{Mode: "off"}, &struct{}{}),
	} {
		if !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "no link to the hub") {
			t.Errorf("%s without the hub: %v", what, err)
		}
	}
	s.collectLogs(s.here)
	s.till.end(t)
	start(t, s.file("till"), s.values)
	s.serves("after a restart without the hub", "new", "alone")
	s.startHub()
	polltest.NoError(t, "call the hub again", s.read(s.there, "", "shop:new", "new"))
	for _, c := range []*client.Client{s.there, s.here} {
		polltest.NoError(t, "deploy with the hub again", func() error { return deploy(t, c, s.artifact) })
	}
	s.serves("with the hub again", "new")
}

func deploy(t *testing.T, c *client.Client, artifact []byte) error {
	digest := fmt.Sprintf("%x", sha256.Sum256(artifact))
	err := c.PutArtifact(t.Context(), digest, int64(len(artifact)), func() (io.Reader, error) {
		return bytes.NewReader(artifact), nil
	})
	if err != nil {
		return err
	}
	_, err = c.Deploy(t.Context(), client.Function{
		Name: "guest", Runtime: api.RuntimeProcess, Artifact: digest, MemoryMB: 64,
	}, "")
	return err
}

// healthy checks what a gateway reports to `rubato doctor`. Refused subjects end the test by themselves: see denied.
func healthy(t *testing.T, c *client.Client) error {
	var r report.Report
	if err := c.Look(t.Context(), "doctor", &r); err != nil {
		return err
	}
	if len(r.Errors) > 0 || len(r.Coordinators) != 1 || len(r.Nodes) != 1 || r.Nodes[0].HealthCheck == nil {
		return fmt.Errorf("report: %+v", r)
	}
	for _, s := range r.Streams {
		if s.Error != "" || s.Replicas != 1 || len(s.Servers) > 0 || s.MaxBytes != s.WantMaxBytes {
			return fmt.Errorf("stream: %+v", s)
		}
	}
	for _, what := range append(r.HealthCheck.Remarks, r.Nodes[0].HealthCheck.Remarks...) {
		if !strings.Contains(what.Problem, "free space") { // this machine's disk may be full
			return fmt.Errorf("remark: %+v", what)
		}
	}
	return nil
}
