package layouts

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

const till = `import os, random, time
MODE = os.environ["MODE"]
assert MODE != "unstartable"
def handler(event, context):
    time.sleep(.1 if MODE == "slow" else .02)
    broken = MODE == "broken" and os.environ.get("RUBATO_CURRENT_SITE") == "shop2"
    if broken or MODE == "flaky" and random.random() < .3:
        raise Exception(MODE)
    return MODE
`

// traffic calls the function till at some machines, one call at a time.
type traffic struct {
	mu   sync.Mutex
	seen map[string]int // by "MACHINE STATUS MODE"
}

func startTraffic(t *testing.T, machines ...*machine) *traffic {
	tr, mode := &traffic{seen: map[string]int{}}, regexp.MustCompile(`stable|flaky|slow|broken|good`)
	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	for _, m := range machines {
		callers.Go(func() {
			for pace := time.Tick(50 * time.Millisecond); t.Context().Err() == nil; <-pace {
				r, _ := m.send(m.server, "POST", "/v1/functions/till/invoke", http.Header{}, []byte("{}"))
				tr.mu.Lock()
				tr.seen[fmt.Sprintf("%s %d %s", m.name, r.status, mode.Find(r.body))]++
				tr.mu.Unlock()
			}
		})
	}
	return tr
}

// fails runs a command that must exit with a code, and whose output must match.
func (m *machine) fails(code int, command, pattern string) {
	m.t.Helper()
	cmd := m.command(command)
	out, _ := cmd.CombinedOutput()
	m.t.Logf("%s\n%s", command, out)
	if cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(pattern).Match(out) {
		m.t.Fatalf("%v, want exit code %d and %s", cmd.ProcessState, code, pattern)
	}
}

// begin starts a command, and waits until its rollout of till is at the first wave.
func (m *machine) begin(command string) *exec.Cmd {
	cmd := m.command(command)
	must(m.t, cmd.Start())
	m.see("rollout", `till +\d+ +1 `)
	return cmd
}

// Seven machines under load starve each other on two cores if all have the race detector. So here only shop1 has it,
// and the test is not parallel. In TestAnApplicationMovesTogether, the hub, the regions and the command have it.
func TestBadVersionsReachOneWave(t *testing.T) {
	c := newCluster(t, "eu", "us")
	hub, eu, us := c.machines["hub"], c.machines["eu"], c.machines["us"]
	c.rubato = progtest.WithoutRace(t, "cmd/rubato")
	for _, m := range c.machines {
		m.program = c.rubato
	}
	c.start()
	shop1, shop2, old, away := c.addShop("shop1"), c.addShop("shop2"), c.addShop("old"), c.addShop("away")
	shop1.program = progtest.Rubato(t)
	old.program = progtest.Release(t, oldestSite)
	c.start()
	c.write("till/app.py", till)
	eu.do("deploy till till --env MODE=stable --only-zone *")
	eu.do("publish till")
	for _, m := range []*machine{us, shop1, shop2, old, away} {
		m.see("invoke till", "stable")
	}
	away.kill()
	tr := startTraffic(t, eu, us, shop1, shop2, old)
	eu.see("versions till --zones", `(?s)away .*offline.*shop2 +1 +current +\d{3}`)

	const deploy = "deploy till till --bake 2s --wave-timeout 1m --env MODE="
	eu.fails(3, deploy+"flaky --waves shop1+away,eu --bake 1m", "aborted: till in zone shop1: failed")
	eu.fails(3, deploy+"unstartable --waves shop1", "did not start on node shop1")
	eu.fails(3, deploy+"slow --waves eu --bake 1m -o json", `(?s)"outcome": "aborted".*till in zone eu: failed: 0 of`)
	eu.fails(3, deploy+"broken --waves shop1,75%,eu", "(?s)shop1: passed.*aborted: till in zone shop2: failed")
	eu.fails(3, deploy+"flaky --waves old --bake 1m", "aborted: till in zone old: failed")
	eu.do("audit", "rollout.start", `rollout.widen.*wave 2 of 4 \(75%\)`, "rollout.abort.*shop2")

	t.Log("the command and the coordinator die")
	watcher := eu.begin(deploy + "good --waves shop1,away,eu")
	must(t, watcher.Process.Kill())
	_ = watcher.Wait()
	hub.kill()
	hub.launch()
	us.see("rollout till --status", `shop1 +1 +passed`)
	us.see("versions till --zones", `(?s)eu +1 +current.*old +1 +current.*shop2 +1 +current`)
	us.fails(1, "deploy till till", "rollout of till is in progress")
	t.Log(us.do("rollout till", "away: offline", "old: passed", "finished"))
	away.launch()
	for _, m := range []*machine{eu, us, shop1, shop2, old, away} {
		m.see("invoke till", "good")
	}
	const expected = `200 (stable|good)|(shop1|old) \d+ flaky|eu 200 slow|(shop.|old) \d+ broken`
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for key, calls := range tr.seen {
		if !regexp.MustCompile(expected).MatchString(key) {
			t.Errorf("%d calls: %s", calls, key)
		}
	}
}

func TestAnApplicationMovesTogether(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "eu", "us")
	eu, us := c.machines["eu"], c.machines["us"]
	c.start()
	c.write("till/app.py", till)
	c.write("app.yaml", `app: store
variables: {MODE: }
rollout: {waves: [eu, 100%], bake: 2s}
functions:
  nightly: {path: till, env: {MODE: "${MODE}"}}
  till: {path: till, env: {MODE: "${MODE}"}}
`)
	eu.do("apply --var MODE=first", "reaches all zones at once")
	eu.do("apply --var MODE=stable --waves off")
	us.see("invoke till", "stable")
	startTraffic(t, eu, us)
	eu.see("versions till --zones", `eu +2 +current +\d{3}`)
	undo := eu.do("rollback --app store --dry-run")
	c.write("app.yaml", c.read("app.yaml")+"schedules:\n  late: {cron: '@yearly', function: nightly}\n")
	eu.fails(3, "apply --var MODE=slow --bake 1m", `(?s)in waves: eu, 100%.*till in zone eu: failed`)
	eu.see("invoke nightly", "stable")
	eu.fails(1, "rollback --app store", "(?s)was aborted.*apply the earlier source")
	if now := eu.do("rollback --app store --dry-run"); !strings.HasPrefix(now, undo) ||
		strings.Contains(eu.do("schedules"), "late") {
		t.Errorf("the abort has left a schedule, or changed the record:\n%s", now)
	}

	watcher := eu.begin("apply --var MODE=good --bake 1h")
	us.see("rollout", "till")
	us.do("rollback nightly", "till .*aborted")
	if err := watcher.Wait(); watcher.ProcessState.ExitCode() != 3 {
		t.Errorf("the apply that was aborted: %v", err)
	}

	watcher = eu.begin("apply --var MODE=good --bake 1h")
	must(t, watcher.Process.Kill())
	_ = watcher.Wait()
	eu.fails(1, "apply --var MODE=good", "in progress")
	eu.do("rollout till --promote", "nightly .* 2 +in_progress")
	eu.do("rollout till --promote", "finished")
	eu.do("apply --var MODE=good", "done: create schedule late")
	eu.do("rollback --app store", "delete schedule late")
	us.see("invoke nightly", "stable")

	t.Log(eu.do("apply --var MODE=good", "finished", "done: create schedule late"))
	eu.do("rollback --app store")
	us.see("invoke nightly", "stable")

	watcher = eu.begin("apply --var MODE=good --bake 1h")
	eu.do("delete nightly")
	if err := watcher.Wait(); watcher.ProcessState.ExitCode() != 3 || strings.Contains(eu.do("rollout"), "till") {
		t.Errorf("the rest of an application goes on without a deleted function: %v", err)
	}
}

// job starts the guide's job of a pipeline. Its process is the command itself.
func (m *machine) job(mode, bake string) *exec.Cmd {
	m.write("app.yaml", fmt.Sprintf("app: store\nrollout: {waves: [eu], bake: %s}\n"+
		"functions:\n  till: {path: till, env: {MODE: %s}}\n", bake, mode))
	cmd := exec.Command("bash", "-c", doctest.Blocks(m.t, "../../docs/guides/rollouts.md")["in-a-pipeline-1"])
	cmd.Dir, cmd.Stderr = m.dir, m.t.Output()
	cmd.Env = append(m.command("").Env, "PATH="+m.dir+":"+os.Getenv("PATH"))
	must(m.t, cmd.Start())
	return cmd
}

func TestPipelineAsDocumented(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "eu")
	eu := c.machines["eu"]
	c.start()
	c.write("till/app.py", till)
	must(t, os.Symlink(c.rubato, filepath.Join(c.dir, "rubato")))
	exits := func(job *exec.Cmd, code int, mode string) {
		t.Helper()
		if err := job.Wait(); job.ProcessState.ExitCode() != code {
			t.Fatalf("the job: %v, want exit code %d", err, code)
		}
		eu.see("invoke till", mode)
	}
	baking := func(mode string) *exec.Cmd {
		job := eu.job(mode, "1h")
		eu.see("rollout till --status", "passed .*calls")
		return job
	}
	exits(eu.job("first", "1s"), 0, "first")
	startTraffic(t, eu)
	exits(eu.job("stable", "1s"), 0, "stable")
	eu.fails(1, "rollout till --abort", "version 2 of till finished")

	exits(eu.job("flaky", "1h"), 3, "stable")
	eu.fails(1, "rollback till", "(?s)version 3 of till was aborted.*--to 1")
	eu.do("rollout till --abort", "was aborted .* zone eu: failed")

	older := baking("older")
	exits(eu.job("newer", "1s"), 0, "newer")
	exits(older, 3, "newer")

	killed := baking("good")
	must(t, killed.Process.Kill())
	exits(killed, -1, "good")
	eu.do("GET /v1/metrics", `rubato_rollout_stalled{function="till",tenant="main"} 0`)
	exits(eu.job("good", "1s"), 0, "good")
	eu.fails(1, "rollout till", "version 7 of till finished")

	canceled := baking("canceled")
	must(t, canceled.Process.Signal(syscall.SIGTERM))
	_ = canceled.Wait()
	eu.fails(1, "rollout till", "its command was interrupted")

	older = baking("older")
	eu.do("deploy till till --waves off --atomic", "replacing the rollout")
	exits(older, 3, "good") // it inherits nothing from the candidate
}
