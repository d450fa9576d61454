package image

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	oci "github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/zstd"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// sample returns an image with two different layers, one of which it has twice.
func sample(arch string) v1.Image {
	a, b := must(random.Layer(100, types.DockerLayer)), must(random.Layer(100, types.DockerLayer))
	i := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch}))
	return must(mutate.AppendLayers(i, a, b, a))
}

func multiPlatform() (index v1.ImageIndex) {
	index = empty.Index
	for _, p := range []v1.Platform{
		{OS: "unknown", Architecture: "unknown"}, // an attestation
		{OS: "linux", Architecture: "amd64"}, {OS: "linux", Architecture: "arm64"},
	} {
		index = mutate.AppendManifests(index,
			mutate.IndexAddendum{Add: sample(p.Architecture), Platform: &p})
	}
	return index
}

func tarOf(t testing.TB, files fs.FS) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := errors.Join(w.AddFS(files), w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// expect opens a sample for arm64. want is its architecture, or a part of the error.
func expect(t *testing.T, ref string, stdin []byte, want string) {
	t.Helper()
	i, err := Open(t.Context(), ref, "arm64", bytes.NewReader(stdin))
	if err != nil {
		if strings.HasSuffix(want, "64") || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %s", err, want)
		}
		return
	}
	defer func() { _ = i.Close() }()
	if i.Arch != want || len(i.Layers) != 2 {
		t.Errorf("%s: %d layers for %s; want %s", ref, len(i.Layers), i.Arch, want)
	}
	for _, l := range i.Layers {
		r := must(l.Open())
		content := must(io.ReadAll(r))
		if r.Close() != nil || fmt.Sprintf("%x", sha256.Sum256(content)) != l.Digest || int64(len(content)) != l.Bytes {
			t.Errorf("%s: layer %s has other content", ref, l.Digest)
		}
	}
}

func TestFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	var saved, two, zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	tag := func(s string) oci.Option {
		return oci.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": s})
	}
	tags := must(oci.Write("tags", empty.Index))
	err := errors.Join(
		tarball.Write(must(name.NewTag("shop:1")), sample("amd64"), io.MultiWriter(&saved, z)), z.Close(),
		tarball.MultiWrite(map[name.Tag]v1.Image{
			must(name.NewTag("shop:1")): sample("amd64"), must(name.NewTag("shop:2")): sample("riscv64"),
		}, &two),
		must(oci.Write("multi", empty.Index)).AppendIndex(multiPlatform()),
		tags.AppendImage(sample("amd64"), tag("v1")), tags.AppendImage(sample("riscv64"), tag("v2")))
	for file, content := range map[string][]byte{
		"saved": saved.Bytes(), "two.tar": two.Bytes(), "saved.tgz": zipped.Bytes(),
		"oci.tar.zst": must(zstd.NewWriter(nil)).EncodeAll(tarOf(t, os.DirFS("multi")), nil),
		"cut.tgz":     zipped.Bytes()[:zipped.Len()/2], "saved.xz": []byte("\xfd7zXZ\x00\x00\x04"),
		"export.tar": tarOf(t, fstest.MapFS{"bin/sh": {}}), "Dockerfile": []byte("FROM scratch\n"),
	} {
		err = errors.Join(err, os.WriteFile(file, content, 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	for ref, want := range map[string]string{
		"saved": "amd64", "saved.tgz": "amd64", "-": "amd64", "multi": "arm64", "oci.tar.zst": "arm64",
		"two.tar:2": "riscv64", "two.tar:shop:1": "amd64", "two.tar": "PATH:TAG", "two.tar:3": `"shop:2"`,
		"tags:v2": "riscv64", "tags": `["v1" "v2"]`, "./tags:v3": "PATH:TAG",
		"cut.tgz": "unexpected EOF", "saved.xz": "xz -dc", "export.tar": "docker export", "Dockerfile": "tar archive",
		"missing.tar": "open missing.tar", ".": "not an OCI layout",
	} {
		expect(t, ref, zipped.Bytes(), want)
	}
}

func TestPullWithLogin(t *testing.T) {
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ada" || password != "right" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		images.ServeHTTP(w, r)
	}))
	defer server.Close()
	host, dir := server.Listener.Addr().String(), t.TempDir()
	err := remote.WriteIndex(must(name.NewTag(host+"/shop:1")), multiPlatform(),
		remote.WithAuth(&authn.Basic{Username: "ada", Password: "right"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	login := func(password string) string {
		return fmt.Sprintf(`{"auths": {%q: {"username": "ada", "password": %q}}}`, host, password)
	}
	for _, c := range []struct{ config, tag, want string }{
		{login("right"), "1", "arm64"}, {login("right"), "2", "no such image or tag"},
		{login("wrong"), "1", "rejected your login"}, {"{}", "1", "requires a login"}, {"{", "1", "read the credentials"},
	} {
		if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(c.config), 0o600); err != nil {
			t.Fatal(err)
		}
		expect(t, host+"/shop:"+c.tag, nil, c.want)
	}
}

// FuzzLayout gives every document of a layout the same text, so that indexes refer to themselves.
func FuzzLayout(f *testing.F) {
	digest := `"digest": "sha256:` + strings.Repeat("0", 64) + `"`
	f.Add(`{"manifests": [{"mediaType": "application/vnd.oci.image.index.v1+json", `+digest+`}]}`, "")
	f.Add(`{"manifests": [{`+digest+`}], "config": {"ExposedPorts": {"80": {}}}, "layers": [{`+digest+`}]}`, "")
	f.Add(`{"manifests": []}`, "v1")
	f.Fuzz(func(t *testing.T, document, tag string) {
		open := func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(document)), nil }
		if i, err := layout(open).image(tag, "amd64"); err == nil {
			if port, _, _ := i.Port(); port < 0 || port > 65535 {
				t.Errorf("port %d", port)
			}
		}
	})
}
