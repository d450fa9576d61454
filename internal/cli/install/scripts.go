package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// ownScripts are those that package managers run for the packages of a workspace. built marks those that --build
// runs for the project and its siblings.
var ownScripts = []struct {
	name  string
	built bool
}{{"preinstall", false}, {"install", false}, {"postinstall", true}, {"prepare", true}}

// nameSkippedScripts warns of the scripts of the project, its siblings and its root.
func (n *nodeJob) nameSkippedScripts() {
	n.hasPostinstall = n.manifests[n.project.dir].object("scripts").text("postinstall") != ""
	var never, unbuilt []string
	for _, dir := range n.dirs() {
		m := n.manifests[dir]
		scripts, owner := m.object("scripts"), cmp.Or(n.members[dir].name, filepath.Base(dir))
		for _, s := range ownScripts {
			switch name := s.name + " of " + owner; {
			case scripts.text(s.name) == "" || !n.installs(dir) && dir != n.root:
			case s.built && n.installs(dir):
				unbuilt = append(unbuilt, name)
			default:
				never = append(never, name)
			}
		}
		if scripts.text("build") != "" && slices.Contains(n.needed, dir) {
			unbuilt = append(unbuilt, "build of "+owner)
		}
	}
	if len(never) > 0 && !n.empty {
		n.warnf("skipped the project's own scripts (%s)", pack.Abridged(never))
	}
	if len(unbuilt) > 0 && !n.empty {
		n.unbuilt = fmt.Sprintf("skipped the project's own scripts (%s): if they are needed, deploy with --build",
			pack.Abridged(unbuilt))
	}
}

// runPostinstall runs the project's postinstall script in a copy of its files that has the layer's node_modules.
func (n *nodeJob) runPostinstall(ctx context.Context, work, layer string) error {
	root := filepath.Join(work, "postinstall")
	dir, installed := filepath.Join(root, n.rel(n.project.dir)), filepath.Join(layer, layerModules)
	modules := filepath.Join(dir, nodeModules)
	if err := cmp.Or(copySources(n.root, root), os.MkdirAll(installed, 0o755)); err != nil {
		return err
	}
	if err := os.Rename(installed, modules); err != nil {
		return err
	}
	var development, programs []string
	for _, member := range []string{n.project.dir, n.project.Root()} {
		development = append(development, filepath.Join(member, nodeModules))
		programs = append(programs, filepath.Join(member, nodeModules, ".bin"))
	}
	const separator = string(filepath.ListSeparator)
	env := []string{
		"PATH=" + strings.Join(append(programs, os.Getenv("PATH")), separator),
		"NODE_PATH=" + strings.Join(development, separator),
	}
	if _, err := run(ctx, dir, env, npm, "run", "postinstall", "--prefix", "."); err != nil {
		return fmt.Errorf("run postinstall for the production dependencies: %w", err)
	}
	// Tools keep logs and downloads in .cache.
	return errors.Join(os.RemoveAll(filepath.Join(modules, ".cache")), os.Rename(modules, installed))
}

// copySources copies a directory without installed packages.
func copySources(from, to string) error {
	return filepath.WalkDir(from, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(to, relative(from, file))
		switch info, err := d.Info(); {
		case err != nil:
			return err
		case d.IsDir() && file != from && (d.Name() == nodeModules || d.Name() == ".git" || file == to):
			return fs.SkipDir
		case d.IsDir():
			return os.MkdirAll(target, 0o755)
		case d.Type().IsRegular():
			return copyFile(file, target, info.Mode())
		case d.Type() == fs.ModeSymlink && d.Name() != nodeModules:
			link, err := os.Readlink(file)
			return errors.Join(err, os.Symlink(link, target))
		}
		return nil
	})
}
