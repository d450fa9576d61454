//go:build compat

package process_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// inGVisor returns a runtime with Debian's runsc, or with the one that RUBATO_TEST_RUNSC names.
func inGVisor(t testing.TB, change ...func(*process.Config)) *process.Runtime {
	t.Helper()
	if err := errors.Join(process.Lacks(api.RunsImage), process.CheckCgroup()); err != nil {
		needtest.Lacks(t, "gVisor needs namespaces and cgroups: ", err)
	}
	runsc := os.Getenv("RUBATO_TEST_RUNSC")
	if runsc == "" {
		needtest.Programs(t, "apt-get")
		runsc = progtest.Generated(t, "runsc", "apt-get download runsc; dpkg-deb -x runsc_*.deb .") + "/usr/bin/runsc"
	}
	return newRuntime(t, func(c *process.Config) {
		c.GVisor = runsc
		for _, f := range change {
			f(c)
		}
	})
}

func TestCompatGVisorConformance(t *testing.T) {
	sandboxtest.Run(t, func(t *testing.T) sandboxtest.Env {
		fn := sandboxtest.Function(t, api.RuntimeProcess, built.guest)
		fn.Isolated = true
		return sandboxtest.Env{Runtime: inGVisor(t), Function: fn, Artifact: built.guest}
	})
}

func TestCompatGVisorIsProbed(t *testing.T) {
	inGVisor(t)
	rejectsGVisor(t, "true", false, "runsc")
}

func TestCompatGVisorRunsNoFunctionOutsideOfIt(t *testing.T) {
	r := inGVisor(t)
	for name, change := range map[string]func(*api.Function){
		"default":      func(*api.Function) {},
		"host network": func(fn *api.Function) { fn.Network = api.NetworkHost },
		"no network":   func(fn *api.Function) { fn.Network = api.NetworkNone },
	} {
		if out := prints(t, r, "dmesg | grep -c 'Starting gVisor'", change); out != "1\n" {
			t.Errorf("%s: %q", name, out)
		}
	}
	for name, change := range map[string]func(*api.Function){
		"old version":       func(fn *api.Function) { fn.Isolated = false },
		"isolation process": func(fn *api.Function) { fn.Isolation = api.IsolationProcess },
		"accelerator":       func(fn *api.Function) { fn.Needs.Accelerator = "gpu" },
	} {
		fn, file := shellScript(t, "")
		change(fn)
		if _, err := r.Start(t.Context(), fn, file, nil); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompatGVisorHasWhatProgramsExpect(t *testing.T) {
	r := inGVisor(t)
	for _, c := range []struct{ name, script, want string }{
		{"user", `id -u; id -un; [ -O /tmp ] && echo owner`, "1000\nsandbox\nowner\n"},
		{"capabilities", `grep -h CapEff /proc/1/status /proc/$$/status | cut -f2`,
			"0000000080000000\n0000000000000000\n"}, // only the init has one, CAP_SETFCAP
		{"variables", `echo $HOME $GOGC$GOMAXPROCS $(pwd)`, "/tmp /tmp\n"},
		{"output by name", "echo out >/dev/stdout; echo err >>/dev/stderr; cat /dev/stdin", "out\nerr\n"},
		{"writable", `for d in / /usr /.rubato /var/task /var/inputs /tmp /var/tmp /dev/shm; do
			touch $d/x 2>/dev/null && echo $d; done`, "/tmp\n/var/tmp\n/dev/shm\n"},
		{"memory", "grep MemTotal /proc/meminfo | tr -dc 0-9", strconv.Itoa(1024 << 10)},
		{"no inherited files", "for n in 3 4 5 6 7 8 9; do [ -e /proc/$$/fd/$n ] && echo $n; done", ""},
		{"orphans", `orphan=$(sh -c 'true & echo $!')
			exec timeout 60 sh -c "while [ -e /proc/$orphan ]; do sleep 0.01; done; echo reaped"`, "reaped\n"},
	} {
		if out := prints(t, r, c.script); out != c.want {
			t.Errorf("%s: %q, want %q", c.name, out, c.want)
		}
	}
	for script, want := range map[string]string{
		"kill -ABRT $$": "signal: aborted", "exit 134": "exit status 134", "sleep 1000 & exit 3": "exit status 3",
	} {
		fn, file := shellScript(t, script)
		if _, err := r.Start(t.Context(), fn, file, nil); !errors.Is(err, sandbox.ErrCrashed) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %s", script, err, want)
		}
	}
}

// A shell exits at once on SIGTERM. The program that it has started still gets its grace period.
func TestCompatGVisorSIGTERM(t *testing.T) {
	r := inGVisor(t, func(c *process.Config) { c.StopGrace = time.Minute })
	fn, file := shellScript(t, `sh -c "$SERVER"; true`)
	fn.Env = map[string]string{"SERVER": `trap 'sleep 0.05; echo stopped; exit' TERM; echo started; while :; do :; done`}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex
	var out string
	_, err := r.Start(ctx, fn, file, func(text []byte) {
		mu.Lock()
		defer mu.Unlock()
		out += string(text)
		cancel() // then Start closes the sandbox
	})
	mu.Lock()
	defer mu.Unlock()
	if out != "started\nstopped\n" {
		t.Errorf("%q, %v", out, err)
	}
}

func TestCompatGVisorMemory(t *testing.T) {
	fn := sandboxtest.Function(t, api.RuntimeProcess, built.steps)
	fn.MemoryMB, fn.HoldMemory = 128, true
	fn.Isolated = true
	s := started(t, inGVisor(t), fn, built.steps)
	if res, err := do(t, s, "child:take:100,exit:0 answer:1"); err != nil || string(res.Payload) != "1" {
		t.Fatalf("below its limit: %+v, %v", res, err)
	}
	if u, err := s.(sandbox.Metered).Usage(); err != nil || u.Peak>>20 < 80 || u.Peak>>20 > 128 && u.Peak > u.Memory {
		t.Errorf("after 100 MB: %+v, %v", u, err)
	}
	res, err := do(t, s, "take:600 answer:1")
	if !errors.Is(err, api.ErrFunction) || !strings.Contains(err.Error(), " of 128 MB") ||
		!strings.Contains(string(res.FunctionError), `"errorType":"Runtime.OutOfMemory"`) {
		t.Errorf("above its limit: %+v, %v", res, err)
	}
}

// Both handlers print and return their input, which has the same name in each call.
var inputReaders = map[string]map[string]string{
	"python3": {"app.py": `import os
def handler(event, context):
    text = open(os.environ["RUBATO_INPUTS"] + "/a").read()
    print("read", text)
    return text`},
	"nodejs": {"app.js": `exports.handler = async () => {
  const text = require("fs").readFileSync(process.env.RUBATO_INPUTS + "/a", "utf8");
  console.log("read", text);
  return text;
};`},
}

func TestCompatGVisorInterpreters(t *testing.T) {
	r := inGVisor(t)
	for interpreter, code := range inputReaders {
		fn, file := source(t, interpreter, "app.handler", code)
		fn.MemoryMB = 128
		for _, prestarted := range []bool{false, true} {
			s := started(t, r, fn, file)
			r.AwaitPrestart()
			if process.Prestarted(s) != prestarted {
				t.Errorf("%s: want pre-started %v", interpreter, prestarted)
			}
			for _, text := range []string{"first", "second"} {
				input, log := filepath.Join(t.TempDir(), "input"), new(strings.Builder)
				if err := os.WriteFile(input, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
				res, err := s.Invoke(t.Context(), &sandbox.Call{
					ID: text, Payload: []byte("{}"), Inputs: []sandbox.Input{{Name: "a", Path: input}},
					Log: log, Deadline: time.Now().Add(time.Minute),
				})
				if err != nil || string(res.Payload) != strconv.Quote(text) || !strings.Contains(log.String(), "read "+text) {
					t.Errorf("%s: %s%s, log %q, %v", interpreter, res.Payload, res.FunctionError, log, err)
				}
			}
		}
	}
}

func TestCompatGVisorFlask(t *testing.T) {
	const app = `import flask
app = flask.Flask(__name__)
app.add_url_rule("/<name>", "hello", lambda name: "hello " + name)`
	needtest.Programs(t, "/usr/bin/flask")
	fn, file := source(t, "python3", "app.app", map[string]string{"app.py": app})
	fn.Web = &api.Web{Command: "exec /usr/bin/flask run --port $PORT"}
	res, err := do(t, started(t, inGVisor(t), fn, file), request("GET", "/world", ""))
	if err != nil || !strings.Contains(string(res.Payload), "hello world") {
		t.Errorf("%+v, %v", res, err)
	}
}

func TestCompatGVisorOutboundRules(t *testing.T) {
	host := address(t)
	open, local, closed := server(t, "open", host), server(t, "local", "127.0.0.1"), server(t, "closed", host)
	r := inGVisor(t, func(c *process.Config) { c.Closed = []string{fmt.Sprint(host, ":", closed)} })
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": reaches})
	event := fmt.Sprintf(`[[%q, %d, "tcp"], ["127.0.0.1", %d, "tcp"], [%[1]q, %[4]d, "tcp"]]`, host, open, local, closed)
	for network, want := range map[string]string{
		"":              `["open", "ConnectionRefusedError", "ConnectionRefusedError"]`,
		api.NetworkNone: `["OSError", "ConnectionRefusedError", "OSError"]`,
		api.NetworkHost: `["open", "local", "closed"]`,
	} {
		with := *fn
		with.Network = network
		if res, err := do(t, started(t, r, &with, file), event); err != nil || string(res.Payload) != want {
			t.Errorf("network %q: %s%s, %v; want %s", network, res.Payload, res.FunctionError, err, want)
		}
	}
}

func TestCompatGVisorImages(t *testing.T) {
	r := inGVisor(t)
	for name, c := range map[string]struct {
		settings     map[string]any
		files        []layerFile
		script, want string
	}{
		"user and home": {
			map[string]any{"User": "app"}, []layerFile{{"etc/passwd", "app:x:5:5::/home/app:\n", 0o644}},
			"echo >$HOME/x && { read a; read b; } </etc/passwd; echo $COLOUR $PWD $b",
			"blue /work sandbox:x:1000:1000:sandbox:/home/app:/bin/sh",
		},
		"absolute links": {
			map[string]any{"WorkingDir": "/app/new"}, []layerFile{{"app", "/srv/app", 0}, {"var", "/../data", 0}},
			"echo >x && echo >/var/cache/rubato/x && pwd -P && echo /data/in*", "/srv/app/new\n/data/inputs",
		},
		"files in /tmp": {nil, []layerFile{{"tmp/old", "", 0o644}}, "echo >/tmp/new && echo /tmp/*", "/tmp/new /tmp/old"},
		"missing program": {
			map[string]any{"Entrypoint": []string{"gone"}}, nil, "", "rubato: fork/exec gone: no such file or directory",
		},
	} {
		fn, file := configured(t, c.script, c.settings, append(shell(t), c.files...))
		if got := output(t, r, fn, file); got != c.want+"\n" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// BenchmarkGVisor reports the CPU time and memory of a sandbox's cgroup, which hardly depend on the machine's load.
// Each iteration starts a sandbox, and calls it. The figures are medians.
func BenchmarkGVisor(b *testing.B) {
	const warmCalls = 200
	python := map[string]string{"app.py": "def handler(event, context): return event"}
	for _, c := range []struct {
		name, interpreter string
		code              map[string]string
	}{
		{"python", "python3", python}, {"nodejs", "nodejs", map[string]string{"app.js": "exports.handler = async e => e"}},
		{"go", "", nil},
	} {
		for _, kernel := range []string{"native", "gvisor"} {
			b.Run(c.name+"/"+kernel, func(b *testing.B) {
				r, fn, file := newRuntime(b, nil), sandboxtest.Function(b, api.RuntimeProcess, built.guest), built.guest
				if kernel == "gvisor" {
					r = inGVisor(b)
				}
				if c.code != nil {
					fn, file = source(b, c.interpreter, "app.handler", c.code)
				}
				fn.Isolated, fn.HoldMemory, fn.MemoryMB = true, true, 256
				fn.Env = map[string]string{"LC_ALL": "C.UTF-8"} // so no pre-started interpreter is used
				figures := map[string][]float64{}
				for b.Loop() {
					s := started(b, r, fn, file)
					cold, warm := usageAfter(b, s, 1), usageAfter(b, s, warmCalls)
					for unit, v := range map[string]float64{
						"start-cpu-ms": cold.CPUTime.Seconds() * 1000, "MB": float64(cold.Memory >> 20),
						"call-cpu-ms": (warm.CPUTime - cold.CPUTime).Seconds() * 1000 / warmCalls,
					} {
						figures[unit] = append(figures[unit], v)
					}
					if err := s.Close(); err != nil {
						b.Fatal(err)
					}
				}
				for unit, all := range figures {
					slices.Sort(all)
					b.ReportMetric(all[len(all)/2], unit)
				}
			})
		}
	}
}

// usageAfter calls a function that returns its event, and returns what its sandbox has used since its start.
func usageAfter(b *testing.B, s sandbox.Sandbox, calls int) sandbox.Usage {
	for range calls {
		res, err := s.Invoke(b.Context(), &sandbox.Call{ID: "1", Payload: []byte(`"echo:1"`)})
		if err != nil || string(res.Payload) != `"echo:1"` {
			b.Fatal(res, err)
		}
	}
	u, err := s.(sandbox.Metered).Usage()
	if err != nil {
		b.Fatal(err)
	}
	return u
}

func TestCompatGVisorServerStartsWhenItAccepts(t *testing.T) { startsWhenItAccepts(t, inGVisor(t)) }
