package backup

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
	"github.com/rubato-faas/rubato/learner"
)

func TestMain(m *testing.M) { os.Exit(progtest.Main(m)) }

// lost is a cluster with an edge site, as "rubato init" makes it, that a test runs and destroys.
type lost struct {
	t     *testing.T
	dir   string
	ports map[string]int
}

// The addresses of the hub's machine m, and of the machine till at the site shop.
const hub, shop = "127.0.0.1", "127.0.0.2"

// newLost creates the cluster's directory below work. No machine runs yet.
func newLost(t *testing.T, work string) *lost {
	l := &lost{t: t, dir: filepath.Join(work, "rubato-cluster"), ports: map[string]int{}}
	var ports []string
	for _, name := range []string{
		"nats", "nats_peers", "etcd", "etcd_peers", "raft", "gateway", "coordinator_http", "node_http", "sites",
	} {
		port, err := freeport.Port()
		if err != nil {
			t.Fatal(err)
		}
		l.ports[name], ports = port, append(ports, fmt.Sprintf("%s: %d", name, port))
	}
	write := func(name string, ports []string) {
		t.Helper()
		text, err := os.ReadFile(l.file(name))
		if err == nil {
			text = fmt.Appendf(text, "ports: {%s}\n", strings.Join(ports, ", "))
			err = os.WriteFile(l.file(name), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	l.rubato(0, hub, "init", "m="+hub, "--out", l.dir)
	write("m", ports)
	l.rubato(0, hub, "init", "add", "--unconfined", "--site", "shop", "till="+shop, "--out", l.dir)
	write("till", ports[:len(ports)-1])
	return l
}

func (l *lost) file(name string) string { return filepath.Join(l.dir, name, "site.yaml") }

// rubato runs a command line at a machine's gateway, and returns what it prints.
func (l *lost) rubato(code int, host string, args ...string) string {
	l.t.Helper()
	got, out := l.try(host, args...)
	if got != code {
		l.t.Fatalf("rubato %s: exit code %d, want %d: %s", strings.Join(args, " "), got, code, out)
	}
	return out
}

func (l *lost) try(host string, args ...string) (int, string) {
	cmd := l.command(host, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		l.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

func (l *lost) command(host string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(l.t.Context(), progtest.Rubato(l.t), args...)
	cmd.Env = append(os.Environ(), "RUBATO_SERVER="+l.gateway(host),
		"RUBATO_TOKEN="+l.operatorToken(), "RUBATO_CA="+filepath.Join(l.dir, "admin", "ca.pem"), "RUBATO_TENANT=")
	return cmd
}

func (l *lost) gateway(host string) string {
	return "https://" + net.JoinHostPort(host, fmt.Sprint(l.ports["gateway"]))
}

func (l *lost) operatorToken() string {
	env, _ := os.ReadFile(filepath.Join(l.dir, "client.env")) // not there before the first command
	_, token, _ := strings.Cut(string(env), "RUBATO_TOKEN=")
	token, _, _ = strings.Cut(token, "\n")
	return token
}

// awaitReady waits until the gateways of these hosts are ready, each with its machine's node.
func (l *lost) awaitReady(hosts ...string) {
	l.t.Helper()
	ca, err := os.ReadFile(filepath.Join(l.dir, "admin", "ca.pem"))
	if err != nil {
		l.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	var urls []string
	for _, host := range hosts {
		urls = append(urls, l.gateway(host))
	}
	err = clustertest.WaitForURLs(l.t.Context(), 1, urls, client.WithToken(l.operatorToken()), client.WithRootCAs(roots))
	if err != nil {
		l.t.Fatal(err)
	}
}

// retry repeats a command until it succeeds.
func (l *lost) retry(host string, args ...string) {
	l.t.Helper()
	polltest.Poller{Interval: 100 * time.Millisecond}.NoError(l.t, "rubato "+strings.Join(args, " "), func() error {
		if code, out := l.try(host, args...); code != 0 {
			return errors.New(out)
		}
		return nil
	})
}

// token creates a token of a tenant.
func (l *lost) token(host, tenant string) string {
	l.t.Helper()
	out := l.rubato(0, host, "token", "create", "ci", "--tenant", tenant, "--role", "deploy")
	return regexp.MustCompile(`rubato_\w+`).FindString(out)
}

// start runs a machine until stop is called.
func (l *lost) start(name string) (stop func()) {
	l.t.Helper()
	cfg := allinone.DefaultConfig()
	if err := conf.Load(&cfg, conf.Options{File: l.file(name)}); err != nil {
		l.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- allinone.Run(ctx, cfg, slog.New(slog.NewTextHandler(l.t.Output(), nil))) }()
	stop = func() {
		cancel()
		if err := <-ended; err != nil {
			l.t.Error(err)
		}
		ended <- nil
	}
	l.t.Cleanup(stop)
	return stop
}

func (l *lost) hub(use func(*site) error) {
	l.t.Helper()
	o := &Options{Dir: l.dir, Progress: l.t.Output()}
	places, err := o.connect(l.t.Context(), true)
	if err != nil {
		l.t.Fatal(err)
	}
	defer places.close()
	if err := use(places.hub()); err != nil {
		l.t.Fatal(err)
	}
}

// learn makes a shared model with one tree, as coordinators do when zones offer trees.
func (l *lost) learn() {
	l.t.Helper()
	cfg := learner.DefaultConfig()
	cfg.Zone, cfg.Window, cfg.Trees, cfg.ResidualTrees, cfg.Pick = "main", 256, 2, 0, 2
	zone, err := learner.New(cfg)
	if err != nil {
		l.t.Fatal(err)
	}
	for i := range 120 {
		bins := make([]byte, api.NumFeatures)
		bins[api.FnFast], bins[api.InputSize] = 20, byte(1+i%50)
		zone.Learn(&api.Sample{RunMs: float64(10 + i%50), Echo: api.Echo{
			Function: "t/f", Runtime: api.RuntimeProcess, Node: "n", Bins: bins,
			SchemaEpoch: api.SchemaEpoch,
		}})
	}
	tree := zone.Export(2)[0]
	l.share(learner.MergePool(learner.Manifest{}, []learner.Update{
		{Zone: "main", Card: zone.Scorecard(), Trees: []learner.TreeInfo{tree.Info()}},
	}, 1), learner.EncodeTree(tree))
}

// share gives the cluster a shared model.
func (l *lost) share(m learner.Manifest, trees ...[]byte) {
	l.t.Helper()
	manifest, err := learner.EncodeManifest(m)
	if err != nil {
		l.t.Fatal(err)
	}
	l.hub(func(s *site) error {
		for _, part := range append(trees, manifest) {
			key := objectstore.PredictorKey(catalog.DigestOf(part))
			if _, err := s.models.Put(l.t.Context(), key, bytes.NewReader(part)); err != nil {
				return err
			}
		}
		return s.share(l.t.Context(), catalog.DigestOf(manifest))
	})
}

// model returns the digest of the shared model, and how many parts of it are stored.
func (l *lost) model() (is string) {
	l.t.Helper()
	l.hub(func(s *site) error {
		pool, err := s.pool(l.t.Context())
		if err != nil {
			return err
		}
		parts, err := s.parts(l.t.Context(), pool.Digest)
		is = fmt.Sprintf("%s with %d parts", pool.Digest, len(parts))
		return err
	})
	return is
}

// secret returns the secret for the salts of sketches.
func (l *lost) secret() (is string) {
	l.t.Helper()
	l.hub(func(s *site) error {
		saved, err := s.functions(l.t.Context())
		if err == nil {
			is = saved.Policy[catalog.SketchSecret]
		}
		return err
	})
	return is
}

// discover deploys a model of an attached server, as a scheduler does.
func (l *lost) discover(model string) {
	l.hub(func(s *site) error {
		f := api.FunctionOf("lab", &api.ServedModel{ID: model})
		_, err := s.change(l.t.Context(), catalog.Command{Kind: catalog.PutFunction, Function: &f})
		return err
	})
}

// source stores a source, unless it is nil, and returns the one that the cluster has. No zone has its broker.
func (l *lost) source(s *api.EventSource) (is *api.EventSource) {
	l.t.Helper()
	r := api.Resource{Kind: api.KindSource, Tenant: "main", Name: "readings", Source: s}
	l.hub(func(hub *site) error {
		if s != nil {
			if _, err := hub.change(l.t.Context(), catalog.Command{Kind: catalog.SetResource, Resource: &r}); err != nil {
				return err
			}
		}
		saved, err := hub.functions(l.t.Context())
		if err == nil {
			is = saved.Resources[r.Key()].Source
		}
		return err
	})
	return is
}

// checkAudit checks that the audit log has the saved table of records, and then those of the restore.
func (l *lost) checkAudit(host, saved string) {
	l.t.Helper()
	words := func(table string) string { return strings.Join(strings.Fields(table), " ") }
	now := l.rubato(0, host, "audit", "--last", "0")
	rest, ok := strings.CutPrefix(words(now), words(saved))
	if !ok || !strings.Contains(saved, "alias.set") || !strings.Contains(rest, " restore main alias.set echo:stable ") {
		l.t.Errorf("the audit log was\n%s\nand is now\n%s", saved, now)
	}
}

// checkGuarded checks that the function "guarded" has its secret and controls, and that its schedule has fired exactly
// the ticks after the restore.
func (l *lost) checkGuarded(host string, restored time.Time) {
	l.t.Helper()
	l.retry(host, "invoke", "guarded", "x")
	if out := l.rubato(3, host, "invoke", "guarded", "fail (some text)"); !strings.Contains(out, "(***)") {
		l.t.Errorf("the node does not know the secret's value, since it did not mask it: %s", out)
	}
	l.hub(func(s *site) error {
		saved, err := s.functions(l.t.Context())
		if err != nil {
			return err
		}
		if c := saved.Functions[1].Controls; c.MaxRunning == nil || *c.MaxRunning != 3 || c.Async.Retries != 2 ||
			!c.Private {
			l.t.Errorf("the controls are %+v", c)
		}
		return nil
	})
	var all []client.Schedule
	polltest.Until(l.t, "the schedule has run", func() bool {
		if err := json.Unmarshal([]byte(l.rubato(0, host, "schedules", "-o", "json")), &all); err != nil || len(all) != 1 {
			l.t.Fatalf("schedules %+v: %v", all, err)
		}
		return all[0].Last != nil
	})
	if s := all[0]; s.SinceMs < restored.UnixMilli() || s.Last.Tick.Before(restored) || s.Missed > 0 {
		l.t.Errorf("after a restore at %v, the schedule is %+v with the run %+v", restored, s, s.Last)
	}
}

// A cluster that has lost everything, also the folder of "rubato init", comes back from a backup: functions with their
// version numbers and aliases, objects of the hub and of a site, and keys. Nothing newer is overwritten unasked.
func TestLostClusterComesBackFromItsBackup(t *testing.T) {
	t.Parallel()
	work, function := t.TempDir(), progtest.Function(t, "cmd/rubato/testdata/echo")
	l := newLost(t, work)
	stopHub, stopShop := l.start("m"), l.start("till")
	l.awaitReady(hub, shop)

	text := filepath.Join(work, "text")
	if err := os.WriteFile(text, []byte("some text"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.retry(hub, "put", "at-hub", text)
	l.retry(shop, "put", "at-shop", text)
	l.retry(hub, "tenant", "create", "gone")
	l.retry(shop, "put", "x", text, "--as", "gone")
	l.rubato(0, hub, "tenant", "delete", "gone", "--yes") // it completes while the test continues
	l.rubato(0, hub, "tenant", "create", "acme", "--functions", "3")
	token := l.token(hub, "acme")
	l.retry(hub, "deploy", "echo", function, "--anywhere")
	l.rubato(0, hub, "publish", "echo")
	for range 4 { // more than are kept: the numbers have a gap
		l.rubato(0, hub, "deploy", "echo", function, "--env", "A=B")
	}
	l.rubato(0, hub, "alias", "echo", "stable", "1")
	versions := func() (all []map[string]any) {
		if err := json.Unmarshal([]byte(l.stdout(hub, "versions", "echo", "-o", "json")), &all); err != nil {
			t.Fatal(err)
		}
		return all
	}
	before := slices.Delete(versions(), 1, 2) // a backup has the last three versions and the published ones
	l.rubato(0, hub, "secret", "set", "PASSWORD", "--file", text)
	l.rubato(0, hub, "deploy", "guarded", function, "--anywhere", "--secret", "PASSWORD",
		"--max-running", "3", "--retries", "2")
	l.rubato(0, hub, "private", "guarded")
	l.rubato(0, hub, "schedule", "add", "often", "@every 1s", "--function", "guarded")
	source := l.source(&api.EventSource{
		Broker: "plant", Topics: []string{"a/#"}, Function: "echo:stable", Zone: api.AllZones, Secret: "PASSWORD",
		Paused: true, ID: "abcd1234",
	})
	l.learn()
	l.discover("before")
	model, secret := l.model(), l.secret()

	l.rubato(3, hub, "invoke", "echo", "fail for good", "--async", "--wait")
	var letters string
	for !strings.Contains(letters, "for good") && !t.Failed() { // it is stored right after the result
		letters = l.stdout(hub, "dead-letters", "-o", "json")
	}

	polltest.Until(t, "the hub and the site have confirmed the deletion", func() bool {
		return strings.Contains(l.rubato(0, hub, "tenant", "show", "gone"), "deleted")
	})
	l.retry(hub, "tenant", "create", "gone")
	polltest.Until(t, "the site has nothing of the old tenant", func() bool {
		out, err := l.command(shop, "objects", "--as", "gone", "-o", "json").Output() // a warning names the other places
		return err == nil && strings.TrimSpace(string(out)) == "[]"
	})

	records := l.rubato(0, hub, "audit", "--last", "0")
	file := filepath.Join(work, "backup.tar")
	l.rubato(0, hub, "backup", file, "--cluster", l.dir)
	l.rubato(2, hub, "backup", file, "--cluster", l.dir) // it does not replace a file
	var piped, summary bytes.Buffer
	cmd := l.command(hub, "backup", "-", "--cluster", l.dir)
	cmd.Stdout, cmd.Stderr = &piped, &summary
	if err := cmd.Run(); err != nil || !strings.Contains(summary.String(), "FUNCTIONS") {
		t.Fatalf("backup to standard output: %v: %s", err, &summary)
	}
	stopShop()
	stopHub()
	// The backup restores the directory at another path, as on another computer.
	moved := filepath.Join(work, "it's moved")
	cmd = l.command(hub, "restore", "-", "--cluster", moved)
	cmd.Stdin = &piped
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("restore from standard input: %v: %s", err, out)
	}
	script := `. "$0/client.env" && printf '%s %s' "$RUBATO_CA" "$RUBATO_SERVER"`
	if env, err := exec.CommandContext(t.Context(), "sh", "-c", script, moved).Output(); err != nil ||
		!strings.HasPrefix(string(env), filepath.Join(moved, "admin", "ca.pem")+" https://"+hub) {
		t.Errorf("the restored client.env sets %q: %v", env, err)
	}
	key, err := os.ReadFile(filepath.Join(l.dir, "admin", "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(l.dir); err != nil {
		t.Fatal(err)
	}

	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	damaged := filepath.Join(work, "damaged.tar")
	for _, bad := range [][]byte{whole[:len(whole)/2], bytes.Replace(whole, []byte("some text"), []byte("same text"), 1)} {
		if err := os.WriteFile(damaged, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		if out := l.rubato(1, hub, "restore", damaged, "--cluster", l.dir); !strings.Contains(out, "nothing was written") {
			t.Errorf("a damaged backup: %s", out)
		}
	}
	if out := l.rubato(0, hub, "restore", file, "--cluster", l.dir); !strings.Contains(out,
		"and run this command again") {
		t.Errorf("restored the folder: %s", out)
	}
	if again, err := os.ReadFile(filepath.Join(l.dir, "admin", "ca.key")); err != nil || !bytes.Equal(again, key) {
		t.Errorf("the authority's key is another one: %v", err)
	}

	l.start("m")
	l.start("till")
	l.awaitReady(hub, shop)
	l.retry(hub, "restore", file, "--cluster", l.dir, "--dry-run")
	out := l.rubato(0, hub, "restore", file, "--cluster", l.dir, "--dry-run", "--no-sources")
	if strings.Contains(out, "sources 1") {
		t.Errorf("with --no-sources: %s", out)
	}
	if out := l.rubato(0, hub, "functions"); strings.Contains(out, "echo") {
		t.Errorf("--dry-run has written: %s", out)
	}
	l.share(learner.Manifest{Version: 1}) // as after the loss of all trees
	l.discover("after")                   // the cluster still counts as empty
	restored := time.Now()
	if out := l.rubato(0, hub, "restore", file, "--cluster", l.dir); !strings.Contains(out, "increase etcd.generation") {
		t.Errorf("restored: %s", out)
	}
	l.retry(hub, "invoke", "echo", "again")
	l.retry(hub, "invoke", "echo:stable", "again")
	if after := versions(); !reflect.DeepEqual(after, before) {
		t.Errorf("versions were\n%v\nand are now\n%v", before, after)
	}
	if again := l.stdout(hub, "dead-letters", "-o", "json"); again != letters {
		t.Errorf("dead letters were %s, and are now %s", letters, again)
	}
	l.checkAudit(hub, records)
	l.checkGuarded(hub, restored)
	if again := l.source(nil); source == nil || !reflect.DeepEqual(again, source) {
		t.Errorf("the source was %+v, and is now %+v", source, again)
	}
	l.retry(hub, "functions", "--token", token)
	l.checkUsage(hub, file)
	if again := l.model(); again != model {
		t.Errorf("the shared model was %q, and is now %q", model, again)
	}
	if again := l.secret(); again != secret || secret == "" {
		t.Errorf("the secret for sketches was %q, and is now %q", secret, again)
	}
	for host, key := range map[string]string{hub: "at-hub", shop: "at-shop"} {
		if out := l.rubato(0, host, "get", key); out != "some text" {
			t.Errorf("%s: %q", key, out)
		}
	}

	l.rubato(0, hub, "restore", file, "--cluster", l.dir) // all is there already
	out = l.rubato(0, hub, "restore", file, "--dry-run", "--without", "shop", "--nats",
		fmt.Sprintf("tls://%s:%d", hub, l.ports["nats"]), "--creds", filepath.Join(l.dir, "admin", "admin.creds"),
		"--ca", filepath.Join(l.dir, "admin", "ca.pem"))
	if !strings.Contains(out, "to write: functions 0, objects and model parts 0") {
		t.Errorf("with servers named by hand: %s", out)
	}
	l.rubato(0, hub, "deploy", "echo", function, "--env", "A=C")
	if out := l.rubato(1, hub, "restore", file, "--cluster", l.dir); !strings.Contains(out, "it has function main/echo") {
		t.Errorf("with a newer function: %s", out)
	}
	l.rubato(0, hub, "token", "revoke", "ci", "--tenant", "acme")
	l.rubato(0, hub, "restore", file, "--cluster", l.dir, "--overwrite")
	if code, out := l.try(hub, "functions", "--token", token); code == 0 || !strings.Contains(out, "was revoked") {
		t.Errorf("a token that was revoked after the backup: %s", out)
	}
	if out := l.rubato(0, hub, "versions", "echo", "-o", "json"); strings.Contains(out, `"C"`) {
		t.Errorf("--overwrite left the newer function: %s", out)
	}
}

// onWrite calls a function with each text that is written.
type onWrite func(text string)

func (f onWrite) Write(s []byte) (int, error) {
	f(string(s))
	return len(s), nil
}

// Just after the machines have started, NATS accepts connections but the coordinators have not created the streams yet.
func TestRestoreWaitsForTheStreams(t *testing.T) {
	t.Parallel()
	server := natstest.Start(t)
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	o := &Options{NATS: []string{server.ClientURL()}, Progress: onWrite(func(string) { giveUp() })}
	if _, err := o.connect(ctx, true); err == nil ||
		!strings.Contains(err.Error(), "start them") || strings.Contains(err.Error(), "404") {
		t.Errorf("without streams: %v", err)
	}

	nc, err := nats.Connect(server.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	o.Progress = onWrite(func(text string) {
		for _, cfg := range []jsstore.Config{daemons.DefaultStores().Models, daemons.DefaultStores().Objects} {
			if cfg.MaxBytes = 1 << 20; strings.Contains(text, cfg.Bucket) {
				if _, err := jsstore.New(t.Context(), js, cfg); err != nil {
					t.Error(err)
				}
			}
		}
	})
	places, err := o.connect(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	places.close()
}

// stdout returns the output of a command that must succeed, without its warnings about other places.
func (l *lost) stdout(host string, args ...string) string {
	l.t.Helper()
	out, err := l.command(host, args...).Output()
	if err != nil {
		l.t.Fatalf("rubato %s: %v", strings.Join(args, " "), err)
	}
	return string(out)
}
