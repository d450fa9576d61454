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

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/pack"
	"github.com/rubato-faas/rubato/sandbox"
)

// unzipper puts the content of zips into one directory. A file of a later zip replaces one of an earlier zip.
type unzipper struct {
	root  *os.Root
	bytes int64 // that may still be written
	files int   // that may still be made
	links []*zip.File
}

// unzip unpacks zips into root. The content is read-only for all but the user root, because several sandboxes use it.
func unzip(ctx context.Context, root *os.Root, zips []string) error {
	u := &unzipper{root: root, bytes: pack.MaxBytes, files: pack.MaxFiles}
	for _, z := range zips {
		if err := u.add(ctx, z); err != nil {
			return err
		}
	}
	return filepath.WalkDir(root.Name(), func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return os.Chmod(path, 0o555)
	})
}

func (u *unzipper) add(ctx context.Context, file string) error {
	z, err := zip.OpenReader(file)
	if errors.Is(err, zip.ErrFormat) {
		return fmt.Errorf("%w: the package is not a zip, or it is cut off", api.ErrInvalid)
	}
	if err != nil {
		return err
	}
	defer func() { _ = z.Close() }()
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
	if !filepath.IsLocal(name) {
		return fmt.Errorf("%w: the path leads out of the package", api.ErrInvalid)
	}
	if err := pack.Check(f); err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if u.files--; u.files < 0 {
		return fmt.Errorf("%w: there are more than %d files", api.ErrTooLarge, pack.MaxFiles)
	}
	if strings.HasSuffix(f.Name, "/") || strings.HasSuffix(f.Name, `\`) || f.Mode().IsDir() {
		return u.root.MkdirAll(name, 0o755)
	}
	switch f.Mode().Type() {
	case 0:
	case fs.ModeSymlink:
		u.links = append(u.links, f)
		return nil
	default:
		return fmt.Errorf("%w: want files, folders and links only", api.ErrInvalid)
	}
	if err := u.clear(name); err != nil {
		return err
	}
	// Zips from Windows have no modes, and functions run as different users.
	mode := fs.FileMode(0o444)
	if name == pack.Bootstrap || f.Mode()&0o111 != 0 {
		mode = 0o555
	}
	to, err := u.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(u.copy(to, f), to.Chmod(mode), to.Close())
}

// clear removes what has the name of an entry, and makes its parent directory.
func (u *unzipper) clear(name string) error {
	if err := u.root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	if err := u.root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: a folder has the same name", api.ErrInvalid)
	}
	return nil
}

func (u *unzipper) copy(to io.Writer, f *zip.File) error {
	from, err := f.Open()
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	defer from.Close()
	// The size in the zip's list may be wrong, so what is written counts.
	n, err := io.Copy(to, io.LimitReader(from, u.bytes+1))
	if u.bytes -= n; u.bytes < 0 {
		return fmt.Errorf("%w: the unpacked files have more than %d MB", api.ErrTooLarge, pack.MaxBytes>>20)
	}
	if errors.Is(err, zip.ErrChecksum) || errors.Is(err, zip.ErrFormat) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: the zip is damaged: %w", api.ErrInvalid, err)
	}
	return err
}

// link makes a symbolic link, and checks where it leads. One that leads out is left out if nobody needs it.
func (u *unzipper) link(f *zip.File) error {
	var target strings.Builder
	if err := u.copy(&target, f); err != nil {
		return err
	}
	name := pack.NameOf(f)
	if err := u.clear(name); err != nil {
		return err
	}
	var outside error
	if !pack.IsSpareLink(name) {
		outside = fmt.Errorf("%w: the link to %.80q leads out of the package", api.ErrInvalid, target.String())
	}
	if path.IsAbs(target.String()) || !filepath.IsLocal(path.Join(path.Dir(name), target.String())) {
		return outside
	}
	if err := u.root.Symlink(target.String(), name); err != nil {
		return err
	}
	// Links can lead through other links. A link to nothing is harmless.
	if _, err := u.root.Stat(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(outside, u.root.Remove(name))
	}
	return nil
}
