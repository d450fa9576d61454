package install

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// source is a sibling whose files go into the layer.
type source struct {
	name string
	// only are the top-level entries to pack, if not all.
	only   []string
	python *pythonPackage // nil for Node.js
	zip    *zip.Reader    // nil until packSources
}

// packSources packs each sibling like a function's own code, and adds it to the inputs.
func (j *job) packSources() error {
	for _, dir := range slices.Sorted(maps.Keys(j.sources)) {
		s := j.sources[dir]
		var omit []fs.FileInfo
		if p := Find(dir); p != nil {
			omit = p.Omit()
		}
		entries, _ := os.ReadDir(dir) // packing reports errors
		for _, e := range entries {
			if info, err := e.Info(); err == nil && s.only != nil && !slices.Contains(s.only, e.Name()) {
				omit = append(omit, info)
			}
		}
		a, err := pack.Layer(dir, omit...)
		if err == nil {
			s.zip, err = zip.NewReader(bytes.NewReader(a.Content), int64(len(a.Content)))
		}
		if err != nil {
			return fmt.Errorf("pack the dependency %s: %w", s.name, err)
		}
		j.objections = append(j.objections, a.Objections...)
		for _, w := range a.Warnings {
			j.warnf("the dependency %s: %s", s.name, w)
		}
		fmt.Fprintf(j.inputs, "%q %d\n%s", s.name, len(a.Content), a.Content)
	}
	return nil
}

// unpack writes the files to dir, with the names that rename returns. It skips those for which that is "".
func (s *source) unpack(dir string, rename func(name string) string) (err error) {
	for _, f := range s.zip.File {
		if name := rename(f.Name); name != "" && err == nil {
			err = unpackFile(f, filepath.Join(dir, name))
		}
	}
	return err
}

func unpackFile(f *zip.File, file string) error {
	r, err := f.Open()
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	if err := os.RemoveAll(file); err != nil { // one sibling can contain another
		return err
	}
	if f.Mode().IsRegular() {
		return writeFile(file, r, f.Mode())
	}
	to, err := io.ReadAll(r)
	return errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755), os.Symlink(string(to), file))
}
