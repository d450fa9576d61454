//go:build compat

package terraform

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestCompatWithProgram(t *testing.T) {
	t.Parallel()
	w := open(t, "")
	rubato := progtest.Rubato(t)
	t.Run("settings", func(t *testing.T) { settingsAreValid(t, w.in(t), rubato) })
	t.Run("local", func(t *testing.T) { localExample(t, w.in(t), rubato) })
}

const cluster = `{
  "zones": {
    "edge": {"tier": "edge", "region": "city"}, "core": {"tier": "core", "region": "main"},
    "shop": {"tier": "edge", "region": "shop", "site": "shop"}
  },
  "machines": {
    "a": {"zone": "edge", "address": "10.0.0.1", "server": true, "roles": []},
    "b": {"zone": "edge", "address": "10.0.0.2", "server": true, "roles": ["node"]},
    "c": {"zone": "edge", "address": "10.0.0.3", "server": true, "roles": ["node"]},
    "d": {"zone": "edge", "address": "10.0.0.4", "roles": ["scheduler"]},
    "e": {"zone": "core", "address": "10.1.0.1"},
    "f": {"zone": "shop", "address": "10.2.0.1", "roles": ["node"]},
    "g": {"zone": "shop", "address": "10.2.0.2", "server": true}
  },
  "pools": {"core": ["10.1.1.0/24"], "shop": ["10.2.1.0/24"]}
}`

// Checks that rubato takes each site.yaml of the module settings, with the secrets of rubato init.
func settingsAreValid(t *testing.T, w *workspace, rubato string) {
	const dir = "modules/settings"
	if err := os.WriteFile(filepath.Join(w.dir, dir, "terraform.tfvars.json"), []byte(cluster), 0o600); err != nil {
		t.Fatal(err)
	}
	w.run(dir, "apply", "-auto-approve", "-no-color")
	type site struct {
		Text string `json:"site_yaml"`
	}
	var out struct {
		Machines, Pools struct{ Value map[string]site }
		Init            struct{ Value string }
		InitSites       struct{ Value []string } `json:"init_sites"`
		InitPools       struct{ Value []string } `json:"init_pools"`
	}
	if err := json.Unmarshal([]byte(w.run(dir, "output", "-json")), &out); err != nil {
		t.Fatal(err)
	}
	secrets := filepath.Join(t.TempDir(), "cluster")
	for _, args := range slices.Concat([]string{out.Init.Value}, out.InitSites.Value, out.InitPools.Value) {
		call(t, rubato, append([]string{"init", "--out", secrets}, strings.Fields(args)...)...)
	}
	sites := out.Machines.Value
	for zone, s := range out.Pools.Value {
		sites["pool-"+zone] = s
	}
	if len(sites) != 9 {
		t.Errorf("%d sites: want 9", len(sites))
	}
	for name, s := range sites {
		file := filepath.Join(secrets, name, "site.yaml")
		if err := os.WriteFile(file, []byte(s.Text), 0o600); err != nil {
			t.Fatal(err)
		}
		call(t, rubato, "site", "--validate", "-c", file)
	}
}

func call(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// Starts the cluster of examples/local, calls a function in it, and ends it.
func localExample(t *testing.T, w *workspace, rubato string) {
	needtest.Programs(t, "curl")
	// Addresses of its own keep the usual ports free for clusters of other tests and users.
	net := fmt.Sprintf("127.%d.%d", 100+os.Getpid()%100, os.Getpid()/100%250)
	addresses := fmt.Sprintf("[%q, %q, %q]", net+".1", net+".2", net+".3")
	w.env = append(w.env, "TF_VAR_rubato="+rubato, "TF_VAR_addresses="+addresses)

	const dir = "examples/local"
	w.run(dir, "init", "-no-color")
	w.run(dir, "validate", "-no-color")
	processes := map[string]string{} // files of /proc that lead to the program, by machine
	t.Cleanup(func() {
		w.run(dir, "destroy", "-auto-approve", "-no-color")
		for name, exe := range processes {
			if to, err := os.Readlink(exe); err == nil && to == rubato {
				t.Errorf("machine %s still runs", name)
			}
		}
	})
	w.run(dir, "apply", "-auto-approve", "-no-color")
	for _, name := range []string{"a", "b", "c"} {
		pid, err := os.ReadFile(filepath.Join(w.dir, dir, "rubato-cluster", name, "pid"))
		if err != nil {
			t.Fatal(err)
		}
		processes[name] = fmt.Sprintf("/proc/%s/exe", strings.TrimSpace(string(pid)))
		if to, err := os.Readlink(processes[name]); err != nil || to != rubato {
			t.Errorf("machine %s: its process is %q %v: want %s", name, to, err, rubato)
		}
	}

	use := w.run(dir, "output", "-raw", "use")
	if out := call(t, "sh", "-ec", use); !strings.Contains(out, `"distinct":`) {
		t.Errorf("%s\nprints:\n%s", use, out)
	}
}
