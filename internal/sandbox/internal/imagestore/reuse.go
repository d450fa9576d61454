package imagestore

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
)

// fileSum identifies a file of a zip: its name, mode and content.
type fileSum [sha256.Size]byte

// manifest lists the files of an unpacked package. It is immutable.
type manifest struct {
	digest, dir string
	files       map[fileSum]struct{}
}

// private is the copy of a package that can share files with other versions, as hard links. It belongs to the first
// tenant that needs the package, and only sandboxes that cannot modify it get it. All others share a copy without
// links, one for each mode of directories. So a package is on disk at most three times.
type private struct {
	tenant   string
	manifest *manifest // nil until it is unpacked; guarded by Store.mu
}

// claim returns the private copy of fn's package, or nil if it is another tenant's, and the version of fn that was
// opened last, or nil.
func (s *Store) claim(fn *api.Function) (*private, *manifest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.private[fn.Artifact] == nil {
		s.private[fn.Artifact] = &private{tenant: fn.Tenant}
	}
	if p := s.private[fn.Artifact]; p.tenant == fn.Tenant {
		return p, s.latest[fn.ID()]
	}
	return nil, nil
}

// acquirePrivate is acquire for p. Files that the previous version has, too, are linked instead of extracted.
func (s *Store) acquirePrivate(ctx context.Context, f *Files, fn *api.Function, artifact string, p *private,
	previous *manifest) (string, error) {
	dir, err := s.acquire(ctx, f, fn.Artifact+" of "+p.tenant, fn.Artifact, func(ctx context.Context, root *os.Root) error {
		r := &reuser{previous: previous, files: map[fileSum]struct{}{}}
		defer r.close()
		if err := unzip(ctx, root, []string{artifact}, mountedDirMode, r); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		p.manifest = &manifest{digest: fn.Artifact, dir: root.Name(), files: r.files}
		return nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.manifest != nil && s.private[fn.Artifact] == p { // not forgotten meanwhile
		s.latest[fn.ID()] = p.manifest
	}
	return dir, err
}

// reuser links the files of a zip that a previous version has, and lists all for the next version. A nil reuser does
// nothing.
type reuser struct {
	previous *manifest            // can be nil
	files    map[fileSum]struct{} // nil after discard

	dir     *os.Root // of the last link
	dirFile *os.File // the same directory
}

// link reports whether it has linked the file with this name into dir, which is its parent. Otherwise the caller must
// extract it. Any error is left to that: the previous version may just have been removed, for example.
func (r *reuser) link(dir *os.Root, name string, mode fs.FileMode, f *zip.File, buffer []byte) bool {
	if r == nil || r.files == nil {
		return false
	}
	sum, ok := sumOf(name, mode, f, buffer)
	if !ok {
		return false
	}
	if r.files[sum] = struct{}{}; r.previous == nil {
		return false
	}
	if _, ok := r.previous.files[sum]; !ok {
		return false
	}
	if dir != r.dir {
		file, err := dir.Open(".")
		if err != nil {
			return false
		}
		r.close()
		r.dir, r.dirFile = dir, file
	}
	return unix.Linkat(unix.AT_FDCWD, filepath.Join(r.previous.dir, name), int(r.dirFile.Fd()), path.Base(name), 0) == nil
}

// discard empties the list, because an entry has replaced another, perhaps through a symbolic link. A listed name may
// now stand for something else.
func (r *reuser) discard() {
	if r != nil {
		r.files = nil
	}
}

func (r *reuser) close() {
	if r.dirFile != nil {
		_ = r.dirFile.Close() // opened only for reading
	}
}

// sumOf hashes the compressed bytes, so that an unchanged file need not be decompressed. It also covers the header's
// fields that decide whether these bytes are valid.
func sumOf(name string, mode fs.FileMode, f *zip.File, buffer []byte) (sum fileSum, ok bool) {
	// The limits of a package count only uncompressed bytes, and each entry can claim the whole zip as its data.
	if f.CompressedSize64 > 2*f.UncompressedSize64+64 {
		return sum, false
	}
	raw, err := f.OpenRaw()
	if err != nil {
		return sum, false
	}
	h := sha256.New()
	fmt.Fprintf(h, "%q %o %d %d %d\n", name, mode, f.Method, f.UncompressedSize64, f.CRC32)
	_, err = io.CopyBuffer(h, raw, buffer)
	return fileSum(h.Sum(nil)), err == nil
}
