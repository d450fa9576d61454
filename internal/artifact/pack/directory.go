package pack

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// zipTrees packs directories. If several have a file, the first wins. The same files always give the same zip, whatever
// their times and owners are, so that a function that has not changed is neither uploaded nor fetched again.
func (a *Artifact) zipTrees(l *listing, trees ...tree) error {
	for _, t := range trees {
		if err := l.addTree(t); err != nil {
			return err
		}
	}
	out := zipBuffer{dir: trees[0].dir}
	z := zip.NewWriter(&out)
	packed := 0
	for _, m := range l.members {
		switch err := m.add(z); {
		case errors.Is(err, errClusterFile):
			l.exclude(m.file)
		case err != nil:
			return err
		default:
			packed++
		}
	}
	if packed == 0 && len(l.excluded) > 0 {
		return fmt.Errorf("%s holds only keys or data of a Rubato cluster", trees[0].dir)
	} else if packed == 0 {
		return fmt.Errorf("%s has no files, or all are ignored", trees[0].dir)
	}
	if len(l.excluded) > 0 {
		a.warn("left out keys and data of a Rubato cluster: %s", abridged(l.excluded))
		a.warnBrokenLinks(l)
	}
	a.warnCopies(l)
	err := z.Close()
	a.Content = out.content.Bytes()
	return err
}

// warnBrokenLinks names links to what was left out, such as one to the cluster's CA certificate.
func (a *Artifact) warnBrokenLinks(l *listing) {
	for _, m := range l.members {
		to, err := os.Readlink(m.file)
		to = filepath.Join(filepath.Dir(m.file), to) + "/"
		if err == nil && slices.ContainsFunc(l.excluded, func(e string) bool { return strings.HasPrefix(to, e+"/") }) {
			a.warn("%s is a link to a file that was left out: replace it with a copy", m.file)
		}
	}
}

var errClusterFile = errors.New("a file with a cluster's keys")

// zipBuffer holds the zip of dir, up to the size of an artifact.
type zipBuffer struct {
	dir     string
	content bytes.Buffer
}

func (b *zipBuffer) Write(p []byte) (int, error) {
	if b.content.Len()+len(p) > api.MaxArtifactBytes {
		return 0, tooLarge("the zip of "+b.dir, api.MaxArtifactBytes)
	}
	return b.content.Write(p)
}

// Layer reads a directory or a zip that functions share. omit is as for Open.
func Layer(path string, omit ...fs.FileInfo) (*Artifact, error) {
	a := &Artifact{}
	if err := a.read(path, omit); err != nil {
		return nil, err
	}
	if !a.Zip {
		return nil, fmt.Errorf("layer %s: want a directory or a zip", path)
	}
	return a, nil
}

// add packs the file, or returns errClusterFile.
func (m member) add(z *zip.Writer) error {
	switch m.Mode().Type() {
	case fs.ModeSymlink:
		to, err := os.Readlink(m.file)
		if err != nil {
			return err
		}
		if filepath.IsAbs(to) || !filepath.IsLocal(path.Join(path.Dir(m.name), filepath.ToSlash(to))) {
			if IsOptionalLink(m.name) {
				return nil
			}
			return fmt.Errorf("%s is a symbolic link to %s, outside the directory: copy the files into the "+
				"directory", m.file, to)
		}
		return write(z, m.name, fs.ModeSymlink|0o777, strings.NewReader(to))
	case 0:
	default:
		return fmt.Errorf("%s is neither a regular file nor a directory", m.file)
	}
	f, err := os.Open(m.file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	if isClusterFile(f, m.Size()) {
		return errClusterFile
	}
	mode := fs.FileMode(0o644)
	if m.Mode()&0o111 != 0 {
		mode = 0o755
	}
	return write(z, m.name, mode, io.LimitReader(f, MaxBytes+1)) // it may have grown
}

func zipFile(name string, content []byte) ([]byte, error) {
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	err := errors.Join(write(z, name, 0o644, bytes.NewReader(content)), z.Close())
	return out.Bytes(), err
}

func write(z *zip.Writer, name string, mode fs.FileMode, from io.Reader) error {
	h := &zip.FileHeader{Name: name, Method: zip.Deflate} // without a time
	h.SetMode(mode)
	w, err := z.CreateHeader(h)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, from)
	return err
}
