// Package durable writes small files that survive a power failure. A reader finds either the old content or all of the
// new content. After Write has returned, it finds the new one.
package durable

import (
	"errors"
	"io"
	"os"
	"path/filepath"
)

// Write replaces the file at path. Only its owner can read it.
func Write(path string, b []byte) error {
	return Stream(path, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// Stream is Write for content that is too large for one buffer. If content fails, the file stays as it was.
func Stream(path string, content func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // only after an error: otherwise the file has its new name
	err = content(f)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
