package build

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
	"github.com/rubato-faas/rubato/internal/setting"
)

func TestChoiceOfWorkerdPersists(t *testing.T) {
	project := t.TempDir()
	if err := os.WriteFile(filepath.Join(project, "wrangler.toml"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	onWorkerd := &api.Function{Package: api.PackageZip, Web: &api.Web{Command: workerd.Command}}
	onNode := &api.Function{Package: api.PackageZip, Web: &api.Web{}, Interpreter: "nodejs",
		Handler: "index.js", Named: []string{"handler", "web"}}
	byHand := &api.Function{Package: api.PackageZip, Web: &api.Web{Command: "./workerd serve a"}}
	for _, c := range []struct {
		deployed    *api.Function
		flags, want string
	}{
		{nil, "build=true", "runtime= handler="},
		{onNode, "build=true", "runtime= handler=index.js"},
		{onNode, "build=true reset=true", "runtime= handler="},
		{byHand, "", "runtime= handler="},
		{onNode, "build=true runtime=workerd", "runtime=workerd handler="},
		{onWorkerd, "build=true", "runtime=workerd handler="},
		{onWorkerd, "build=true reset=true", "runtime=workerd handler="},
		{onWorkerd, "apply build=true", "runtime=workerd handler="},
		{onNode, "apply build=true", "runtime= handler="},
		{onWorkerd, "build=true runtime=nodejs", "runtime=nodejs handler="},
		{onWorkerd, "", "f runs on workerd, which needs --build"},
		{onWorkerd, "reset=true", "f runs on workerd, which needs --build"},
		{onWorkerd, "build=true handler=a.js", "f runs on workerd, which starts the Worker"},
		{nil, "runtime=workerd", "--runtime workerd needs --build"},
		{nil, "runtime=workerd build=true build-output=dist", "--runtime workerd lets Wrangler bundle"},
	} {
		var p setting.Patch
		flags, isApply := strings.CutPrefix(c.flags, "apply ")
		for _, flag := range append(strings.Fields(flags), "path="+project) {
			key, value, _ := strings.Cut(flag, "=")
			if err := p.Parse(key, value); err != nil {
				t.Fatal(err)
			}
		}
		b, err := New("f", &p, Deps{Deployed: func(context.Context, string) (*api.Function, error) {
			return c.deployed, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		previous := c.deployed
		if !b.Inherits() || isApply {
			previous = nil
		}
		chosen, err := b.chooseWorkerd(t.Context(), b.given.Repeat(previous, api.PackageZip), previous)
		if err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.flags, err, c.want)
		}
		if err == nil && "runtime="+chosen.Runtime+" handler="+chosen.Handler != c.want {
			t.Errorf("%s: got runtime %q and handler %q, want %s", c.flags, chosen.Runtime, chosen.Handler, c.want)
		}
	}
}

func TestWranglersEnvironmentPersists(t *testing.T) {
	previous := &api.Function{Env: map[string]string{wranglerEnvironment: "production"}}
	for _, c := range []struct {
		given       map[string]string
		shell, want string
	}{
		{map[string]string{}, "", "production"},
		{map[string]string{}, "staging", "staging"},
		{map[string]string{wranglerEnvironment: ""}, "staging", ""},
	} {
		t.Setenv(wranglerEnvironment, c.shell)
		p := &setting.Patch{Variables: c.given}
		keepWranglerEnvironment(p, previous)
		if got := p.Variables[wranglerEnvironment]; got != c.want {
			t.Errorf("with %v, and %q in the shell: got %q, want %q", c.given, c.shell, got, c.want)
		}
	}
}

func TestNewWorkersRunOnWorkerdIfTheyCan(t *testing.T) {
	const worker = "main = 'a.js'"
	for name, c := range map[string]struct {
		version, settings, flag string
		archs                   []string
		exists, isApply, want   bool
	}{
		"a new Worker":      {"^4.1.0", worker, "", []string{"arm64"}, false, false, true},
		"a static site":     {"latest", "[assets]", "", []string{"amd64"}, false, false, true},
		"a chosen arch":     {"4", worker, "arch=amd64", []string{"amd64", "arm64"}, false, false, true},
		"two architectures": {"4", worker, "", []string{"amd64", "arm64"}, false, false, false},
		"Wrangler 3":        {"^3.114.0", worker, "", []string{"amd64"}, false, false, false},
		"Pages":             {"4", "pages_build_output_dir = 'dist'", "", []string{"amd64"}, false, false, false},
		"a handler":         {"4", worker, "handler=a.js", []string{"amd64"}, false, false, false},
		"a runtime":         {"4", worker, "runtime=nodejs", []string{"amd64"}, false, false, false},
		"a reset":           {"4", worker, "reset=true", []string{"amd64"}, true, false, false},
		"app.yaml":          {"4", worker, "", []string{"amd64"}, false, true, false},
	} {
		dir := t.TempDir()
		manifest := `{"devDependencies": {"wrangler": "` + c.version + `"}}`
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "wrangler.toml"), []byte(c.settings), 0o600),
			os.WriteFile(filepath.Join(dir, "package.json"), []byte(manifest), 0o600)); err != nil {
			t.Fatal(err)
		}
		var p setting.Patch
		for _, flag := range append(strings.Fields(c.flag), "build=true", "path="+dir) {
			key, value, _ := strings.Cut(flag, "=")
			if err := p.Parse(key, value); err != nil {
				t.Fatal(err)
			}
		}
		deps := Deps{PrefersWorkerd: !c.isApply, Notify: func(Note) {}, Deployed: noneDeployed}
		deps.Platforms = func(context.Context, *api.Function) (all api.Platforms, _ error) {
			for _, arch := range c.archs {
				all.Platforms = append(all.Platforms, api.Platform{Arch: arch})
			}
			return all, nil
		}
		if c.exists {
			deps.Deployed = func(context.Context, string) (*api.Function, error) { return &api.Function{}, nil }
		}
		b, err := New("f", &p, deps)
		if err != nil {
			t.Fatal(err)
		}
		chosen, err := b.chooseWorkerd(t.Context(), b.given, nil)
		if err != nil || (chosen.Runtime == workerd.Name) != c.want {
			t.Errorf("%s: %+v, %v", name, chosen, err)
		}
	}
}
