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
)

// skipped are files and folders that no function needs.
var skipped = []string{
	".git", ".hg", ".svn", ".idea", ".vscode", ".DS_Store", "__pycache__", ".pytest_cache", ".mypy_cache",
}

// tree is a directory, and its path in a zip.
type tree struct{ dir, under string }

// zipTrees packs directories. If several have a file, the first counts. The same files always give the same zip,
// whatever their times and owners are, so that a function that has not changed is neither uploaded nor fetched again.
func zipTrees(trees ...tree) ([]byte, error) {
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	packed, left := map[string]bool{}, int64(MaxBytes)
	var err error
	for _, t := range trees {
		err = errors.Join(err, t.walk(func(file, name string, kind fs.FileMode) error {
			if packed[name] {
				return nil
			}
			if packed[name] = true; len(packed) > MaxFiles {
				return fmt.Errorf("%s has more than %d files", t.dir, MaxFiles)
			}
			n, err := add(z, file, name, kind, left)
			if left -= n; left < 0 {
				return fmt.Errorf("%s has more than %d MB", t.dir, MaxBytes>>20)
			}
			return err
		}))
	}
	if err = errors.Join(err, z.Close()); err != nil {
		return nil, err
	}
	if len(packed) == 0 {
		return nil, fmt.Errorf("%s has no files", trees[0].dir)
	}
	return out.Bytes(), nil
}

// walk visits the files that belong into a zip, in the order of their names there.
func (t tree) walk(visit func(file, name string, kind fs.FileMode) error) error {
	return filepath.WalkDir(t.dir, func(file string, d fs.DirEntry, err error) error {
		if err != nil || file == t.dir {
			return err
		}
		if slices.Contains(skipped, d.Name()) || d.IsDir() && isVirtualEnv(file) {
			if d.IsDir() {
				return filepath.SkipDir
			}
			return nil
		}
		if d.IsDir() {
			return nil
		}
		name, err := filepath.Rel(t.dir, file)
		if err != nil {
			return err
		}
		return visit(file, path.Join(t.under, filepath.ToSlash(name)), d.Type())
	})
}

// Layer reads a folder or a zip that functions share.
func Layer(path string) ([]byte, error) {
	content, err := read(path)
	if err != nil {
		return nil, err
	}
	if !isZip(content) {
		return nil, fmt.Errorf("layer %s: want a folder or a zip", path)
	}
	return content, nil
}

// isVirtualEnv reports whether dir is a virtual environment of Python. It has links to this machine's interpreter.
func isVirtualEnv(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "pyvenv.cfg"))
	return err == nil
}

// add packs one file, and returns its size. It reads at most limit+1 bytes.
func add(z *zip.Writer, file, name string, kind fs.FileMode, limit int64) (int64, error) {
	switch kind {
	case fs.ModeSymlink:
		to, err := os.Readlink(file)
		if err != nil {
			return 0, err
		}
		if filepath.IsAbs(to) || !filepath.IsLocal(path.Join(path.Dir(name), filepath.ToSlash(to))) {
			if IsSpareLink(name) {
				return 0, nil
			}
			return 0, fmt.Errorf("%s is a link to %s, outside of the folder: copy the files into it", file, to)
		}
		return int64(len(to)), write(z, name, fs.ModeSymlink|0o777, strings.NewReader(to))
	case 0:
	default:
		return 0, fmt.Errorf("%s is neither a file nor a folder", file)
	}
	f, err := os.Open(file)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	mode := fs.FileMode(0o644)
	if st.Mode()&0o111 != 0 {
		mode = 0o755
	}
	return st.Size(), write(z, name, mode, io.LimitReader(f, limit+1))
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
