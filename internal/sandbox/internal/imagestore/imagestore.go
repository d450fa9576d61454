// Package imagestore unpacks container images, zips and Lambda layers on a node. Sandboxes that need the same
// content share a directory. It exists until the node has forgotten the functions that need it, and their sandboxes
// are closed. Versions of a function share their unchanged files: see private. The package downloads and mounts
// nothing. sandbox/process uses it. A Store is safe for concurrent use.
package imagestore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// Store owns the unpacked files.
type Store struct {
	dir     string
	log     *slog.Logger
	working sync.WaitGroup // unpackings and removals

	mu      sync.Mutex // never held during I/O
	serial  int
	entries map[string]*entry    // by content
	private map[string]*private  // by digest
	latest  map[string]*manifest // by function ID: the private copy that it has opened last
	served  map[string]served    // by function ID
}

// entry is one directory. No other ever gets the same name.
type entry struct {
	dir      string
	unpacked chan struct{}      // closed when the directory is complete, or err is set
	err      error              // why the content could not be unpacked
	cancel   context.CancelFunc // stops the unpacking

	// Guarded by Store.mu:
	functions map[string]bool // digests of those that need it
	refs      int             // Files that hold it
}

// unpacker fills a new directory. os.Root rejects names and links that lead out of it.
type unpacker func(context.Context, *os.Root) error

// New returns a store in dir, which it empties.
func New(dir string, log *slog.Logger) (*Store, error) {
	if err := errors.Join(stage.Remove(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return nil, err
	}
	return &Store{
		dir: dir, log: log, entries: map[string]*entry{}, private: map[string]*private{}, latest: map[string]*manifest{},
		served: map[string]served{},
	}, nil
}

// Dir returns the store's directory.
func (s *Store) Dir() string { return s.dir }

// acquire adds the directory with some content to f, for the function with this digest. All callers with the same
// content wait for one unpacking. It continues if they give up, so that a later start finds it complete.
func (s *Store) acquire(ctx context.Context, f *Files, content, digest string, unpack unpacker) (string, error) {
	s.mu.Lock()
	e := s.entries[content]
	if e == nil {
		s.serial++
		work, cancel := context.WithCancel(context.Background())
		e = &entry{
			dir: filepath.Join(s.dir, strconv.Itoa(s.serial)), unpacked: make(chan struct{}), cancel: cancel,
			functions: map[string]bool{},
		}
		s.entries[content] = e
		s.working.Go(func() { s.unpack(work, content, e, unpack) })
	}
	e.functions[digest], f.held = true, append(f.held, e)
	e.refs++
	s.mu.Unlock()
	select {
	case <-e.unpacked:
		return e.dir, e.err
	case <-ctx.Done():
		return "", sandbox.StopError(ctx)
	}
}

// unpack fills the directory of an entry. If the content is invalid, the entry stays with its error: otherwise each
// call would unpack it again. After a failure of the node, the next caller retries.
func (s *Store) unpack(ctx context.Context, content string, e *entry, unpack unpacker) {
	defer e.cancel()
	if e.err = fill(ctx, e.dir, unpack); e.err != nil && !isInvalid(e.err) {
		s.mu.Lock()
		if s.entries[content] == e {
			delete(s.entries, content)
		}
		s.mu.Unlock()
	}
	close(e.unpacked)
	if e.err != nil {
		s.remove(e)
	}
}

func isInvalid(err error) bool {
	return errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrTooLarge)
}

// badNames are the errors of system calls that the names in an archive cause on every node.
var badNames = []syscall.Errno{syscall.EEXIST, syscall.ENOTDIR, syscall.EISDIR, syscall.ENAMETOOLONG, syscall.ELOOP}

// fill makes dir and unpacks into it. isInvalid tells whether the content caused the error.
func fill(ctx context.Context, dir string, unpack unpacker) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	err = errors.Join(unpack(ctx, root), root.Close())
	if err == nil || ctx.Err() != nil || isInvalid(err) {
		return err
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok && !slices.Contains(badNames, errno) {
		return err
	}
	return fmt.Errorf("%w: %w", api.ErrInvalid, err)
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
	delete(s.private, digest)
	maps.DeleteFunc(s.latest, func(_ string, m *manifest) bool { return m.digest == digest })
	maps.DeleteFunc(s.served, func(_ string, v served) bool { return v.digest == digest })
	for content, e := range s.entries {
		if delete(e.functions, digest); len(e.functions) == 0 {
			delete(s.entries, content)
			s.removeUnusedLocked(e)
		}
	}
}

// removeUnusedLocked removes in the background, because a package can have many files, and the node's loop must not
// wait for them.
func (s *Store) removeUnusedLocked(e *entry) {
	if e.refs != 0 || len(e.functions) > 0 {
		return
	}
	e.cancel()
	s.working.Go(func() {
		if <-e.unpacked; e.err == nil {
			s.remove(e)
		}
	})
}

func (s *Store) remove(e *entry) {
	if err := stage.Remove(e.dir); err != nil {
		s.log.Warn("cannot remove an unpacked package", "dir", e.dir, "err", err)
	}
}

// Close stops all unpacking, and removes all directories that no sandbox uses. The next Store would not use them, and
// read-only ones would make "rm -r" of the data directory fail.
func (s *Store) Close() {
	s.mu.Lock()
	for _, e := range s.entries {
		e.cancel()
		clear(e.functions)
		s.removeUnusedLocked(e)
	}
	clear(s.entries)
	s.mu.Unlock()
	s.working.Wait()
}
