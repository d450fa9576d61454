package imagestore

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
)

// Limits of an unpacked layer.
const (
	maxLayerBytes = 16 << 30
	maxLayerFiles = 1_000_000
)

// Whiteouts are names in a layer that remove files of the layers below.
const (
	whiteoutPrefix = ".wh."
	opaqueWhiteout = ".wh..wh..opq" // removes all in its directory
)

// unpackLayer unpacks a layer of a container image into root, in the format of overlayfs. user owns all files; 0 is the
// node's user. What would give privileges is left out.
func unpackLayer(ctx context.Context, root *os.Root, file string, user int) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	plain, err := decompressed(f)
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	defer plain.Close()
	u := &layerUnpacker{root: root, user: user, modes: map[string]*tar.Header{}}
	limited := &io.LimitedReader{R: plain, N: maxLayerBytes}
	for t := tar.NewReader(limited); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return u.finish()
		}
		if limited.N <= 0 || u.files > maxLayerFiles {
			return fmt.Errorf("%w: more than %d GB or %d files", api.ErrTooLarge, maxLayerBytes>>30, maxLayerFiles)
		}
		if err != nil {
			return fmt.Errorf("%w: the layer is damaged: %w", api.ErrInvalid, err)
		}
		if err := sandbox.StopError(ctx); err != nil {
			return err
		}
		if err := u.put(h, t); err != nil {
			return fmt.Errorf("%.200q: %w", h.Name, err)
		}
	}
}

// decompressed reads a layer, whatever it is compressed with.
func decompressed(f io.Reader) (io.ReadCloser, error) {
	r := bufio.NewReaderSize(f, 1<<20)
	magic, err := r.Peek(4)
	if err != nil {
		return nil, err
	}
	switch {
	case magic[0] == 0x1f && magic[1] == 0x8b:
		return gzip.NewReader(r)
	case string(magic) == "\x28\xb5\x2f\xfd":
		z, err := zstd.NewReader(r)
		if err != nil {
			return nil, err
		}
		return z.IOReadCloser(), nil
	}
	return io.NopCloser(r), nil
}

type layerUnpacker struct {
	root  *os.Root
	user  int
	files int
	modes map[string]*tar.Header // of directories: set last, so that files can be put there
}

func (u *layerUnpacker) put(h *tar.Header, content io.Reader) error {
	u.files++
	name := path.Clean(strings.TrimLeft(h.Name, "/"))
	if !filepath.IsLocal(name) {
		return fmt.Errorf("%w: the path leads out of the image", api.ErrInvalid)
	}
	dir, base := path.Split(name)
	if err := u.root.MkdirAll(path.Clean(dir), 0o755); err != nil {
		return err
	}
	if base == opaqueWhiteout {
		return u.opaque(path.Clean(dir))
	}
	if gone, ok := strings.CutPrefix(base, whiteoutPrefix); ok {
		return u.whiteout(dir, gone)
	}
	if h.Typeflag == tar.TypeDir {
		u.modes[name] = h
		return u.root.MkdirAll(name, 0o755)
	}
	if err := u.root.RemoveAll(name); err != nil { // a later entry replaces an earlier one
		return err
	}
	switch h.Typeflag {
	case tar.TypeReg:
		return u.file(name, h, content)
	case tar.TypeLink:
		return u.root.Link(path.Clean(strings.TrimLeft(h.Linkname, "/")), name)
	case tar.TypeSymlink:
		if err := u.root.Symlink(h.Linkname, name); err != nil {
			return err
		}
		return u.own(name)
	}
	return nil // devices and pipes: a sandbox has its own
}

func (u *layerUnpacker) file(name string, h *tar.Header, content io.Reader) error {
	to, err := u.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, content)
	return errors.Join(err, to.Chmod(modeOf(h)), to.Close(), u.own(name), u.stamp(name, h))
}

// modeOf leaves out setuid and setgid. The owner may always read, as the node must.
func modeOf(h *tar.Header) fs.FileMode { return fs.FileMode(h.Mode)&fs.ModePerm | 0o400 }

func (u *layerUnpacker) own(name string) error {
	if u.user == 0 {
		return nil
	}
	return u.root.Lchown(name, u.user, u.user)
}

// stamp keeps the file's time. Python compares it with that of the compiled file.
func (u *layerUnpacker) stamp(name string, h *tar.Header) error {
	return u.root.Chtimes(name, time.Time{}, h.ModTime)
}

func (u *layerUnpacker) finish() error {
	for name, h := range u.modes {
		err := errors.Join(u.root.Chmod(name, modeOf(h)|0o700), u.own(name), u.stamp(name, h))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a later entry has replaced the directory
			return err
		}
	}
	return nil
}

// whiteout hides a file of the layers below. To overlayfs, that is a device with the number 0, which needs no
// privileges.
func (u *layerUnpacker) whiteout(dir, name string) error {
	if err := u.root.RemoveAll(path.Join(dir, name)); err != nil {
		return err
	}
	f, err := u.root.Open(path.Clean(dir))
	if err != nil {
		return err
	}
	return errors.Join(unix.Mknodat(int(f.Fd()), name, unix.S_IFCHR, 0), f.Close())
}

// opaque hides all that the layers below have in a directory.
func (u *layerUnpacker) opaque(dir string) error {
	f, err := u.root.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fsetxattr(int(f.Fd()), "user.overlay.opaque", []byte("y"), 0), f.Close())
}
