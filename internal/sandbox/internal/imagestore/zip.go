package imagestore

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// unzipper puts the content of zips into one directory. A file of a later zip replaces one of an earlier zip.
type unzipper struct {
	root   *os.Root
	cursor cursor
	reuser *reuser
	links  []*zip.File
	buffer [32 << 10]byte
}

// unzip unpacks zips into root. Files are read-only, because several sandboxes use them, and directories get dirMode.
// Nothing is written unless the directories of all zips are within the limits. r can be nil.
func unzip(ctx context.Context, root *os.Root, files []string, dirMode fs.FileMode, r *reuser) error {
	var usage pack.Usage
	var zips []*zip.Reader
	for _, file := range files {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		st, err := f.Stat()
		if err != nil {
			return err
		}
		z, err := usage.OpenZip(f, st.Size())
		if err != nil {
			return err
		}
		zips = append(zips, z)
	}
	u := &unzipper{root: root, cursor: cursor{root: root}, reuser: r}
	for _, z := range zips {
		if err := u.add(ctx, z); err != nil {
			return err
		}
	}
	return filepath.WalkDir(root.Name(), func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return os.Chmod(path, dirMode)
	})
}

func (u *unzipper) add(ctx context.Context, z *zip.Reader) error {
	defer u.cursor.close()
	u.links = u.links[:0]
	for _, f := range z.File {
		if err := sandbox.StopError(ctx); err != nil {
			return err
		}
		if err := u.put(f); err != nil {
			return fmt.Errorf("%q in the zip: %w", f.Name, err)
		}
	}
	for _, f := range u.links { // last, so that no file is written through them
		if err := u.link(f); err != nil {
			return fmt.Errorf("%q in the zip: %w", f.Name, err)
		}
	}
	return nil
}

func (u *unzipper) put(f *zip.File) error {
	name := pack.NameOf(f)
	if pack.IsDir(f) {
		_, err := u.cursor.enter(name)
		return err
	}
	if f.Mode().Type() == fs.ModeSymlink {
		u.links = append(u.links, f)
		return nil
	}
	dir, err := u.cursor.enter(path.Dir(name))
	if err != nil {
		return err
	}
	// Zips from Windows have no modes, and functions run as different users.
	mode := fs.FileMode(0o444)
	if name == pack.Bootstrap || f.Mode()&0o111 != 0 {
		mode = 0o555
	}
	if u.reuser.link(dir, name, mode, f, u.buffer[:]) {
		return nil
	}
	to, err := u.create(dir, path.Base(name))
	if err != nil {
		return err
	}
	return errors.Join(u.extract(to, f), to.Chmod(mode), to.Close())
}

// create creates a new file. It never writes to an existing one, or through a link.
func (u *unzipper) create(dir *os.Root, name string) (*os.File, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	if f, err := dir.OpenFile(name, flags, 0o600); !errors.Is(err, fs.ErrExist) {
		return f, err
	}
	if err := u.remove(dir, name); err != nil {
		return nil, err
	}
	return dir.OpenFile(name, flags, 0o600)
}

// remove removes what has the name of an entry, if anything.
func (u *unzipper) remove(dir *os.Root, name string) error {
	if err := dir.Remove(name); err == nil {
		u.reuser.discard()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: a directory has the same name", api.ErrInvalid)
	}
	return nil
}

// extract fails as soon as a file is longer than the zip's directory says.
func (u *unzipper) extract(to io.Writer, f *zip.File) error {
	from, err := f.Open()
	if err == nil {
		defer func() { _ = from.Close() }()
		_, err = io.CopyBuffer(struct{ io.Writer }{to}, from, u.buffer[:]) // a file's ReadFrom allocates a buffer
	}
	if err != nil && !errors.As(err, new(syscall.Errno)) {
		return fmt.Errorf("%w: the zip is damaged: %w", api.ErrInvalid, err)
	}
	return err
}

// link creates a symbolic link, and checks its target. One that leads out of the package is skipped if nobody needs it.
func (u *unzipper) link(f *zip.File) error {
	if f.UncompressedSize64 >= syscall.PathMax {
		return fmt.Errorf("%w: the target of the link is too long", api.ErrInvalid)
	}
	var target strings.Builder
	if err := u.extract(&target, f); err != nil {
		return err
	}
	name := pack.NameOf(f)
	if err := u.root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	if err := u.remove(u.root, name); err != nil {
		return err
	}
	var outside error
	if !pack.IsOptionalLink(name) {
		outside = fmt.Errorf("%w: the link to %.80q leads out of the package", api.ErrInvalid, target.String())
	}
	if path.IsAbs(target.String()) || !filepath.IsLocal(path.Join(path.Dir(name), target.String())) {
		return outside
	}
	if err := u.root.Symlink(target.String(), name); err != nil {
		return err
	}
	// Links can lead through other links. A dangling link is harmless.
	if _, err := u.root.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(outside, u.root.Remove(name))
	}
	return nil
}
