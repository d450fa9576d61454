// Package imagestore unpacks container images, zips and Lambda layers on a node. All sandboxes that need the same
// content share one directory. It exists until the node has forgotten the functions that need it, and their sandboxes
// are closed. The package downloads and mounts nothing. sandbox/process uses it. A Store is safe for concurrent use.
package imagestore

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/rubato-faas/rubato/sandbox/internal/stage"
)

// Store owns the unpacked files.
type Store struct {
	dir      string
	log      *slog.Logger
	removing sync.WaitGroup

	unpacking sync.Mutex // held while a directory is made, so that it is made once; taken before mu
	serial    int        // guarded by unpacking

	mu      sync.Mutex
	entries map[string]*entry // by content
}

// entry is one directory. Its counts are guarded by Store.mu.
type entry struct {
	dir       string
	functions map[string]bool // digests of those that need it
	refs      int             // Files that hold it
}

// New returns a store in dir, which it empties.
func New(dir string, log *slog.Logger) (*Store, error) {
	if err := errors.Join(stage.Remove(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return nil, err
	}
	return &Store{dir: dir, log: log, entries: map[string]*entry{}}, nil
}

// Dir returns the store's directory.
func (s *Store) Dir() string { return s.dir }

// acquire adds the directory with some content to f, for the function with this digest. If there is none, unpack fills
// a new one. os.Root rejects names and links that lead out of it.
func (s *Store) acquire(f *Files, content, digest string, unpack func(*os.Root) error) (dir string, err error) {
	if dir = s.hold(f, content, digest); dir != "" {
		return dir, nil
	}
	s.unpacking.Lock()
	defer s.unpacking.Unlock()
	if dir = s.hold(f, content, digest); dir != "" {
		return dir, nil
	}
	s.serial++
	dir = filepath.Join(s.dir, strconv.Itoa(s.serial))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	root, err := os.OpenRoot(dir)
	if err == nil {
		err = errors.Join(unpack(root), root.Close())
	}
	if err != nil {
		return "", errors.Join(err, stage.Remove(dir))
	}
	e := &entry{dir: dir, functions: map[string]bool{digest: true}, refs: 1}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries[content], f.held = e, append(f.held, e)
	return dir, nil
}

// hold is acquire for content that is unpacked already. Otherwise it returns "".
func (s *Store) hold(f *Files, content, digest string) (dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[content]
	if e == nil {
		return ""
	}
	e.functions[digest], f.held = true, append(f.held, e)
	e.refs++
	return e.dir
}

// Release tells the store that nothing runs in f any more. It is idempotent.
func (s *Store) Release(f *Files) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range f.held {
		e.refs--
		s.removeUnusedLocked(e)
	}
	f.held = nil
}

// Forget removes the directories that only the function with this digest needs. Those in use follow at their Release.
func (s *Store) Forget(digest string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for content, e := range s.entries {
		if delete(e.functions, digest); len(e.functions) == 0 {
			delete(s.entries, content)
			s.removeUnusedLocked(e)
		}
	}
}

// removeUnusedLocked works in the background, because a package can have many files, and the node's loop must not wait
// for them. No other directory ever gets the same name.
func (s *Store) removeUnusedLocked(e *entry) {
	if e.refs != 0 || len(e.functions) > 0 {
		return
	}
	s.removing.Go(func() {
		if err := stage.Remove(e.dir); err != nil {
			s.log.Warn("cannot remove an unpacked package", "dir", e.dir, "err", err)
		}
	})
}

// Close waits until all unused directories are removed.
func (s *Store) Close() { s.removing.Wait() }
