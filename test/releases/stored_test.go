package releases

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
	"github.com/rubato-faas/rubato/learner"
)

func TestMain(m *testing.M) { os.Exit(progtest.Main(m)) }

// logVersions has the newest version of the log that each release reads.
var logVersions = map[string]int{
	"9486494": 1, "c1c5be32": 2, "1a12ec2b": 3, "85664995": 4, "1130bbe3": 5, "daf95b0b": 6, "efa1bfc0": 7,
	"475d8da5": 8, "8c7343f1": 9, "7acc3d6e": 9, "f2017737": 10,
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The log and the snapshot of each release give the same catalog. Replicas of a supported release and of this version
// may share a log, so both must also write the same bytes, after a version that the release reads.
func TestLogAndSnapshot(t *testing.T) {
	eachRelease(t, func(t *testing.T, dir string) {
		applied := catalog.New()
		isSupported := logVersions[filepath.Base(dir)] >= wire.OldestLogVersion
		for i, s := range samples(t, dir, "log.txt") {
			result, err := applied.ApplyEncoded(uint64(i+1), s.data)
			check(t, err)
			check(t, result.Err())
			cmd, err := catalog.DecodeCommand(s.data)
			check(t, err)
			again, err := catalog.EncodeCommand(cmd)
			check(t, err)
			isSame := int(again[0]) <= logVersions[filepath.Base(dir)] && bytes.Equal(again[1:], s.data[1:])
			if isSupported && !isSame {
				t.Errorf("%s is encoded as %x; want %x", s.name, again, s.data)
			}
		}
		want := read(t, dir, "snapshot")
		restored, err := catalog.Restore(bytes.NewReader(want))
		check(t, err)
		var ofLog, ofSnapshot bytes.Buffer
		_, err = applied.Snapshot().WriteTo(&ofLog)
		check(t, err)
		_, err = restored.Snapshot().WriteTo(&ofSnapshot)
		check(t, err)
		if !bytes.Equal(ofLog.Bytes(), ofSnapshot.Bytes()) {
			t.Error("the log and the snapshot give different catalogs")
		}
		if isSupported && !bytes.Equal(ofLog.Bytes(), want) {
			t.Error("the snapshot differs from the release's")
		}
	})
}

// A setting that a release lacks needs a newer version of the log. Otherwise that release's coordinators would stop at
// it, and its "rubato backup" would omit it without an error.
func TestNewSettingsNeedANewerLog(t *testing.T) {
	var all api.Extras
	Fill(&all)
	eachRelease(t, func(t *testing.T, dir string) {
		released := releasedKeys(t, dir)
		for _, field := range encodedFields(reflect.TypeOf(all)) {
			f := api.Function{Name: "f"}
			reflect.ValueOf(&f.Extras).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(all).FieldByIndex(field.Index))
			cmd := catalog.Command{Kind: catalog.PutFunction, Function: &f}
			known := slices.ContainsFunc(released, func(k Key) bool {
				return k.Struct == "api.Function" && k.Name == keyOf(field)
			})
			if !known && cmd.Version() <= logVersions[filepath.Base(dir)] {
				t.Errorf("this release lacks %s, but reads its log version %d", field.Name, cmd.Version())
			}
		}
	})
}

func TestModel(t *testing.T) {
	eachRelease(t, func(t *testing.T, dir string) {
		tree, err := learner.DecodeTree(read(t, dir, "tree"))
		check(t, err)
		manifest, err := learner.DecodeManifest(read(t, dir, "manifest"))
		check(t, err)
		if len(manifest.Entries) != 1 || manifest.Entries[0].Digest != tree.Info().Digest {
			t.Errorf("the manifest has %+v, want the tree %s", manifest.Entries, tree.Info().Digest)
		}
		card, err := learner.DecodeScorecard(read(t, dir, "scorecard"))
		if err != nil || len(card.Scores) != 1 {
			t.Errorf("the scorecard has %v, %v; want one score", card.Scores, err)
		}

		// The release learned that calls take 20 ms with 1 KiB of input, and 110 ms with 512 KiB.
		l, err := learner.Restore(learner.DefaultConfig(), read(t, dir, "checkpoint"))
		check(t, err)
		for input, want := range map[int64]float64{1 << 10: 20, 512 << 10: 110} {
			req := api.Request{Function: "acme/thumb", Runtime: api.RuntimeProcess, InputBytes: input, Alpha: 0.05}
			var out [1]api.Estimate
			l.Snapshot().Estimate(&req, []api.Candidate{{Node: "n1", Sandbox: api.SandboxWarm, Slots: 4}}, out[:])
			if got := out[0].MedianMs(); got < want/1.5 || got > want*1.5 {
				t.Errorf("%d bytes of input: predicted %.0f ms, want about %.0f", input, got, want)
			}
		}
	})
}

func TestRecordedCalls(t *testing.T) {
	eachRelease(t, func(t *testing.T, dir string) {
		r, err := scenario.ReadRecord(bytes.NewReader(read(t, dir, "calls.jsonl")), 0)
		check(t, err)
		if len(r.Calls) != 3 || len(r.Nodes) != 1 || r.End == nil {
			t.Errorf("got %+v, want three calls on one node", r)
		}
	})
}

// The data directory has raft's log, etcd, JetStream with its objects, and the files of a scheduler and a node.
func TestDataDirectory(t *testing.T) {
	eachRelease(t, func(t *testing.T, dir string) {
		tmp := t.TempDir()
		run(t, "tar", "-xzf", filepath.Join(dir, "data.tar.gz"), "-C", tmp)
		cluster := up(t, filepath.Join(tmp, "data"))
		checkContent(t, cluster, dir)
		if logVersions[filepath.Base(dir)] >= 10 { // earlier samples have no queued call
			checkQueuedCall(t, cluster, strings.TrimSpace(string(read(t, dir, "queued.txt"))))
		}
	})
}

// checkQueuedCall resumes the paused function of record.sh, and waits for the call that the release has queued.
func checkQueuedCall(t *testing.T, cl *daemons.Cluster, id string) {
	t.Helper()
	c, err := client.New(cl.GatewayURLs())
	check(t, err)
	_, err = c.SetMaxRunning(t.Context(), "paused", nil)
	check(t, err)
	polltest.NoError(t, "the queued call has succeeded", func() error {
		state, err := c.Result(t.Context(), id)
		if err == nil && (state.State != "done" || state.Code != api.CodeOK) {
			err = fmt.Errorf("its state is %+v", state)
		}
		return err
	})
}

// The directory of "rubato init" has the settings of machines, and the keys from which their credentials are renewed.
func TestClusterDirectory(t *testing.T) {
	rubato := progtest.Rubato(t)
	eachRelease(t, func(t *testing.T, dir string) {
		if logVersions[filepath.Base(dir)] < 2 { // 0.1.0 did not have the command
			return
		}
		tmp := t.TempDir()
		run(t, "tar", "-xzf", filepath.Join(dir, "init.tar.gz"), "-C", tmp)
		cluster := filepath.Join(tmp, "rubato-cluster")
		run(t, rubato, "site", "-c", filepath.Join(cluster, "m1", "site.yaml"), "--print-config")
		before := read(t, cluster, "m1/cert.pem")
		run(t, rubato, "init", "renew", "--out", cluster)
		if bytes.Equal(read(t, cluster, "m1/cert.pem"), before) {
			t.Error("the certificate was not renewed")
		}
	})
}

func TestBackup(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*/backup.tar")
	if err != nil || len(files) == 0 {
		t.Fatalf("no backups: %v", err)
	}
	rubato := progtest.Rubato(t)
	for _, file := range files {
		dir := t.TempDir()
		c := up(t, dir)
		run(t, rubato, "restore", file, "--sources", "--nats", c.Servers.NATSURL,
			"--hub-key", filepath.Join(dir, "hub.key"))
		checkContent(t, c, filepath.Dir(file))
	}
}

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// up starts a cluster like that of record.sh.
func up(t *testing.T, dir string) *daemons.Cluster {
	t.Helper()
	o := daemons.DefaultOptions(dir, slog.New(slog.NewTextHandler(t.Output(), nil)))
	o.Zones, o.Nodes, o.Schedulers, o.Zone.Gateway.Auth = o.Zones[:1], 1, 1, "off"
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c, err := daemons.Up(ctx, o)
	check(t, err)
	t.Cleanup(func() { check(t, c.Down()) })
	check(t, clustertest.WaitForURLs(ctx, o.Nodes, c.GatewayURLs()))
	return c
}

// checkContent checks that the cluster has what record.sh stored, and that its function runs.
func checkContent(t *testing.T, cl *daemons.Cluster, dir string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c, err := client.New(cl.GatewayURLs())
	check(t, err)

	body, _, err := c.Get(ctx, "notes.txt")
	check(t, err)
	defer func() { _ = body.Close() }()
	if text, err := io.ReadAll(body); err != nil || string(text) != "stored by an earlier release\n" {
		t.Errorf("notes.txt has %q, %v", text, err)
	}
	var versions []client.Function
	polltest.NoError(t, "the coordinators have a leader", func() (err error) {
		versions, err = c.Versions(ctx, "noop")
		return err
	})
	if len(versions) != 2 || !slices.ContainsFunc(versions, func(f client.Function) bool { return f.Env["A"] == "b" }) {
		t.Errorf("noop has the versions %+v, want two", versions)
	}
	names := []string{"noop"}
	if logVersions[filepath.Base(dir)] >= 2 { // version 1 had neither aliases nor capitals in names
		names = append(names, "noop:live", "Capital")
	}
	if logVersions[filepath.Base(dir)] >= 4 {
		checkVersion4(ctx, t, c)
	}
	if logVersions[filepath.Base(dir)] >= 5 {
		lazy, err := c.Function(ctx, "lazy")
		check(t, err)
		if schedules, err := c.Schedules(ctx); err != nil || !schedules[0].Paused || !lazy.NoPrewarm {
			t.Errorf("settings of version 5 are lost: %+v, %+v, %v", lazy, schedules, err)
		}
	}
	if logVersions[filepath.Base(dir)] >= 6 {
		checkVersion6(ctx, t, c)
	}
	if logVersions[filepath.Base(dir)] >= 7 {
		checkVersion7(ctx, t, c)
	}
	if logVersions[filepath.Base(dir)] >= 8 {
		checkVersion8(ctx, t, c)
	}
	if logVersions[filepath.Base(dir)] >= 9 {
		checkVersion9(ctx, t, c)
	}
	for _, name := range names {
		if _, err := c.Invoke(ctx, client.Invocation{Function: name, Inputs: []string{"notes.txt"}}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// checkVersion4 checks the settings and resources that log version 4 added.
func checkVersion4(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	f, err := c.Function(ctx, "limited")
	check(t, err)
	if limit := f.Controls.MaxRunning; limit == nil || *limit != 2 || f.Controls.Async.Retries != 3 ||
		f.Secrets["PASSWORD"] != "PASSWORD" || !slices.Equal(f.Sites, []string{"edge"}) {
		t.Errorf("limited has lost settings: %+v", f)
	}
	if schedules, err := c.Schedules(ctx); err != nil || len(schedules) != 1 {
		t.Errorf("got the schedules %+v, %v; want one", schedules, err)
	}
	if secrets, err := c.Secrets(ctx); err != nil || len(secrets) != 1 {
		t.Errorf("got the secrets %+v, %v; want one", secrets, err)
	}
}

// checkVersion6 checks the settings and resources that log version 6 added.
func checkVersion6(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	f, err := c.Function(ctx, "routed")
	check(t, err)
	if !f.Controls.Private || len(f.Routes) != 1 || f.EventFormat != api.EventFormat1 {
		t.Errorf("routed has lost settings: %+v", f)
	}
	tenant, err := c.Tenant(ctx, "acme")
	check(t, err)
	tokens, err := c.Tokens(ctx, client.TokenFilter{Tenant: "acme"})
	check(t, err)
	if tenant.Limits.MaxRunning != 5 || len(tokens) != 1 {
		t.Errorf("got %+v with the tokens %+v, want a limit and one token", tenant, tokens)
	}
	source, err := c.Source(ctx, "readings")
	check(t, err)
	if !source.Paused {
		t.Errorf("the source is not paused: %+v", source)
	}
	audit, err := c.Audit(ctx, api.AuditQuery{})
	check(t, err)
	if !slices.ContainsFunc(audit.Records, func(r api.AuditRecord) bool { return r.Name == "routed" }) {
		t.Errorf("the audit log has lost records: %+v", audit)
	}
}

// checkVersion7 checks the settings that log version 7 added.
func checkVersion7(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	f, err := c.Function(ctx, "hook")
	check(t, err)
	if !f.NoReplace || !slices.Equal(f.EventHeaders, []string{"X-GitHub-Event"}) {
		t.Errorf("hook has lost settings: %+v", f)
	}
	source, err := c.Source(ctx, "orders")
	check(t, err)
	if source.RetryFor != "5m" {
		t.Errorf("the source has lost its setting: %+v", source)
	}
}

// checkVersion8 checks the settings that log version 8 added.
func checkVersion8(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	f, err := c.Function(ctx, "shops")
	check(t, err)
	if !f.Controls.EagerForwarding || !slices.Equal(f.Sites, []string{"ed*"}) {
		t.Errorf("shops has lost settings: %+v", f)
	}
	aliases, err := c.Aliases(ctx, "shops")
	check(t, err)
	if len(aliases) != 1 || !aliases[0].Sticky {
		t.Errorf("got the aliases %+v, want a sticky one", aliases)
	}
}

// checkVersion9 checks the marks that log version 9 added.
func checkVersion9(ctx context.Context, t *testing.T, c *client.Client) {
	t.Helper()
	f, err := c.Function(ctx, "marked")
	check(t, err)
	if !f.Controls.FinishAbandoned || f.Controls.ForwardFirstCalls {
		t.Errorf("marked has lost its marks: %+v", f.Controls)
	}
}
