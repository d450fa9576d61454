package daemons_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// denied fails the test when a daemon logs that NATS refused a subject.
type denied struct{ t *testing.T }

func (d denied) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("Permissions Violation")) {
		d.t.Errorf("%s", b)
	}
	return len(b), nil
}

// Each daemon gets by with what deploy/config/nats.conf allows it.
func TestDaemonsKeepToTheirPermissions(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var passwords string // instead of environment variables, which parallel tests cannot set
	for _, name := range []string{"NATS_ADMIN", "NATS_EDGE_N1", "NATS_EDGE", "NATS_GLOBAL"} {
		passwords += name + ": secret\n"
	}
	conf := &server.Options{}
	must(t, conf.ProcessConfigString(passwords+read(t, "../../deploy/config/nats.conf")))
	nats := natstest.Start(t, func(o *server.Options) { o.Users = conf.Users })
	as := func(c *natsbus.Config, user string) {
		c.URLs, c.User, c.Password = []string{nats.ClientURL()}, user, "secret"
	}
	log, dir := slog.New(slog.NewTextHandler(denied{t}, nil)), t.TempDir()
	serve := func(run func(context.Context) error) {
		ctx, stop := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() { ended <- run(ctx) }()
		t.Cleanup(func() { stop(); must(t, <-ended) })
	}

	gc := daemons.DefaultGlobalConfig()
	as(&gc.NATS, "global")
	ln, err := freeport.Listen()
	must(t, err)
	gc.HTTP.Listen, gc.Raft.ID, gc.Raft.Dir, gc.Raft.Peers = "", "g1", filepath.Join(dir, "g1"),
		map[string]string{"g1": ln.Addr().String()}
	g, err := daemons.NewGlobal(ctx, gc, log, ln)
	must(t, err)
	serve(g.Run)

	etcd, doors := etcdtest.Start(t), []string{}
	for _, name := range []string{"s1", "s2"} { // the second one has no lead: it asks the first
		zc := daemons.DefaultZoneConfig()
		as(&zc.NATS, "edge")
		zc.Etcd.Endpoints, zc.HTTP.Listen, zc.Gateway.Auth = []string{etcd}, "127.0.0.1:0", "off"
		zc.Zone.Zone, zc.Zone.Name, zc.Zone.Dir = "edge", name, filepath.Join(dir, name)
		z, err := daemons.NewZone(ctx, zc, log, daemons.Hooks{})
		must(t, err)
		serve(z.Run)
		doors = append(doors, "http://"+z.Addr)
		polltest.NoError(t, name+" is ready", z.Daemon.Ready)
	}
	nc := daemons.DefaultNodeConfig()
	as(&nc.NATS, "edge-n1")
	nc.HTTP.Listen, nc.Node.Zone, nc.Node.Name, nc.Node.Dir = "", "edge", "edge-n1", filepath.Join(dir, "n1")
	n, err := daemons.NewNode(ctx, nc, log)
	must(t, err)
	serve(n.Run)

	c, err := client.New(doors[1:])
	must(t, err)
	file, err := sandboxtest.Build(dir, "../../cmd/rubato/testdata/echo", sandboxtest.Process)
	must(t, err)
	digest := artifact(ctx, t, c, file)
	_, err = c.Deploy(ctx, client.Function{Name: "echo", Runtime: api.RuntimeProcess, Artifact: digest, MemoryMB: 64}, "")
	must(t, err)
	large := bytes.Repeat([]byte("x"), 2*api.InlineBytes) // goes by reference, there and back
	_, err = c.Put(ctx, "in", int64(len(large)), reader(large))
	must(t, err)
	// so it is repeated until the node is known
	call := client.Invocation{Function: "echo", Payload: large, Inputs: []string{"in"}, IdempotencyKey: "k"}
	res, err := c.Invoke(ctx, call)
	if err != nil || !bytes.Equal(res.Body, large) {
		t.Fatalf("call: %v", err)
	}
	call.IdempotencyKey = ""
	id, err := c.InvokeAsync(ctx, call)
	must(t, err)
	finished(ctx, t, c, id)
	lines, err := c.Logs(ctx, "echo", 10)
	if err != nil || len(lines) < 2 {
		t.Errorf("logs: %v, %v", lines, err)
	}
	var drained, back struct{ Draining bool }
	must(t, c.Drain(ctx, "", "edge-n1", &drained))
	must(t, c.Undrain(ctx, "", "edge-n1", &back))
	if !drained.Draining || back.Draining {
		t.Errorf("the node was drained: %t, and afterwards: %t", drained.Draining, back.Draining)
	}
	for _, daemon := range []string{"node=edge-n1", "coordinator=g1"} {
		a, err := c.Do(ctx, http.MethodGet, "/v1/profile/goroutine?"+daemon, nil, nil)
		if err != nil {
			t.Fatalf("a profile of %s: %v", daemon, err)
		}
		must(t, a.Body.Close())
	}
	const more = 20 // than are read one by one
	for i := range more {
		_, err = c.Put(ctx, fmt.Sprint("more/", i), 1, reader([]byte("x")))
		must(t, err)
	}
	if objs, err := c.Objects(ctx, "", 100); err != nil || len(objs) != more+1 {
		t.Errorf("objects: %v, %v", objs, err)
	}
	must(t, c.Remove(ctx, "in"))

	polltest.NoError(t, "a complete report", func() error { // on a busy machine, some may reply too late
		var r report.Report
		if must(t, c.Look(ctx, "doctor", &r)); !whole(&r) {
			return fmt.Errorf("got %+v", r)
		}
		return nil
	})
}

// whole returns whether all have answered for a report, and the streams are as they should be.
func whole(r *report.Report) bool {
	return len(r.Errors) == 0 && len(r.Candidates) == 2 && len(r.Nodes) == 1 && r.Nodes[0].HealthCheck != nil &&
		len(r.Coordinators) == 1 && r.Coordinators[0].HealthCheck != nil && r.Etcd[0].Error == "" &&
		!slices.ContainsFunc(r.Streams, func(s report.Stream) bool {
			return s.Error != "" || s.Replicas != 1 || s.MaxBytes != s.WantMaxBytes
		})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
