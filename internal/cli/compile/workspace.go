package compile

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

const (
	// cacheFormat is part of each workspace's name. Increase it when the same sources give another output.
	cacheFormat = 1
	// maxIdle is how long an unused workspace is kept.
	maxIdle = 14 * 24 * time.Hour
	// lockNotice is how long a build waits for another one before it says so.
	lockNotice = time.Second
)

// workspace is the directory of the cache in which one project is built in one way. It has:
//
//	project    the project's path; its time is that of the last use
//	installed  the digest of what node_modules was installed from
//	tree/      the copy of the sources, in which the build runs
//	running    exists from the start of a step until it has succeeded
//	out/       results that are not in tree, and a stamp for each step that has succeeded on these sources
//
// The lock is a file beside it.
type workspace struct {
	*Request
	method  method
	dir     string
	sources *sources
	// root and project are the copies of the sources' root and of the project's directory.
	root, project string
	unlock        func()
}

// openWorkspace locks a project's workspace, and updates its copy.
func openWorkspace(ctx context.Context, r *Request, m method) (*workspace, error) {
	paths := append([]string{r.Dir}, m.inputs()...)
	for i, path := range paths {
		paths[i] = realPath(path)
	}
	s, err := listSources(*r, paths)
	if err != nil {
		return nil, err
	}
	name := sha256.Sum256(fmt.Appendf(nil, "%d %q %T %v", cacheFormat, []string{paths[0], s.root, r.Command, r.Output}, m,
		r.Scripts))
	w := &workspace{Request: r, method: m, dir: filepath.Join(r.Cache, fmt.Sprintf("%x", name[:8])), sources: s}
	w.root = w.path("tree", filepath.Base(s.root)) // messages and tools use its name
	w.project = filepath.Join(w.root, s.name(paths[0]))
	if err := os.MkdirAll(r.Cache, 0o700); err != nil {
		return nil, fmt.Errorf("%w (XDG_CACHE_HOME selects another cache directory)", err)
	}
	evict(r.Cache, time.Now())
	if err := w.lock(ctx); err != nil {
		return nil, err
	}
	if err := w.update(paths[0]); err != nil {
		w.unlock()
		return nil, err
	}
	return w, nil
}

func realPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return path
}

func (w *workspace) path(parts ...string) string {
	return filepath.Join(w.dir, filepath.Join(parts...))
}

// lock waits for other builds in the workspace.
func (w *workspace) lock(ctx context.Context) error {
	locked := make(chan error)
	go func() { // Lock cannot be interrupted, so this outlives a canceled ctx
		unlock, err := lockedfile.MutexAt(w.dir + ".lock").Lock()
		w.unlock = unlock
		select {
		case locked <- err:
		case <-ctx.Done():
			if err == nil {
				unlock()
			}
		}
	}()
	for notice := time.After(lockNotice); ; {
		select {
		case err := <-locked:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-notice:
			fmt.Fprintf(w.Progress, "waiting for another build of %s ...\n", w.Dir)
		}
	}
}

// update replaces the copy and discards all results, unless the sources are the same.
func (w *workspace) update(project string) error {
	digest, err := w.sources.digest(w.Command, func(string) bool { return true })
	if err != nil {
		return err
	}
	if len(w.Env) > 0 {
		digest = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s %q", digest, w.Env)))
	}
	err = errors.Join(os.MkdirAll(w.dir, 0o700), os.WriteFile(w.path("project"), []byte(project), 0o600))
	if err != nil {
		return err
	}
	if exists(w.path("out", digest)) && !exists(w.path("running")) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(w.path("out")), w.clean(".")); err != nil {
		return err
	}
	if err := w.sources.copyTo(w.root, func(string) bool { return true }); err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(w.project, 0o700), os.RemoveAll(w.path("running")),
		os.MkdirAll(w.path("out", digest), 0o700))
}

// clean empties a directory of the copy, except for the node_modules of the packages among the sources.
func (w *workspace) clean(dir string) error {
	entries, err := os.ReadDir(filepath.Join(w.root, dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		switch file := filepath.Join(w.root, name); {
		case e.Name() == nodeModules && w.sources.files[filepath.Join(w.sources.root, dir, packageJSON)] != nil:
		case e.IsDir() && e.Name() != nodeModules:
			err = errors.Join(err, w.clean(name))
			_ = os.Remove(file) // unless something is kept
		default:
			err = errors.Join(err, os.RemoveAll(file))
		}
	}
	return err
}

// once calls step, unless it has succeeded on these sources. name tells steps apart. What a step leaves behind when it
// fails or is killed is removed before the next build.
func (w *workspace) once(name string, step func(out string) error) (out string, err error) {
	out = w.path("out", fmt.Sprintf("%x", sha256.Sum256([]byte(name)))[:16])
	if exists(out + ".done") {
		return out, nil
	}
	fmt.Fprintf(w.Progress, "building %s with %v ...\n", w.Dir, w.method)
	if err := errors.Join(os.WriteFile(w.path("running"), nil, 0o600), os.MkdirAll(out, 0o700)); err != nil {
		return "", err
	}
	if err := step(out); err != nil {
		return "", err
	}
	return out, errors.Join(os.WriteFile(out+".done", nil, 0o600), os.Remove(w.path("running")))
}

// explain names the user's files in the error of a build, instead of their copies.
func (w *workspace) explain(err error) error {
	text := strings.ReplaceAll(err.Error(), w.root, w.sources.root)
	if exists(w.Dir, pack.IgnoreFile) {
		text += "\nthe build does not get the files that " + pack.IgnoreFile + " lists"
	}
	return errors.New(text)
}

// evict removes the workspaces that are idle, or whose project is gone. It ignores errors, since other processes do
// the same.
func evict(cache string, now time.Time) {
	entries, _ := os.ReadDir(cache)
	for _, e := range entries {
		dir := filepath.Join(cache, e.Name())
		project, _ := os.ReadFile(filepath.Join(dir, "project"))
		info, err := os.Stat(filepath.Join(dir, "project"))
		if err != nil {
			continue
		}
		// After twice the timeout, no build is using it.
		if idle := now.Sub(info.ModTime()); idle > maxIdle || idle > 2*timeout && !exists(string(project)) {
			_, _ = os.RemoveAll(dir), os.Remove(dir+".lock")
		}
	}
}

// copyAssets copies the project's files that are not compiled, such as templates, which a server may read.
func copyAssets(w *workspace, dir string, compiled *regexp.Regexp) error {
	project := &sources{root: realPath(w.Dir), files: w.sources.files}
	return project.copyTo(dir, func(file string) bool {
		return contains(project.root, file) && !compiled.MatchString(filepath.ToSlash(project.name(file)))
	})
}
