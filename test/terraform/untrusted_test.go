//go:build compat

package terraform

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// settingsOutputs are those of modules/settings.
type settingsOutputs struct {
	Init      struct{ Value string }
	InitSites struct{ Value []string } `json:"init_sites"`
	Machines  struct {
		Value map[string]struct {
			CloudInit string `json:"cloud_init"`
		}
	}
}

// settings evaluates modules/settings, which has no resources, for a hub with a worker and an edge site.
func (w *workspace) settings(untrusted string, overrides ...string) (out settingsOutputs) {
	const module = "modules/settings"
	args := []string{"apply", "-auto-approve", "-no-color", "-var", "untrusted_tenants=" + untrusted,
		"-var", `zones={core = {tier = "core", region = "r"}, shop = {tier = "edge", region = "r", site = "shop"}}`,
		"-var", `machines={
			a    = {zone = "core", address = "127.0.0.1", server = true}
			w    = {zone = "core", address = "127.0.0.2", roles = ["node"]}
			till = {zone = "shop", address = "127.0.0.3", server = true}
		}`,
		"-var", `package={url = "unused", sha256 = "` + strings.Repeat("0", 64) + `"}`,
		"-var", `fetch_secrets=tar -C "rubato-cluster/$NAME" -cz .`}
	w.run(module, append(args, overrides...)...)
	if err := json.Unmarshal([]byte(w.run(module, "output", "-json")), &out); err != nil {
		w.t.Fatal(err)
	}
	return out
}

// shell runs a script in the workspace, with the program in $RUBATO.
func (w *workspace) shell(script string) (string, error) {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = w.dir, append(os.Environ(), "RUBATO="+progtest.Rubato(w.t))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// boot gives a temporary directory what cloud-init puts into /etc/rubato. It returns the files and the configuration.
func (w *workspace) boot(cloudInit string) (string, error) {
	var config struct {
		Files []struct{ Content string } `yaml:"write_files"`
	}
	if err := yaml.Unmarshal([]byte(cloudInit), &config); err != nil {
		return "", err
	}
	etc, site, fetch := w.t.TempDir(), config.Files[0].Content, config.Files[1].Content
	if err := os.WriteFile(filepath.Join(etc, "site.yaml"), []byte(site), 0o600); err != nil {
		return "", err
	}
	script := fetch + `ls /etc/rubato
		for flag in --validate --print-config; do "$RUBATO" site -c /etc/rubato/site.yaml $flag; done`
	return w.shell(strings.NewReplacer("/etc/rubato", etc, "chown", "true").Replace(script))
}

func TestCompatUntrustedTenants(t *testing.T) {
	t.Parallel()
	w := open(t, "")
	s := w.settings("true")
	for _, args := range append([]string{s.Init.Value}, s.InitSites.Value...) {
		if out, err := w.shell(`"$RUBATO" init ` + args); err != nil {
			t.Fatalf("rubato init %s: %v\n%s", args, err, out)
		}
	}
	for name, wantTokens := range map[string]bool{"a": true, "w": false, "till": false} {
		out, err := w.boot(s.Machines.Value[name].CloudInit)
		if err != nil || !strings.Contains(out, "host_network: false") ||
			strings.Contains(out, "\ntokens.yaml\n") != wantTokens {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
	out, err := w.boot(w.settings("false").Machines.Value["w"].CloudInit)
	if err == nil || !strings.Contains(out, "set untrusted_tenants = true") {
		t.Errorf("an unrestricted node accepts the secrets: %v\n%s", err, out)
	}
}
