package pack

import (
	"archive/zip"
	"bytes"
	"cmp"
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
	return a.zipListed(l, trees[0].dir)
}

// zipListed packs what has been listed. Errors name dir.
func (a *Artifact) zipListed(l *listing, dir string) error {
	out := zipBuffer{dir: dir}
	z := zip.NewWriter(&out)
	packed := 0
	for _, m := range l.members {
		switch err := l.pack(z, m); {
		case errors.Is(err, errClusterFile):
			l.exclude(m.file)
		case err != nil:
			return err
		default:
			packed++
		}
	}
	if packed == 0 && len(l.excluded) > 0 {
		return fmt.Errorf("%s holds only keys or data of a Rubato cluster", dir)
	} else if packed == 0 {
		return fmt.Errorf("%s has no files, or all are ignored", dir)
	}
	if len(l.excluded) > 0 {
		a.warn("left out keys and data of a Rubato cluster: %s", Abridged(l.excluded))
		a.warnBrokenLinks(l)
	}
	if len(l.crlf) > 0 {
		a.warn("Linux cannot start scripts with CRLF line endings: %s. Convert them to LF; for Git, set eol=lf in "+
			".gitattributes", Abridged(l.crlf))
	}
	a.warnCopies(l)
	err := z.Close()
	a.Content = out.content.Bytes()
	return err
}

// warnBrokenLinks names links to what was left out, such as one to the cluster's CA certificate.
func (a *Artifact) warnBrokenLinks(l *listing) {
	for _, m := range l.members {
		const slash = string(filepath.Separator)
		to, err := l.host.readLink(m.file)
		to = filepath.Join(filepath.Dir(m.file), to) + slash
		if err == nil && slices.ContainsFunc(l.excluded, func(e string) bool { return strings.HasPrefix(to, e+slash) }) {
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

// pack adds a member to the zip, or returns errClusterFile.
func (l *listing) pack(z *zip.Writer, m member) error {
	if m.link != "" {
		return m.writeLink(z, m.link)
	}
	switch l.host.fileType(m.file, m.Mode()) {
	case fs.ModeSymlink:
		to, err := l.host.readLink(m.file)
		if err != nil {
			return err
		}
		return m.writeLink(z, to)
	case 0:
	default:
		return fmt.Errorf("%s is neither a regular file nor a directory", m.file)
	}
	f, err := os.Open(m.file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	head := readAt(f, 0)
	if isClusterFile(f, head, m.Size()) {
		return errClusterFile
	}
	mode := l.host.fileMode(m.Mode(), head)
	// Source files and those of packages are usually imported, not started.
	if mode&0o111 != 0 && hasCRLFShebang(head) && languageOf(m.name) == "" && !strings.Contains(m.name, "node_modules/") {
		l.crlf = append(l.crlf, m.name)
	}
	return write(z, m.name, mode, io.LimitReader(f, MaxBytes+1)) // it may have grown
}

func (m member) writeLink(z *zip.Writer, to string) error {
	if path.IsAbs(to) || filepath.VolumeName(to) != "" || !isLocal(path.Join(path.Dir(m.name), to)) {
		if IsOptionalLink(m.name) {
			return nil
		}
		return fmt.Errorf("%s is a symbolic link to %s, outside the directory: copy the files into the directory",
			cmp.Or(m.file, m.name), to)
	}
	return write(z, m.name, fs.ModeSymlink|0o777, strings.NewReader(to))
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
