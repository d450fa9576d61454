// Package watch tells "rubato dev" when the files of a function change. It polls the listing of package pack, so it has
// the same ignore rules. Unlike inotify, polling needs no special cases for renames and new directories, has no
// per-user limit, and works on network file systems and in shared directories of VMs.
package watch

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// pollInterval is the shortest pause between scans. A large tree gets idleFactor times the duration of its scan,
	// which limits the CPU use.
	pollInterval = 100 * time.Millisecond
	idleFactor   = 9
	// A burst of changes is complete after settleInterval without another one, or after maxSettle.
	settleInterval = 50 * time.Millisecond
	maxSettle      = 5 * time.Second
)

// scratchRE matches files that change while nobody saves: those of Vim, Emacs, Kate and JetBrains' editors, and logs,
// which may have the output of "rubato dev" itself.
var scratchRE = regexp.MustCompile(
	`^(?:\..*\.sw[a-px]|4913|.*~|\.#.*|#.*#|.*\.kate-swp|.*___jb_\w+___|.*\.log|nohup\.out)$`)

// Watcher watches files and directories. The zero value watches none. It is not safe for concurrent use.
type Watcher struct {
	roots    map[key]*root
	versions uint64        // the last one that was assigned
	scanTime time.Duration // of the last scan
}

type key struct{ path, name string }

// root is a watched path as it was last seen.
type root struct {
	skip    pack.Filter
	files   map[string]fs.FileInfo
	failure string // why it cannot be listed
	version uint64
	used    bool // since the last Prune
}

// Version watches a path, which need not exist. It returns a number that differs after Wait has seen a change there.
// Call it before reading the files, so that no change is lost.
func (w *Watcher) Version(path string) uint64 { return w.VersionOf(pack.Selection{Path: path}) }

// VersionOf is Version for a part of a directory.
func (w *Watcher) VersionOf(s pack.Selection) uint64 {
	k := key{s.Path, s.Name}
	if w.roots[k] == nil {
		if w.roots == nil {
			w.roots = map[key]*root{}
		}
		w.versions++
		w.roots[k] = &root{skip: s.Filter, version: w.versions}
		w.roots[k].scan(s.Path)
	}
	w.roots[k].used = true
	return w.roots[k].version
}

// Prune stops watching the paths that were not passed to Version since the last Prune.
func (w *Watcher) Prune() {
	maps.DeleteFunc(w.roots, func(_ key, r *root) bool { return !r.used })
	for _, r := range w.roots {
		r.used = false
	}
}

// Wait returns the files that were changed, added or removed, in sorted order. It returns none if ctx is done first.
func (w *Watcher) Wait(ctx context.Context) (changed []string) {
	for len(changed) == 0 {
		if !tasks.Sleep(ctx, max(pollInterval, idleFactor*w.scanTime)) {
			return nil
		}
		changed = w.scan()
	}
	for until := time.Now().Add(maxSettle); time.Now().Before(until) && tasks.Sleep(ctx, settleInterval); {
		more := w.scan()
		if len(more) == 0 {
			break
		}
		changed = append(changed, more...)
	}
	slices.Sort(changed)
	return slices.Compact(changed)
}

func (w *Watcher) scan() (changed []string) {
	start := time.Now()
	for k, r := range w.roots {
		if files := r.scan(k.path); len(files) > 0 {
			w.versions++
			r.version, changed = w.versions, append(changed, files...)
		}
	}
	w.scanTime = time.Since(start)
	return changed
}

// scan lists the files again, and returns those that differ. An error counts as a state of the path: whoever reads the
// files reports it.
func (r *root) scan(path string) (changed []string) {
	files, err := pack.Files(path, r.skip)
	if err != nil {
		if err.Error() != r.failure {
			changed = []string{path}
		}
		r.files, r.failure = nil, err.Error()
		return changed
	}
	maps.DeleteFunc(files, func(file string, _ fs.FileInfo) bool {
		return file != path && scratchRE.MatchString(filepath.Base(file))
	})
	for file, info := range files {
		if before := r.files[file]; before == nil || !same(before, info) {
			changed = append(changed, file)
		}
	}
	for file := range r.files {
		if files[file] == nil {
			changed = append(changed, file)
		}
	}
	if r.failure != "" {
		changed = []string{path}
	}
	r.files, r.failure = files, ""
	return changed
}

func same(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}
