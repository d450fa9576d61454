package pack

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Limits of what a package, or the layers of a function, contain together. Deployments and nodes reject larger ones.
const (
	MaxFiles = 100_000
	MaxBytes = 1 << 30
)

// ErrNoZip means that a zip has no readable central directory.
var ErrNoZip = errors.New("it is not a zip, or it is truncated")

var (
	errManyFiles = fmt.Errorf("%w: more than %d files and directories, the limit of a package", api.ErrInvalid, MaxFiles)
	errManyBytes = fmt.Errorf("%w: more than %d MiB when unpacked, the limit of a package", api.ErrInvalid, MaxBytes>>20)
)

// Usage counts what is unpacked into one directory.
type Usage struct {
	files int
	bytes uint64
}

func (u *Usage) add(bytes uint64) error {
	if u.files++; u.files > MaxFiles {
		return errManyFiles
	}
	if bytes > MaxBytes-u.bytes {
		return errManyBytes
	}
	u.bytes += bytes
	return nil
}

// OpenZip reads the central directory of a zip, and counts its files. If that shows that no node can unpack the zip,
// the error wraps api.ErrInvalid. Its sizes can be trusted: package zip fails to read a file beyond its declared size.
func (u *Usage) OpenZip(r io.ReaderAt, size int64) (*zip.Reader, error) {
	directory := &directoryReader{ReaderAt: r}
	z, err := zip.NewReader(directory, size)
	switch directory.done = true; {
	case directory.err != nil:
		return nil, directory.err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, ErrNoZip)
	}
	for _, f := range z.File {
		if err := checkEntry(f); err != nil {
			return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
		}
		if err := u.add(f.UncompressedSize64); err != nil {
			return nil, err
		}
	}
	return z, nil
}

// IsDir reports whether an entry of a zip is a directory.
func IsDir(f *zip.File) bool { return f.Mode().IsDir() || strings.HasSuffix(f.Name, `\`) }

func checkEntry(f *zip.File) error {
	switch kind := f.Mode().Type(); {
	case !isLocal(NameOf(f)):
		return fmt.Errorf("the path %.200q leads out of the package", f.Name)
	case !IsDir(f) && kind != 0 && kind != fs.ModeSymlink:
		return fmt.Errorf("%.200q is a special file: want files, directories and links only", f.Name)
	}
	return checkReadable(f)
}

// directoryReader stops zip.NewReader at a central directory that is far too long. Millions of entries would need a
// gigabyte of memory before they can be counted.
type directoryReader struct {
	io.ReaderAt
	entries int   // an estimate: the end of the zip is read more than once
	err     error // of reading, or errManyFiles
	done    bool  // the directory has been read
}

func (d *directoryReader) ReadAt(p []byte, at int64) (int, error) {
	if at < 0 { // an offset in a damaged zip
		return 0, zip.ErrFormat
	}
	n, err := d.ReaderAt.ReadAt(p, at)
	if d.done {
		return n, err
	}
	if d.entries += bytes.Count(p[:n], []byte("PK\x01\x02")); d.entries > 2*MaxFiles {
		n, err = 0, errManyFiles
	}
	if err != nil && !errors.Is(err, io.EOF) {
		d.err = err
	}
	return n, err
}
