package image

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/rubato-faas/rubato/internal/artifact/decompress"
)

// maxArchiveBytes limits the temporary copy of an archive that is compressed or piped. A larger one is rejected.
const maxArchiveBytes = 64 << 30

// pathLike matches what is meant as a path. A misspelled file name must not be sent to a registry.
var pathLike = regexp.MustCompile(`^[./]|\\|^[A-Za-z]:/|\.(tar|tgz|tar\.(gz|zst|bz2|xz))$`)

// driveRE matches the start of an absolute path of Windows. No image has such a name: a port or a tag would follow.
var driveRE = regexp.MustCompile(`^[A-Za-z]:[/\\]`)

// cutTag splits PATH:TAG.
func cutTag(ref string) (path, tag string) {
	drive := driveRE.FindString(ref)
	path, tag, _ = strings.Cut(ref[len(drive):], ":")
	return drive + path, tag
}

// localPath reports whether ref is PATH or PATH:TAG. A directory that only has the name of an image is not.
func localPath(ref string) (path, tag string, ok bool) {
	if st, err := os.Stat(ref); err == nil && !st.IsDir() {
		return ref, "", true
	}
	if isLayout(ref) {
		return ref, "", true
	}
	path, tag = cutTag(ref)
	return path, tag, pathLike.MatchString(path) || isLayout(path)
}

// RelativeTo returns the reference for Open that means what ref means in the directory dir.
func RelativeTo(dir, ref string) string {
	path, _ := cutTag(ref)
	joined, err := filepath.Abs(dir)
	joined = filepath.Join(joined, path) + ref[len(path):] // a tag keeps its slashes
	if err != nil || ref == "" || filepath.IsAbs(ref) || os.IsPathSeparator(ref[0]) {
		return ref
	}
	if st, err := os.Stat(joined); err == nil && !st.IsDir() || ref == "-" || pathLike.MatchString(path) ||
		isLayout(joined) || isLayout(filepath.Join(dir, path)) {
		return joined
	}
	return ref
}

func isLayout(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, layoutMarker))
	return err == nil
}

func fromPath(ctx context.Context, path, tag, arch string) (*Image, error) {
	if isLayout(path) {
		dir := os.DirFS(path)
		return layout(func(name string) (io.ReadCloser, error) { return dir.Open(name) }).image(tag, arch)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if st, err := f.Stat(); err == nil && st.IsDir() {
		return nil, errors.Join(errors.New("the directory is not an OCI layout: it has no file "+layoutMarker), f.Close())
	} else if err == nil && st.Mode().IsRegular() {
		if _, err := tar.NewReader(f).Next(); err == nil { // not compressed
			return archive{file: f}.image(tag, arch)
		}
	}
	defer func() { _ = f.Close() }()
	_, _ = f.Seek(0, io.SeekStart) // nothing was read from a pipe
	return fromArchive(ctx, f, tag, arch)
}

// fromArchive reads an archive through a temporary file, because its parts are needed in another order.
func fromArchive(ctx context.Context, r io.Reader, tag, arch string) (*Image, error) {
	plain, err := decompress.NewReader(r)
	if errors.Is(err, decompress.ErrXZ) {
		return nil, fmt.Errorf("%w (or use: xz -dc FILE | rubato deploy NAME --image -)", err)
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = plain.Close() }()
	f, err := os.CreateTemp("", "rubato-image-")
	if err != nil {
		return nil, err
	}
	a := archive{file: f, temporary: os.Remove(f.Name()) != nil} // it exists until it is closed
	const chunk = 16 << 20
	for n := int64(0); err == nil; n += chunk {
		if n >= maxArchiveBytes {
			err = fmt.Errorf("more than %d GiB", maxArchiveBytes>>30)
		} else if err = ctx.Err(); err == nil {
			_, err = io.CopyN(f, plain, chunk)
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, errors.Join(fmt.Errorf("unpack the archive: %w", err), a.Close())
	}
	return a.image(tag, arch)
}

// archive is an uncompressed tar file.
type archive struct {
	file *os.File
	// temporary: Close must remove the file. Windows cannot remove one that is open.
	temporary bool
}

// Close releases the file.
func (a archive) Close() error {
	err := a.file.Close()
	if a.temporary {
		err = errors.Join(err, os.Remove(a.file.Name()))
	}
	return err
}

// image returns the image in a, which then owns the file. After an error, the file is closed.
func (a archive) image(tag, arch string) (*Image, error) {
	i, err := a.find(tag, arch)
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	i.archive = a
	return i, nil
}

// find prefers Docker's format in an archive that has both, because its layers get compressed. But only the OCI index
// lists all platforms.
func (a archive) find(tag, arch string) (*Image, error) {
	_, noLayout := a.open(layoutMarker)
	_, noManifest := a.open("manifest.json")
	switch {
	case noManifest == nil:
	case noLayout == nil:
		return layout(a.open).image(tag, arch)
	case errors.Is(noManifest, fs.ErrNotExist):
		return nil, errors.New(`the archive has neither manifest.json nor oci-layout: want one of "docker save" ` +
			`(not "docker export"), or an OCI archive`)
	default:
		return nil, fmt.Errorf(`want a complete tar archive, as "docker save" writes it: %w`, noManifest)
	}
	i, err := a.saved(tag)
	if noLayout == nil && (err != nil || i.Arch != arch) {
		if other, err := layout(a.open).image(tag, arch); err == nil && other.Arch == arch {
			return other, nil
		}
	}
	return i, err
}

// saved returns the image of an archive in Docker's format.
func (a archive) saved(tag string) (*Image, error) {
	open := func() (io.ReadCloser, error) { return a.reader(), nil }
	manifest, err := tarball.LoadManifest(open)
	if err != nil {
		return nil, fmt.Errorf("manifest.json: %w", err)
	}
	var tags []string
	for _, d := range manifest {
		tags = append(tags, d.RepoTags...)
	}
	var chosen *name.Tag
	if tag != "" || len(manifest) != 1 {
		n := slices.IndexFunc(tags, func(t string) bool { return hasTag(t, tag) })
		if n < 0 || slices.ContainsFunc(tags[n+1:], func(t string) bool { return hasTag(t, tag) }) {
			return nil, tagError(tags)
		}
		t, err := name.NewTag(tags[n])
		if err != nil {
			return nil, err
		}
		chosen = &t
	}
	i, err := tarball.Image(open, chosen)
	if err != nil {
		return nil, err
	}
	return convert(i)
}

// hasTag reports whether tag names the image with this full name: docker.io/library/shop:1 is also shop:1 and 1.
func hasTag(full, tag string) bool {
	return tag != "" && (full == tag || strings.HasSuffix(full, "/"+tag) || strings.HasSuffix(full, ":"+tag))
}

func tagError(tags []string) error {
	return fmt.Errorf("select an image with PATH:TAG; available tags: %.500q", tags)
}

// section is a reader that can seek, so that package tar skips the content of files.
type section struct{ *io.SectionReader }

func (section) Close() error { return nil }

func (a archive) reader() section { return section{io.NewSectionReader(a.file, 0, 1<<62)} }

// open returns a file of the archive. It need not be closed.
func (a archive) open(name string) (io.ReadCloser, error) {
	for t := tar.NewReader(a.reader()); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
		} else if err != nil {
			return nil, err
		}
		if path.Clean(h.Name) == name {
			return io.NopCloser(t), nil
		}
	}
}
