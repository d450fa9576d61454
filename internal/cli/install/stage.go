package install

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// stage is where a package manager runs. The arguments of its methods are paths of the project's files.
type stage interface {
	// path returns where the package manager finds a file.
	path(file string) string
	// write gives it another text for a file, link the file as it is, and hide no such file.
	write(file, text string) error
	link(file string) error
	hide(file string) error
}

// copyStage has each file at its absolute path below top, so that paths with ".." work.
type copyStage struct{ top, host string }

func (s copyStage) path(file string) string {
	return filepath.Join(s.top, strings.TrimPrefix(file, filepath.VolumeName(file)))
}

func (s copyStage) hide(file string) error { return os.RemoveAll(s.path(file)) }

func (s copyStage) write(file, text string) error {
	return errors.Join(s.hide(file), writeFile(s.path(file), strings.NewReader(text), 0o600))
}

func (s copyStage) link(file string) error {
	switch to := s.path(file); {
	case exists(to): // with a sibling's files
		return nil
	case s.host == windows: // where a link takes a privilege
		return copyFile(file, to, 0o600)
	default:
		return errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.Symlink(file, to))
	}
}

// inPlaceStage is the project itself. It has the files that it has changed, and whether each has a backup.
type inPlaceStage map[string]bool

const backupSuffix = ".rubato-original"

func (inPlaceStage) path(file string) string { return file }
func (inPlaceStage) link(string) error       { return nil }

// hide renames the file, which may be a link to the user's.
func (s inPlaceStage) hide(file string) error {
	if _, changed := s[file]; changed {
		return os.RemoveAll(file)
	}
	err := os.Rename(file, file+backupSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s[file] = err == nil
	return nil
}

func (s inPlaceStage) write(file, text string) error {
	if err := s.hide(file); err != nil {
		return err
	}
	return writeFile(file, strings.NewReader(text), 0o600)
}

func (s inPlaceStage) restore() (err error) {
	for file, hasBackup := range s {
		if err = errors.Join(err, os.RemoveAll(file)); hasBackup {
			err = errors.Join(err, os.Rename(file+backupSuffix, file))
		}
	}
	return err
}

// writeFile also creates the file's directory.
func writeFile(file string, content io.Reader, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}

func copyFile(from, to string, mode fs.FileMode) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return writeFile(to, f, mode)
}

// within reports whether a path is dir, or is below it.
func within(dir, file string) bool {
	rel, err := filepath.Rel(dir, file)
	return err == nil && filepath.IsLocal(rel)
}

// relative returns the path from dir to a file on the same volume, with slashes.
func relative(dir, file string) string {
	rel, _ := filepath.Rel(dir, file)
	return filepath.ToSlash(rel)
}

// resolvePath resolves a path that is relative to dir.
func resolvePath(dir, name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(dir, name)
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
