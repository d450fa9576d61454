//go:build compat

package s3cache

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache/s3test"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func startMinIO(t *testing.T) (url string) {
	needtest.Programs(t, "micromamba")
	installed := progtest.Generated(t, "minio",
		`micromamba create -qy -p "$PWD/env" -c conda-forge minio-server=2025.01.20.14.49.07`)
	address := must(freeport.Address())
	cmd := exec.CommandContext(t.Context(), filepath.Join(installed, "env/bin/minio"), "server", "data",
		"--address", address)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{
		"HOME=" + cmd.Dir, "MINIO_UPDATE=off", "MINIO_BROWSER=off",
		"MINIO_ROOT_USER=" + s3test.Root.ID, "MINIO_ROOT_PASSWORD=" + s3test.Root.Secret,
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	url = "http://" + address
	c := newClient(t, url, url)
	polltest.Until(t, "MinIO makes a bucket", func() bool { return c.do("PUT", "/bucket", nil).status == http.StatusOK })
	return url
}

// tour returns the responses to requests that the other tests rely on.
func tour(c client) (lines []string) {
	const path = "/bucket/a%20b"
	a, part := data(1, big), data(2, 5<<20)
	reads := func() {
		header := c.do("HEAD", path, nil).header
		for _, sign := range []func(*http.Request){s3test.Root.Sign, unsignedRange, s3test.Key{ID: "unknown"}.Sign} {
			for _, h := range [][]string{
				nil, {"Range", "bytes=0-0"}, {"Range", "bytes=-9"}, {"Range", "bytes=7-99999999"},
				{"Range", "bytes=99999999-"}, {"If-Match", `"1"`}, {"If-None-Match", header.Get("Etag")},
				{"Range", "bytes=1-2", "If-Modified-Since", header.Get("Last-Modified")},
			} {
				lines = append(lines, c.with(sign).do("GET", path, nil, h...).String())
			}
		}
		changed := c.request("GET", path, nil, "Range", "bytes=0-0")
		changed.Header.Set("Range", "bytes=0-1")
		lines = append(lines, readAll(c.transport.RoundTrip(changed)).String())
	}
	c.ok("PUT", path, a, "X-Amz-Meta-Note", "1", "Content-Type", "a/b")
	reads()
	sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(a[1:])))
	c.ok("PUT", path, encodeChunks(a[1:], 70000, "", "x-amz-checksum-crc32:"+sum+"\r\n"),
		append(chunkedHeader(big-1), "X-Amz-Trailer", "x-amz-checksum-crc32")...)
	reads()
	c.ok("PUT", path, nil, "X-Amz-Copy-Source", path, "X-Amz-Metadata-Directive", "REPLACE", "X-Amz-Meta-Note", "2",
		"Content-Type", "c/d")
	reads()
	m := c.create(path)
	c.part(m, 1, part)
	c.part(m, 2, a)
	c.part(m, 3, a[:9])
	lines = append(lines, fmt.Sprint(c.complete(m, 1, 4).status, c.complete(m, 1, 3).status))
	c.get(path, slices.Concat(part, a[:9]))
	reads()
	c.ok("DELETE", path, nil)
	reads()
	return lines
}

func TestCompatFakeAndProxyRespondLikeMinIO(t *testing.T) {
	r := &rig{sizes: map[string]int64{}, uploads: map[string]bool{}}
	r.start(t, startMinIO(t), 64<<20)
	want := tour(r.direct)
	for name, c := range map[string]client{"fake": newRig(t, 0).direct, "proxy": r.client} {
		if diff := cmp.Diff(want, tour(c)); diff != "" {
			t.Errorf("-MinIO +%s:\n%s", name, diff)
		}
	}
	if use, _ := r.meter.Take(); use.DownloadedBytes > 2*big {
		t.Errorf("%+v: want a download only after the copy", use)
	}
}
