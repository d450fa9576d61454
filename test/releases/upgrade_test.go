//go:build integration

package releases

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// volatile matches what differs between any two calls or sandboxes. It must still be there after an upgrade.
var volatile = regexp.MustCompile(`(?i)(request.?id|call.id|\.time(Epoch)?|STREAM_NAME|RUNTIME_API|[._]PORT)(\.0)?$`)

// previous is the commit of the latest release.
const previous = "f2017737"

// intended has, for each release, what its functions see differently today.
var intended = map[string]*regexp.Regexp{
	// Web servers find the node's interpreters first, images get their user's home, and Python applications the real
	// names of server and client. A PATH keeps all its directories, and a HOME stays writable: these have other keys.
	"1a12ec2b": regexp.MustCompile(`^(server|command|wsgi|asgi|openlambda|fetch) \w+\.env\.PATH$|image \w+\.env\.HOME$|` +
		`^(wsgi|asgi) \w+\.request\.(SERVER_NAME|REMOTE_ADDR|client)$`),
	// The prefix /function/NAME defeated access checks, and needs --path-prefix.
	"85664995": regexp.MustCompile(`^(wsgi|asgi) url\.request\.(SCRIPT_NAME|root_path|raw_path|path)$`),
	"1130bbe3": regexp.MustCompile(`^$`),
	"daf95b0b": regexp.MustCompile(`^$`),
	"efa1bfc0": regexp.MustCompile(`^$`),
	"475d8da5": regexp.MustCompile(`^$`),
	"8c7343f1": regexp.MustCompile(`^$`),
	"7acc3d6e": regexp.MustCompile(`^$`),
	previous:   regexp.MustCompile(`^$`),
}

func TestIntegrationFunctionsSeeTheSameAfterAnUpgrade(t *testing.T) { checkUpgrades(t, previous) }

func TestIntegrationFunctionsSeeTheSameAfterOlderUpgrades(t *testing.T) {
	all := slices.Sorted(maps.Keys(intended))
	checkUpgrades(t, slices.DeleteFunc(all, func(release string) bool { return release == previous })...)
}

// checkUpgrades lets each release deploy a function of each kind. The cluster stops, upgrades and starts. Then each
// function sees all that it saw before: the same request, environment and files. It may see more.
func checkUpgrades(t *testing.T, releases ...string) {
	current, functions := progtest.WithoutRace(t, "cmd/rubato"), probes(t)
	for _, release := range releases {
		differs := intended[release]
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			old, m := progtest.Release(t, release), newMachine(t)
			stop := m.up(old)
			m.must(old, "put", "notes.txt", filepath.Join(directory(t, files{}), "own.txt"))
			for name, args := range functions {
				m.must(old, append([]string{"deploy", name, "--env", "GREETING=hello"}, args...)...)
			}
			before := m.look(slices.Sorted(maps.Keys(functions)))
			stop()
			defer m.up(current)()
			after := m.look(slices.Sorted(maps.Keys(functions)))
			for _, key := range slices.Sorted(maps.Keys(before)) {
				got, exists := after[key]
				extended := strings.HasSuffix(key, ".NODE_PATH") && strings.HasPrefix(got, before[key]+":")
				if (!exists || got != before[key] && !volatile.MatchString(key) && !extended) && !differs.MatchString(key) {
					t.Errorf("%s was %q, and is %q", key, before[key], got)
				}
			}
			if release == previous {
				m.checkOldCommands(old)
			}
		})
	}
}

// checkOldCommands uses the command line of a release, and with it that release's package client, on this version.
func (m *machine) checkOldCommands(old string) {
	check(m.t, os.WriteFile(filepath.Join(m.dir, "noop.wasm"), []byte(noop), 0o600))
	for _, line := range []string{
		"deploy noop noop.wasm --memory 32", "put other.txt noop.wasm", "invoke noop --input other.txt",
		"invoke noop --async", "functions", "nodes", "zones", "tail -n 1", "logs noop", "delete noop",
	} {
		m.must(old, strings.Fields(line)...)
	}
	urls := regexp.MustCompile(`nats://[0-9.:]+`).FindAll(read(m.t, m.dir, "log"), -1)
	m.must(old, "backup", "complete.tar", "--nats", string(urls[len(urls)-1]))
}

// noop is a WASI command that does nothing.
const noop = "\x00asm\x01\x00\x00\x00\x01\x04\x01\x60\x00\x00\x03\x02\x01\x00\x05\x03\x01\x00\x01" +
	"\x07\x13\x02\x06_start\x00\x00\x06memory\x02\x00\x0a\x04\x01\x02\x00\x0b"

// machine runs "rubato up" of several releases, one after another, on the same data.
type machine struct {
	t           *testing.T
	dir, listen string
	client      *client.Client
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	dir, err := os.MkdirTemp("", "rubato-upgrade-*") // short, for the paths of sockets
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	listen, err := freeport.Address()
	check(t, err)
	c, err := client.New([]string{"http://" + listen})
	check(t, err)
	return &machine{t, dir, listen, c}
}

func (m *machine) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), program, args...)
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "RUBATO_SERVER=http://"+m.listen)
	return cmd
}

func (m *machine) run(program string, args ...string) (string, error) {
	out, err := m.command(program, args...).CombinedOutput()
	return string(out), err
}

func (m *machine) must(program string, args ...string) {
	m.t.Helper()
	if out, err := m.run(program, args...); err != nil {
		m.t.Fatalf("%q: %v\n%s", args, err, out)
	}
}

// up starts the cluster, and waits until it is ready.
func (m *machine) up(program string) (stop func()) {
	m.t.Helper()
	log, err := os.Create(filepath.Join(m.dir, "log"))
	check(m.t, err)
	cmd := m.command(program, "up", "--data", "data", "--listen", m.listen, "--zones=1", "--nodes=1", "--schedulers=1")
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	check(m.t, cmd.Start())
	stopped := false
	stop = func() {
		if !stopped {
			stopped = true
			_, _, _ = cmd.Cancel(), cmd.Wait(), log.Close() // a failure shows in the next start
		}
	}
	m.t.Cleanup(stop)
	polltest.NoError(m.t, program+" has started", func() error {
		err := clustertest.Ready(m.t.Context(), m.client, 1)
		log := string(read(m.t, m.dir, "log"))
		if err != nil || !strings.Contains(log, "nats://") {
			return errors.Join(err, errors.New(log))
		}
		return nil
	})
	return stop
}

// look calls each function in each way, and returns all that they report, with keys like "wsgi url.env.HOME".
func (m *machine) look(functions []string) map[string]string {
	m.t.Helper()
	seen := map[string]string{}
	for _, name := range functions {
		for way, path := range map[string]string{
			"invoke": "/v1/functions/" + name + "/invoke", "url": "/function/" + name + "/admin/a%20b%2Fc//d?x=1&x=%C3%A9",
		} {
			r, err := http.NewRequestWithContext(m.t.Context(), http.MethodPost, "http://"+m.listen+path,
				strings.NewReader(`{"text":"héllo"}`))
			check(m.t, err)
			r.Header = http.Header{
				"Content-Type": {"application/json"}, "Cookie": {"a=1; b=2"}, "X-Shop": {"7"}, "X-Input": {"notes.txt"},
			}
			resp, err := http.DefaultTransport.RoundTrip(r)
			check(m.t, err)
			body, err := io.ReadAll(resp.Body)
			check(m.t, resp.Body.Close())
			var report any
			if err != nil || json.Unmarshal(body, &report) != nil {
				m.t.Fatalf("%s %s: %s %s, %v", name, way, resp.Status, body, err)
			}
			key := name + " " + way
			flatten(seen, key, report)
			if _, isServer := seen[key+".env.PORT"]; isServer != servers.MatchString(name) ||
				seen[key+".env.GREETING"] != "hello" {
				m.t.Fatalf("%s %s: %s %s", name, way, resp.Status, body)
			}
		}
	}
	return seen
}

func flatten(to map[string]string, key string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for k, element := range v {
			flatten(to, key+"."+k, element)
		}
	case []any:
		for i, element := range v {
			flatten(to, fmt.Sprint(key, ".", i), element)
		}
	default:
		to[key] = numberedDir.ReplaceAllString(fmt.Sprint(v), "/$1/N")
		if strings.HasSuffix(key, ".env.PATH") {
			for _, dir := range filepath.SplitList(to[key]) {
				to[key+" has "+dir] = "true"
			}
		}
	}
}

// numberedDir matches the directories of sandboxes without isolation, and those of a web server's inputs.
var numberedDir = regexp.MustCompile(`/(run|inputs)/\d+`)
