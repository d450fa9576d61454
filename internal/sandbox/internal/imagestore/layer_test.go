package imagestore

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// unpacked returns the directory of a layer with these entries.
func unpacked(t *testing.T, headers ...tar.Header) (string, error) {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range headers {
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	s, dir := newStore(t), t.TempDir()
	fn := &api.Function{Artifact: put(t, dir, []byte("{}")), Package: api.PackageImage}
	fn.Layers = []api.Layer{{Artifact: put(t, filepath.Join(dir, "layers"), b.Bytes())}}
	f, err := s.Open(t.Context(), fn, filepath.Join(dir, fn.Artifact), Access{})
	if err != nil {
		return "", err
	}
	return filepath.Join(s.Dir(), f.ImageLayers[0]), nil
}

func TestLinksResolveInsideTheLayer(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	for target, want := range map[string]string{outside: outside, "../..": "."} {
		dir, err := unpacked(t, tar.Header{Name: "a", Typeflag: tar.TypeDir},
			tar.Header{Name: "a", Typeflag: tar.TypeSymlink, Linkname: target}, tar.Header{Name: "a/file"},
			tar.Header{Name: "hard", Typeflag: tar.TypeLink, Linkname: "/a/file"})
		if err != nil {
			t.Fatal(err)
		}
		file, err1 := os.Lstat(filepath.Join(dir, want, "file"))
		hard, err2 := os.Lstat(filepath.Join(dir, "hard"))
		if err1 != nil || err2 != nil || !os.SameFile(file, hard) {
			t.Errorf("link to %s: want one file with two names: %v, %v", target, err1, err2)
		}
	}
	if files, err := os.ReadDir(outside); err != nil || len(files) > 0 {
		t.Errorf("outside of the layer: %v, %v", files, err)
	}
}

func TestBadLayers(t *testing.T) {
	t.Parallel()
	for want, h := range map[string]tar.Header{
		"leads out":             {Name: "../../evil"},
		"without a file name":   {Name: "a/.wh..."},
		"not in the same layer": {Name: "a", Typeflag: tar.TypeLink, Linkname: "../../lower"},
	} {
		if _, err := unpacked(t, h); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", h.Name, err, want)
		}
	}
}
