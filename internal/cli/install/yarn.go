package install

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"go.yaml.in/yaml/v3"
)

// isBerry reports whether the lock file is that of Yarn 2 or later.
func (n *nodeJob) isBerry() bool {
	return strings.Contains("\n"+n.texts[n.atRoot(yarnLock)], "\n__metadata:")
}

var (
	// yarnPathRE matches the setting of Yarn 1 that starts another program, and yarnArgumentRE those that add arguments.
	yarnPathRE     = regexp.MustCompile(`(?m)^"?yarn-path"?[ \t]+"?([^"\n]+)`)
	yarnArgumentRE = regexp.MustCompile(`(?m)^"?--.*`)
)

// readYarn adds the patches and hooks of Yarn.
func (n *nodeJob) readYarn() (err error) {
	var settings struct {
		YarnPath string `yaml:"yarnPath"`
		Plugins  []any  // each is a path, or a mapping with one
	}
	if err := yaml.Unmarshal([]byte(n.texts[n.atRoot(yarnrcYAML)]), &settings); err != nil {
		return fmt.Errorf("%s: %w", yarnrcYAML, err)
	}
	hooks := append(settings.Plugins, settings.YarnPath)
	if found := yarnPathRE.FindStringSubmatch(n.texts[n.atRoot(yarnrc)]); found != nil {
		hooks = append(hooks, found[1])
	}
	for _, hook := range hooks {
		if plugin, ok := hook.(map[string]any); ok {
			hook = plugin["path"]
		}
		if name, ok := hook.(string); ok {
			err = errors.Join(err, n.addFile(n.hooks, name))
		}
	}
	for _, dir := range n.dirs() {
		for _, found := range yarnPatchRE.FindAllStringSubmatch(string(n.manifests[dir]["resolutions"])+
			string(n.manifests[dir]["dependencies"])+string(n.manifests[dir]["devDependencies"]), -1) {
			name, fromRoot := strings.CutPrefix(found[1], "~/")
			if !fromRoot {
				name = filepath.Join(n.rel(dir), name)
			}
			err = errors.Join(err, n.addFile(n.links, name))
		}
	}
	return err
}

// yarnPatchRE matches the file in a dependency like "patch:a@npm%3A1.0.0#~/.yarn/patches/a.patch".
var yarnPatchRE = regexp.MustCompile(`"patch:[^"#]*#([^":]+)`)

func (n *nodeJob) runYarn(ctx context.Context, t Target, s stage, env []string) (warnings []string, err error) {
	changes := map[string]any{"nodeLinker": "node-modules", "nmMode": "classic", "enableStrictSettings": false}
	if !n.dev {
		changes["supportedArchitectures"] = t.supportedArchitectures()
	}
	if !t.Scripts {
		changes["plugins"], changes["yarnPath"] = nil, nil
		env, warnings = append(env, "YARN_IGNORE_PATH=1"), skippedHooks("Yarn", n.hookNames())
	} else if !strings.Contains(n.texts[n.atRoot(yarnrcYAML)], "enableScripts:") {
		changes["enableScripts"] = true // the default before Yarn 4.14
	}
	if n.texts[n.atRoot(yarnrcYAML)], err = editYAML(n.texts[n.atRoot(yarnrcYAML)], changes); err != nil {
		return nil, fmt.Errorf("%s: %w", yarnrcYAML, err)
	}
	n.texts[n.atRoot(yarnrc)] = yarnArgumentRE.ReplaceAllString(n.texts[n.atRoot(yarnrc)], "")
	if err := n.write(t, s); err != nil {
		return nil, err
	}
	dir := s.path(n.root)
	version, err := toolVersion(ctx, dir, env, yarn)
	if ctx.Err() != nil {
		return nil, err
	} else if err != nil || version[0] > 1 != n.isBerry() {
		reason := "the yarn in PATH is not the project's version (Corepack provides that)"
		if len(warnings) > 0 {
			reason += ", and Yarn's hooks need --install-scripts"
		}
		return nil, unusableError(reason)
	}
	args := []string{yarn, "install"}
	switch {
	case n.isBerry():
		if args = append(args, "--no-immutable"); !t.Scripts {
			args = append(args, map[bool]string{true: "--skip-builds", false: "--mode=skip-build"}[version[0] == 2])
		}
	default:
		args = append(args, "--non-interactive", "--no-progress", "--production=false", "--ignore-engines", "--disable-pnp")
		if !t.Scripts {
			args = append(args, "--ignore-scripts")
		}
		if !n.dev && (n.project.host != linux || t.Arch != runtime.GOARCH) { // collectModules selects the target's
			args = append(args, "--ignore-platform")
		}
	}
	out, err := run(ctx, dir, env, args...)
	return warnings, explainBlocked(out, err)
}
