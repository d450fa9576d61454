package install

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// pnpmAllowListRE matches the settings that say which packages may run scripts.
var pnpmAllowListRE = regexp.MustCompile(`(?i)\b(?:allow-?builds|(?:only|never)-?built-?dependencies)`)

// readPNPM adds the patches and hooks that pnpm's settings name.
func (n *nodeJob) readPNPM() (err error) {
	var settings struct {
		Patched  map[string]string `yaml:"patchedDependencies"`
		Pnpmfile any
	}
	text, own := n.texts[n.atRoot(pnpmWorkspace)], n.manifests[n.root].object(pnpm)
	if err := yaml.Unmarshal([]byte(text), &settings); err != nil {
		return fmt.Errorf("%s: %w", pnpmWorkspace, err)
	}
	patches, patched := slices.Collect(maps.Values(settings.Patched)), own.object("patchedDependencies")
	for name := range patched {
		patches = append(patches, patched.text(name))
	}
	for _, name := range slices.Sorted(slices.Values(patches)) {
		err = errors.Join(err, n.addFile(n.links, name))
	}
	hooks, _ := settings.Pnpmfile.([]any) // or a single path
	for _, hook := range append(hooks, settings.Pnpmfile, ".pnpmfile.cjs", ".pnpmfile.mjs") {
		if name, ok := hook.(string); ok {
			err = errors.Join(err, n.addFile(n.hooks, name))
		}
	}
	return err
}

// pnpmfileChecksumRE matches the line that makes pnpm resolve all versions again if it does not load the hooks.
var pnpmfileChecksumRE = regexp.MustCompile(`(?m)^pnpmfileChecksum:.*\n`)

// pnpmArgs keep the result in the stage, with files that are not shared with pnpm's store. Older versions ignore the
// settings that they do not know.
var pnpmArgs = []string{
	pnpm, "install", "--no-frozen-lockfile", "--prefer-frozen-lockfile", "--reporter=append-only", "--loglevel=warn",
	"--config.node-linker=isolated", "--config.modules-dir=node_modules", "--config.enable-global-virtual-store=false",
	"--config.package-import-method=clone-or-copy", "--config.side-effects-cache=false",
	"--config.strict-dep-builds=false", "--config.confirm-modules-purge=false", "--config.update-notifier=false",
}

func (n *nodeJob) runPNPM(ctx context.Context, t Target, s stage, env []string) (warnings []string, err error) {
	args, settings := slices.Clone(pnpmArgs), n.atRoot(pnpmWorkspace)
	own, changes := n.manifests[n.root].object(pnpm), map[string]any{}
	if t.Scripts {
		all := n.texts[settings] + n.texts[n.atRoot(npmrc)] + string(n.manifests[n.root][pnpm])
		if n.allowList = pnpmAllowListRE.MatchString(all); !n.allowList {
			args = append(args, "--config.dangerously-allow-all-builds=true")
		}
	} else {
		// The last three keep it from downloading and starting the version of itself that the project names.
		args = append(args, "--ignore-scripts", "--ignore-pnpmfile", "--config.manage-package-manager-versions=false",
			"--config.package-manager-strict=false", "--config.pm-on-fail=ignore")
		const plugins = "configDependencies"
		hooks := n.hookNames()
		if own[plugins] != nil || strings.Contains("\n"+n.texts[settings], "\n"+plugins+":") {
			hooks = append(hooks, plugins)
		}
		warnings, changes[plugins] = skippedHooks(pnpm, hooks), nil
		if delete(own, plugins); n.lock != "" {
			n.texts[n.atRoot(n.lock)] = pnpmfileChecksumRE.ReplaceAllString(n.texts[n.atRoot(n.lock)], "")
		}
	}
	if !n.dev { // pnpm 9 reads it only from package.json, and pnpm 11 only from its own file
		changes["supportedArchitectures"] = t.supportedArchitectures()
		own.set("supportedArchitectures", t.supportedArchitectures())
	}
	if n.manifests[n.root].set(pnpm, own); len(n.members) == 1 {
		changes["packages"] = []string{"."} // it also ends the search for a root
	}
	if n.texts[settings], err = editYAML(n.texts[settings], changes); err != nil {
		return nil, fmt.Errorf("%s: %w", pnpmWorkspace, err)
	}
	if n.dev {
		args, env = append(args, "--filter={.}...", "--include-workspace-root"), append(env, "NODE_ENV=development")
	} else {
		args = append(args, "--filter-prod={.}...", "--prod")
	}
	if err := n.write(t, s); err != nil {
		return nil, err
	}
	_, err = run(ctx, s.path(n.project.dir), env, args...)
	return warnings, err
}

// supportedArchitectures returns the setting of pnpm and Yarn that selects optional dependencies for the target.
func (t Target) supportedArchitectures() map[string][]string {
	return map[string][]string{"os": {linux}, "cpu": {archNames[t.Arch].npm}, "libc": {"glibc"}}
}

func (n *nodeJob) hookNames() (names []string) {
	for _, file := range slices.Sorted(maps.Keys(n.hooks)) {
		names = append(names, n.rel(file))
	}
	return names
}

func skippedHooks(manager string, names []string) (warnings []string) {
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("skipped the hooks of %s (%s): if they are needed, deploy with --install-scripts",
		manager, pack.Abridged(names))}
}

// editYAML sets keys of a mapping, and removes those whose value is nil. The others keep their spelling, such as a
// version 1.10.
func editYAML(text string, changes map[string]any) (string, error) {
	var doc, added yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return "", err
	}
	result := &yaml.Node{Kind: yaml.MappingNode}
	if len(doc.Content) > 0 && doc.Content[0].Kind == yaml.MappingNode {
		for pair := range slices.Chunk(doc.Content[0].Content, 2) {
			if _, changed := changes[pair[0].Value]; !changed {
				result.Content = append(result.Content, pair...)
			}
		}
	}
	maps.DeleteFunc(changes, func(_ string, value any) bool { return value == nil })
	if err := added.Encode(changes); err != nil {
		return "", err
	}
	result.Content = append(result.Content, added.Content...)
	edited, err := yaml.Marshal(result)
	return string(edited), err
}
