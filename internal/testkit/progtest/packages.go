package progtest

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Wheel writes a Python package with these files. The file's name must be like greet-1.0-py3-none-any.whl. In files,
// the directory INFO stands for the package's metadata directory.
func Wheel(t testing.TB, file string, files map[string]string) {
	t.Helper()
	parts := strings.SplitN(strings.TrimSuffix(filepath.Base(file), ".whl"), "-", 3)
	all := map[string]string{
		"INFO/METADATA": fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n", parts[0], parts[1]),
		"INFO/WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: " + parts[2] + "\n",
		"INFO/RECORD":   "",
	}
	maps.Copy(all, files)
	info := strings.NewReplacer("INFO/", parts[0]+"-"+parts[1]+".dist-info/")
	names := slices.Sorted(maps.Keys(all))
	all["INFO/RECORD"] = info.Replace(strings.Join(names, ",,\n") + ",,\n")
	var packed bytes.Buffer
	z := zip.NewWriter(&packed)
	for _, name := range names {
		w, err := z.Create(info.Replace(name))
		if err == nil {
			_, err = w.Write([]byte(all[name]))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	writeArchive(t, file, z.Close(), &packed)
}

// Tarball writes an npm package with these files, one of which must be package.json.
func Tarball(t testing.TB, file string, files map[string]string) {
	t.Helper()
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	w := tar.NewWriter(z)
	var err error
	for _, name := range slices.Sorted(maps.Keys(files)) {
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: "package/" + name, Mode: 0o644, Size: int64(len(files[name]))}))
		_, writeErr := w.Write([]byte(files[name]))
		err = errors.Join(err, writeErr)
	}
	writeArchive(t, file, errors.Join(err, w.Close(), z.Close()), &packed)
}

func writeArchive(t testing.TB, file string, err error, packed *bytes.Buffer) {
	t.Helper()
	err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, packed.Bytes(), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}
