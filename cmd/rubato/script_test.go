package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

// TestMain puts this test binary into PATH as rubato, for tests that need a separate process. Most script lines run the
// command in this process instead: with the race detector, starting a process alone takes a large part of a second.
func TestMain(m *testing.M) {
	functions.Serve(os.Args[1:]) // this process has the cluster's nodes, so it is the program that runs examples
	testscript.Main(suite{m}, map[string]func(){"rubato": main})
}

// suite starts one small cluster for all scripts. Each script is a tenant of its own.
type suite struct{ m *testing.M }

// The URL of the cluster's gateway and the file of the function echo. Scripts find both in their environment.
var gateway, function string

// bus is the cluster's broker of that name. Each tenant may consume the subjects below events.TENANT.
var bus *natstest.Broker

func (s suite) Run() int {
	code, err := s.run()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}

func smallCluster(dir string) daemons.Options {
	o := daemons.DefaultOptions(filepath.Join(dir, "cluster"), slog.New(slog.DiscardHandler))
	o.Nodes, o.Schedulers, o.Coordinators = 1, 1, 1
	o.Zone.Gateway.Auth, o.Zone.Gateway.Domain = "off", "fn.localhost"
	o.Node.Node.Node.Slots, o.Node.Node.Node.Tags = 16, []string{"ssd"}
	return o
}

func (s suite) run() (code int, err error) {
	dir, err := os.MkdirTemp("", "rubato-script-*")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if function, err = buildFunction(dir, "echo"); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	if bus, err = natstest.StartBroker(ctx, filepath.Join(dir, "bus")); err != nil {
		return 0, err
	}
	defer bus.Stop()
	o := smallCluster(dir)
	o.Zone.Brokers = []broker.Config{{
		Name: "bus", Kind: broker.NATS, Addresses: []string{bus.Address}, Tenants: []string{broker.AllTenants},
		TopicPrefixes: []string{"events.{tenant}."},
	}}
	cl, err := daemons.Up(ctx, o)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, cl.Down()) }()
	gateway = cl.GatewayURL("edge")
	if err := clustertest.WaitForURLs(ctx, o.Nodes, cl.GatewayURLs()); err != nil {
		return 0, err
	}
	return s.m.Run(), nil
}

// buildFunction builds as examples/functions/build.sh does, so both use the same compiled packages.
func buildFunction(dir, name string) (string, error) {
	file := filepath.Join(dir, name)
	build := exec.Command("go", "build", "-trimpath", "-ldflags=-s -w", "-o", file, "./testdata/"+name)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w: %s", name, err, out)
	}
	return file, nil
}

func TestScripts(t *testing.T) {
	t.Parallel()
	scripts(t, scriptsIn(t, "testdata/script")...)
}

// These scripts start clusters of their own. They take longest, and mostly wait.
func TestScriptsOfBenchmarks(t *testing.T) {
	t.Parallel()
	scripts(t, scriptsIn(t, "testdata/script/bench")...)
}

// These scripts change or load the whole cluster, so no other test runs at the same time, not even another of them.
func TestScriptsThatNeedTheClusterAlone(t *testing.T) {
	for _, file := range scriptsIn(t, "testdata/script/alone") {
		t.Run(filepath.Base(file), func(t *testing.T) { scripts(t, file) })
	}
}

func TestScriptsOfTheSimulator(t *testing.T) {
	t.Parallel()
	scripts(t, scriptsIn(t, "testdata/script/sim")...)
}

func scriptsIn(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.txt*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts in %s: %v", dir, err)
	}
	return files
}

// scripts runs scripts at the same time. They end after t's function has returned.
func scripts(t *testing.T, files ...string) {
	t.Helper()
	testscript.Run(t, testscript.Params{
		Files: files, RequireExplicitExec: true, RequireUniqueNames: true,
		Setup: func(e *testscript.Env) error {
			e.Setenv("RUBATO_SERVER", gateway)
			e.Setenv("RUBATO_TENANT", filepath.Base(e.WorkDir)) // script-NAME
			e.Setenv("ECHO", function)
			program, err := exec.LookPath("rubato")
			e.Setenv("RUBATO", program)
			return err
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"rb": rb, "exits": exits, "process": process, "id": id, "isjson": isJSON, "eventually": eventually,
			"publish": publish,
		},
	})
}

// command runs a command line in this process and returns its exit code. If the first argument is "<FILE", the file is
// its standard input. Files need $WORK in their name, because the process has another working directory.
func command(ts *testscript.TestScript, args []string) int {
	stdin := ""
	if len(args) > 0 && strings.HasPrefix(args[0], "<") {
		stdin, args = ts.ReadFile(args[0][1:]), args[1:]
	}
	return run(context.Background(), args, ts.Getenv, strings.NewReader(stdin), ts.Stdout(), ts.Stderr())
}

// rb ARG... runs a command that must succeed.
func rb(ts *testscript.TestScript, _ bool, args []string) {
	if code := command(ts, args); code != 0 {
		ts.Fatalf("exit code %d, want 0", code)
	}
}

// eventually PATTERN ARG... repeats a command until its output matches.
func eventually(ts *testscript.TestScript, _ bool, args []string) {
	pattern, timeout := regexp.MustCompile(args[0]), time.After(time.Minute)
	for {
		var out strings.Builder
		run(context.Background(), args[1:], ts.Getenv, strings.NewReader(""), &out, &out)
		if pattern.MatchString(out.String()) {
			fmt.Fprint(ts.Stdout(), out.String())
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-timeout:
			ts.Fatalf("no match for %s in: %s", args[0], out.String())
		}
	}
}

// publish SUBJECT DATA sends a message to the broker bus.
func publish(ts *testscript.TestScript, _ bool, args []string) {
	ts.Check(bus.Publish(context.Background(), args[0], args[1]))
}

// exits CODE ARG... runs a command that must end with this exit code.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if code := command(ts, args[1:]); code != want {
		ts.Fatalf("exit code %d, want %d", code, want)
	}
}

// process CODE PROGRAM ARG... is like exits, but starts a separate process.
func process(ts *testscript.TestScript, _ bool, args []string) {
	var exit *exec.ExitError
	if err := ts.Exec(args[1], args[2:]...); !errors.As(err, &exit) || strconv.Itoa(exit.ExitCode()) != args[0] {
		ts.Fatalf("ended with %v, want exit code %s", err, args[0])
	}
}

var idPattern = regexp.MustCompile(`\b[0-9a-z]{26}\b`)

// id NAME stdout|stderr stores the first call id of the last output in the environment variable NAME.
func id(ts *testscript.TestScript, _ bool, args []string) {
	found := idPattern.FindString(ts.ReadFile(args[1]))
	if found == "" {
		ts.Fatalf("no id in %s", args[1])
	}
	ts.Setenv(args[0], found)
}

// isjson checks that the last command printed one JSON document and nothing else.
func isJSON(ts *testscript.TestScript, _ bool, _ []string) {
	if out := ts.ReadFile("stdout"); !json.Valid([]byte(out)) {
		ts.Fatalf("no JSON document: %s", out)
	}
}

// silent lists the commands without -o, because they print raw bytes, instructions or nothing.
var silent = []string{
	"rubato lab experiments", "rubato up", "rubato get", "rubato delete", "rubato rm",
	"rubato cancel", "rubato flush", "rubato global", "rubato zone", "rubato node",
	"rubato site", "rubato site cut", "rubato site heal", "rubato init", "rubato init add", "rubato init move",
	"rubato init renew", "rubato init kubernetes", "rubato dev", "rubato import",
	"rubato site join", "rubato site renew", "rubato revoke site", "rubato revoke machine", "rubato revoke earlier",
}

func TestEveryCommandExplainsItself(t *testing.T) {
	each(newRoot(os.Getenv), func(cmd *cobra.Command) {
		name := cmd.CommandPath()
		if f := strings.Fields(name); len(f) > 1 && (f[1] == "help" || f[1] == "completion") {
			return // added by cobra
		}
		if cmd.Short == "" {
			t.Errorf("%s: no Short", name)
		}
		if !strings.Contains(cmd.Example, name) && cmd.HasParent() {
			t.Errorf("%s: its Example does not call it", name)
		}
		if cmd.Example == "" {
			t.Errorf("%s: no Example", name)
		}
		if !cmd.HasSubCommands() && !slices.Contains(silent, name) && cmd.Flags().Lookup("output") == nil {
			t.Errorf("%s: prints data without -o", name)
		}
	})
}

// startUp runs "rubato up" on a folder and returns the URL of its gateway. stop interrupts it and waits for its end.
func startUp(t *testing.T, dir string) (gateway string, stop func() error) {
	t.Helper()
	cmd := exec.Command(
		"rubato", "up", "--data", dir, "--listen", "127.0.0.1:0", "--zones", "1", "--nodes", "1", "--slots", "2",
		"--schedulers", "1", "--hosts", "*.up.example",
	)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // only if the test failed before stop
	lines := bufio.NewScanner(out)
	if lines.Scan() {
		if status, body := askPage(t, lines.Text(), "nodes"); status != http.StatusOK {
			t.Errorf("the page of the first line gets %d %s", status, body)
		}
	}
	for lines.Scan() {
		if _, after, ok := strings.Cut(lines.Text(), " --server "); ok {
			gateway, _, _ = strings.Cut(after, " ")
			return gateway, func() error { return errors.Join(cmd.Process.Signal(syscall.SIGINT), cmd.Wait()) }
		}
	}
	t.Fatalf("rubato up ended without a gateway: %v", cmd.Wait())
	return "", nil
}

func TestUpServesUntilInterruptedAndComesBack(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	rubato := func(want int, args ...string) string {
		t.Helper()
		var out strings.Builder
		if code := run(
			t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &out,
		); code != want {
			t.Errorf("rubato %v: exit code %d, want %d: %s", args, code, want, &out)
		}
		return out.String()
	}
	at, stop := startUp(t, dir)
	rubato(0, "deploy", "echo", function, "--server", at)
	for host, want := range map[string]int{
		"a.up.example": http.StatusOK, "down.example": http.StatusForbidden, "nothing.fn.localhost": http.StatusNotFound,
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, at+"/v1/functions", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = host
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("asked for %s: %s", host, resp.Status)
		}
	}
	if out := rubato(1, "up", "--data", dir, "--listen", "127.0.0.1:0"); !strings.Contains(out, dir+" is in use") {
		t.Errorf("a second up on the same folder said %q", out)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	at, stop = startUp(t, dir)
	if out := rubato(0, "invoke", "echo", "again", "--server", at); out != "AGAIN" {
		t.Errorf("called after a restart: %q", out)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}
