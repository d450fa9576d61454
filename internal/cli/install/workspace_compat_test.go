//go:build compat

package install

import (
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// registry is an npm registry.
type registry struct {
	*httptest.Server
	dir      string
	mu       sync.Mutex
	versions map[string]manifest // by package
	latest   map[string]string
}

func newRegistry(t *testing.T) *registry {
	r := &registry{dir: t.TempDir(), versions: map[string]manifest{}, latest: map[string]string{}}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if name := req.URL.Path[1:]; r.versions[name] != nil {
			w.Header().Set("Content-Type", "application/json")
			times := map[string]string{}
			for version := range r.versions[name] {
				times[version] = "2020-01-01T00:00:00Z"
			}
			_ = json.NewEncoder(w).Encode(map[string]any{
				"name": name, "versions": r.versions[name], "dist-tags": files{"latest": r.latest[name]}, "time": times,
			})
			return
		}
		http.ServeFile(w, req, filepath.Join(r.dir, filepath.Base(req.URL.Path)))
	}))
	t.Cleanup(r.Close)
	return r
}

// publish adds a package that exports its version. more are further keys of its manifest, each after a comma.
func (r *registry) publish(t *testing.T, name, version, more string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	text, file := fmt.Sprintf(`{"name": %q, "version": %q%s}`, name, version, more), name+"-"+version+".tgz"
	progtest.Tarball(t, filepath.Join(r.dir, file),
		files{packageJSON: text, "index.js": "#!/usr/bin/env node\nmodule.exports = '" + version + "'"})
	content, err := os.ReadFile(filepath.Join(r.dir, file))
	must(t, err)
	var m manifest
	must(t, json.Unmarshal([]byte(text), &m))
	m.set("dist", files{"tarball": r.URL + "/" + name + "/-/" + file, "shasum": fmt.Sprintf("%x", sha1.Sum(content))})
	if r.versions[name] == nil {
		r.versions[name] = manifest{}
	}
	r.versions[name].set(version, m)
	r.latest[name] = version
}

// nodeWorkspaceFor returns the root of a workspace that its author has installed. Afterwards, the registry has a newer
// version of dep. Code that must not run creates the file $RAN.
func nodeWorkspaceFor(t *testing.T, tool, manager string) string {
	r := newRegistry(t)
	r.publish(t, "dep", "1.0.0", `, "bin": "index.js"`)
	r.publish(t, "dep", "2.0.0", "")
	r.publish(t, "common", "9.0.0", "")
	r.publish(t, "lint", "1.0.0", "")
	r.publish(t, "tool", "1.0.0", `, "bin": "index.js"`)
	r.publish(t, "other", "1.0.0", "")
	r.publish(t, "for-x64", "1.0.0", `, "cpu": ["x64"]`)
	r.publish(t, "for-arm64", "1.0.0", `, "cpu": ["arm64"]`)
	r.publish(t, "native", "1.0.0", `, "scripts": {"install": "touch compiled $RAN"},
		"optionalDependencies": {"for-x64": "1.0.0", "for-arm64": "1.0.0"}`)
	sibling := map[bool]string{true: "*", false: "workspace:*"}[manager == npm || tool == "yarn1"]
	root := write(t, t.TempDir(), files{
		packageJSON: `{"name": "shop", "private": true, "workspaces": ["apps/*", "libs/*"],
			"devDependencies": {"tool": "1"}}`,
		npmrc: "registry=" + r.URL,
		"apps/api/package.json": `{"name": "api", "version": "1.0.0", "devDependencies": {"lint": "1"},
			"scripts": {"postinstall": "tool && cp fix.js node_modules/dep/index.js && touch $RAN"},
			"dependencies": {"common": "` + sibling + `", "dep": "^1.0.0", "native": "1"}}`,
		"apps/api/fix.js":        "module.exports = 'patched'",
		"apps/web/package.json":  `{"name": "web", "version": "1.0.0", "dependencies": {"other": "1"}}`,
		"libs/base/package.json": `{"name": "@shop/base", "version": "1.0.0", "dependencies": {"dep": "^2.0.0"}}`,
		"libs/base/index.js":     "module.exports = require('dep')",
		"libs/common/package.json": `{"name": "common", "version": "1.0.0", "scripts": {"prepare": "touch $RAN"},
			"dependencies": {"@shop/base": "` + sibling + `", "dep": "^2.0.0"}}`,
		"libs/common/index.js":      "module.exports = 'own ' + require('@shop/base') + ' ' + require('dep')",
		"libs/common/.env":          "KEY=1",
		"libs/common/notes.txt":     "",
		"libs/common/.rubatoignore": "notes.txt",
	})
	const hook = "require('fs').writeFileSync(process.env.RAN, ''); module.exports = "
	install := manager + " install --ignore-scripts"
	switch {
	case manager == pnpm:
		write(t, root, files{
			pnpmWorkspace: "packages: [apps/*, libs/*]", ".pnpmfile.cjs": hook + "{hooks: {readPackage: p => p}}",
		})
	case tool == "yarn1":
		write(t, root, files{yarnrc: `registry "` + r.URL + `"`})
	case manager == yarn:
		install = "yarn install --mode=skip-build --no-immutable"
		write(t, root, files{
			yarnrcYAML: "npmRegistryServer: " + r.URL + "\nunsafeHttpWhitelist: [127.0.0.1]\n" +
				"plugins: [hook.cjs]\nenableScripts: true",
			"hook.cjs": hook + "{name: 'hook', factory: () => ({})}",
		})
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("RAN", filepath.Join(t.TempDir(), "ran"))
	shell(t, root, install+"; rm -rf $RAN .pnp.* node_modules */*/node_modules")
	if tool == "yarn1" {
		write(t, root, files{yarnrc: `registry "` + r.URL + "\"\nyarn-path \"hook.js\"", "hook.js": hook + "1"})
	}
	r.publish(t, "dep", "1.1.0", "")
	r.publish(t, "dep", "2.1.0", "")
	t.Setenv("HOME", t.TempDir()) // without cached metadata
	return root
}

func TestCompatNodeWorkspaces(t *testing.T) {
	needtest.Programs(t, "node", "npm")
	tools := progtest.Generated(t, "node-managers", `
		for major in 9 10 12; do npm install --silent --prefix pnpm$major pnpm@$major; done
		npm install --silent --prefix yarn1 yarn@1; npm install --silent --prefix yarn4 @yarnpkg/cli-dist@4`)
	for _, tool := range []string{"npm", "pnpm9", "pnpm10", "pnpm12", "yarn1", "yarn4"} {
		t.Run(tool, func(t *testing.T) {
			path, manager := os.Getenv("PATH"), strings.TrimRight(tool, "0123456789")
			t.Setenv("PATH", filepath.Join(tools, tool, "node_modules/.bin")+":"+path)
			t.Setenv("CI", "true")
			root := nodeWorkspaceFor(t, tool, manager)
			p, cache := Find(root+"/apps/api"), Cache(t.TempDir())
			const checksums = "find . -name node_modules -prune -o -name .yarn -prune -o -type f -exec cksum {} + | sort"
			before := shell(t, root, checksums)
			check := func(target Target, want string, ran bool) *Layer {
				t.Helper()
				l, err := p.Install(t.Context(), target, cache, io.Discard)
				must(t, err)
				got := shell(t, unpacked(t, l)+"/nodejs", `node -p "require('dep') + ', ' + require('common')"`)
				if hasRun := os.Remove(os.Getenv("RAN")) == nil; got != want || hasRun != ran {
					t.Errorf("got %q, want %q; scripts have run: %v; %q", got, want, hasRun, l.Warnings)
				}
				return l
			}
			const locked = "1.0.0, own 2.0.0 2.0.0"
			l := check(Target{Interpreter: pack.Node, Arch: "arm64"}, locked, false)
			wantWarnings(t, l, "install scripts of native", "postinstall of api, prepare of common", "secrets", ".env")
			if manager != npm {
				wantWarnings(t, l, "skipped the hooks")
			}
			has := pack.NamesIn(l.Content)
			if has["lint"] || has["other"] || has["notes.txt"] || has["for-x64"] || !has["for-arm64"] || !has[".bin"] ||
				strings.Contains(fmt.Sprint(l.Warnings), "outdated") {
				t.Errorf("installed %v: %q", has, l.Warnings)
			}

			must(t, p.InstallForBuild(t.Context(), false, io.Discard))
			got := shell(t, p.dir, `node -p "require('lint') + require('tool') + require('dep') + ', ' + require('common')"`)
			if after := shell(t, root, checksums); got != "1.0.01.0.0"+locked || after != before || exists(os.Getenv("RAN")) {
				t.Errorf("for a build: %q; the files were\n%s\nand are\n%s", got, before, after)
			}
			own := localNode
			own.OwnScripts = true
			check(own, "patched, own 2.0.0 2.0.0", true)

			if tool == "yarn1" {
				shell(t, root, "sed -i /yarn-path/d .yarnrc")
			}
			scripts := Target{Interpreter: pack.Node, Arch: runtime.GOARCH, Scripts: true}
			scripts.Version = shell(t, root, "node -p 'parseInt(process.versions.node)'")
			if !pack.NamesIn(check(scripts, locked, true).Content)["compiled"] {
				t.Error("the install script has not run")
			}
			if manager == npm {
				return
			}

			shell(t, root, "sed -i s/[~^]1.0.0/^1.1.0/ apps/api/package.json")
			wantWarnings(t, check(localNode, "1.1.0, own 2.0.0 2.0.0", false), "is outdated", "dep@1.1.0")
			t.Setenv("PATH", withOnly(t, "node", npm, "sh"))
			want := map[bool]string{true: "1.1.0, own 2.0.0 2.0.0", false: "1.1.0, own 2.1.0 2.1.0"}[tool == "yarn1"]
			wantWarnings(t, check(localNode, want, false), manager+" is not in PATH")
		})
	}
}

func TestCompatUVWorkspace(t *testing.T) {
	needtest.Programs(t, "micromamba", "python3")
	tools := progtest.Generated(t, "uv", `micromamba create -qy -p "$PWD/env" -c conda-forge uv=0.12.21`)
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(tools, "env/bin"))
	root := write(t, t.TempDir(), files{pyproject: "[tool.uv]\nno-index = true\nfind-links = ['wheels']\n" +
		"[tool.uv.workspace]\nmembers = ['*']\nexclude = ['wheels']\n"})
	wheel := func(name, version string) {
		progtest.Wheel(t, filepath.Join(root, "wheels", name+"-"+version+"-py3-none-any.whl"),
			files{name + "/__init__.py": "VERSION = '" + version + "'"})
	}
	wheel("dep", "1.0")
	wheel("other", "1.0")
	wheel("uvicorn", "1.0")
	shell(t, root, `for name in api shop-db web; do uv init -q --package --vcs none $name; done
		uv add -q --no-sync --package shop-db dep; uv add -q --no-sync --package web other
		uv add -q --no-sync --package api shop-db`)
	wheel("dep", "1.1")
	write(t, root, files{
		"shop-db/src/shop_db/__init__.py": "from dep import VERSION",
		"api/src/api/app.py":              "from shop_db import VERSION\nasync def app(scope, receive, send): pass",
	})
	target := Target{Interpreter: pack.Python, Arch: runtime.GOARCH, Application: "src.api.app.app"}
	target.Version = shell(t, root, `python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])'`)
	l, err := Find(root+"/api").Install(t.Context(), target, Cache(t.TempDir()), io.Discard)
	must(t, err)
	layer := unpacked(t, l)
	t.Setenv("PYTHONPATH", layer+"/python")
	t.Setenv("LAMBDA_TASK_ROOT", root+"/api")
	got := shell(t, layer, `bin/api; python3 -c 'import api.app, uvicorn, importlib.metadata as m
print(api.app.VERSION, m.version("shop-db"))'`)
	if got != "Hello from api!\n1.0 0.1.0" || pack.NamesIn(l.Content)["other"] {
		t.Errorf("got %q from %v", got, pack.NamesIn(l.Content))
	}
}

// withOnly returns a PATH with only these programs.
func withOnly(t *testing.T, programs ...string) string {
	dir := t.TempDir()
	for _, program := range programs {
		must(t, os.Symlink(shell(t, dir, "command -v "+program), filepath.Join(dir, program)))
	}
	return dir
}
