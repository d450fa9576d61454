package s3cache

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox/s3cache/s3test"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestUploadsAreCached(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, big)
	r.ok("PUT", "/bucket/plain", a, "Expect", "100-continue")
	r.with(s3test.Root.Presign).ok("PUT", "/bucket/presigned", a)
	r.ok("PUT", "/bucket/signed", encodeChunks(a, 8192, ";chunk-signature=ab", ""), chunkedHeader(big)...)
	r.ok("PUT", "/bucket/trailer", encodeChunks(a, 70000, "", "x-amz-checksum-crc32:AAAA\r\n"), chunkedHeader(big)...)
	for _, key := range []string{"plain", "presigned", "signed", "trailer"} {
		r.wantSize(key, big)
		r.ok("HEAD", "/bucket/"+key, nil)
		r.with(unsignedRange).get("/bucket/"+key, a[1:], "Range", "bytes=1-")
	}
	if r.wantUse(4, 0); r.store.Sent.Load() != 4 {
		t.Errorf("the store sent %d bytes", r.store.Sent.Load())
	}
}

func TestDoubtfulUploadsAreNotCached(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, big)
	r.store.Put("bucket", "source", data(2, big))
	for _, header := range [][]string{
		{"Content-Encoding", "gzip"}, {"Content-Encoding", "aws-chunked"}, {"X-Amz-Copy-Source", "bucket/source"},
		{"X-Amz-Write-Offset-Bytes", "5"}, {"X-Amz-Server-Side-Encryption-Customer-Key", "k"},
	} {
		r.ok("PUT", "/bucket/a", a)
		r.ok("PUT", "/bucket/a", a, header...)
		r.wantSize("a", 0)
	}
	for _, declared := range []int{big - 1, big + 1} {
		r.ok("PUT", "/bucket/a", encodeChunks(a, 8192, "", ""), chunkedHeader(declared)...)
		r.wantSize("a", 0)
	}
}

func TestRejectedWritesKeepTheEntry(t *testing.T) {
	r, a := warm(t)
	for _, method := range []string{"PUT", "DELETE"} {
		got := r.with(s3test.Key{}.Sign).do(method, "/bucket/a", data(2, big), "Expect", "100-continue")
		if r.wantSize("a", big); got.status != http.StatusForbidden {
			t.Errorf("%s: %v %s", method, got, got.body)
		}
	}
	r.get("/bucket/a", a)
	r.wantUse(1, 0)
}

func TestDeletionsDropEntries(t *testing.T) {
	r, a := warm(t)
	for _, remove := range []func(){
		func() { r.ok("DELETE", "/bucket/a", nil) },
		func() { r.ok("POST", "/bucket?delete=", []byte("<Delete><Object><Key>a</Key></Object></Delete>")) },
		func() { r.direct.ok("DELETE", "/bucket/a", nil); r.do("GET", "/bucket/a", nil) },
		func() { r.direct.ok("DELETE", "/bucket/a", nil); r.do("HEAD", "/bucket/a", nil) },
	} {
		r.ok("PUT", "/bucket/a", a)
		remove()
		r.wantSize("a", 0)
	}
}

func TestReadWaitsForTheResponseToAnUpload(t *testing.T) {
	for _, parts := range []bool{false, true} {
		t.Run(fmt.Sprint("multipart ", parts), func(t *testing.T) {
			t.Parallel()
			r, a := newRig(t, 64<<20), data(1, big)
			upload := func() { r.do("PUT", "/bucket/a", a) }
			if parts {
				m := r.create("/bucket/a")
				r.part(m, 1, a)
				upload = func() { r.complete(m, 1) }
			}
			var wg sync.WaitGroup
			r.rewrite(func(*http.Request, *httptest.ResponseRecorder) {
				r.intercept(r.store.ServeHTTP)
				r.mu.Lock()
				if r.sizes[keyOf("a")] != big || !r.uploads[keyOf("a")] {
					t.Error("the upload was not announced before the store had it")
				}
				r.mu.Unlock()
				wg.Go(func() { r.get("/bucket/a", a) })
				polltest.Until(t, "the read has arrived", func() bool { return r.active.Load() == 2 })
			})
			polltest.Until(t, "the proxy is idle", func() bool { return r.active.Load() == 0 })
			upload()
			wg.Wait()
			if r.wantUse(1, 0); r.store.Sent.Load() != 1 {
				t.Errorf("the store sent %d bytes", r.store.Sent.Load())
			}
		})
	}
}

func TestMultipartUploads(t *testing.T) {
	one, two, other := data(1, big), data(2, 5000), data(3, 5000)
	for name, c := range map[string]struct {
		change func(*rig, *multipart)
		list   []int
		want   []byte
		cached bool
	}{
		"all parts":     {func(*rig, *multipart) {}, []int{1, 2}, slices.Concat(one, two), true},
		"part left out": {func(*rig, *multipart) {}, []int{1}, one, true},
		"too small":     {func(*rig, *multipart) {}, []int{2}, two, false},
		"part again": {
			func(r *rig, m *multipart) { r.part(m, 2, other) }, []int{1, 2}, slices.Concat(one, other), true,
		},
		"part elsewhere": {
			func(r *rig, m *multipart) { r.direct.part(m, 3, two) }, []int{1, 3}, slices.Concat(one, two), false,
		},
		"part again elsewhere": {
			func(r *rig, m *multipart) { r.direct.part(m, 2, other) }, []int{1, 2}, slices.Concat(one, other), false,
		},
		"dropped": {func(r *rig, _ *multipart) { r.cache.Drop(keyOf("a")) }, []int{1}, one, false},
		"other ETag": {func(r *rig, _ *multipart) {
			r.rewrite(func(in *http.Request, out *httptest.ResponseRecorder) {
				if in.Method == "POST" {
					out.Body = bytes.NewBufferString(strings.Replace(out.Body.String(), `-1"`, `0-1"`, 1))
				}
			})
		}, []int{1}, one, false},
		"error in a 200, then a retry": {func(r *rig, m *multipart) {
			r.intercept(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "  <Error></Error>") })
			r.complete(m, 1, 2)
			r.intercept(r.store.ServeHTTP)
		}, []int{1}, one, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 64<<20)
			m := r.create("/bucket/a")
			r.part(m, 2, two)
			r.part(m, 1, one)
			c.change(r, m)
			r.complete(m, c.list...)
			r.audit()
			r.wantSize("a", map[bool]int{true: len(c.want)}[c.cached])
			r.get("/bucket/a", c.want)
			if use, _ := r.meter.Take(); (use.Hits == 1) != c.cached {
				t.Errorf("%+v", use)
			}
		})
	}
}

func TestUnfinishedMultipartUploadsEnd(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 4*big), data(1, big)
	for name, end := range map[string]func(*multipart){
		"aborted":   func(m *multipart) { r.ok("DELETE", "/bucket/a?uploadId="+m.id, nil) },
		"abandoned": func(*multipart) { r.cache.expire(time.Now().Add(multipartIdleTimeout)) },
		"too large": func(m *multipart) { r.part(m, 2, a); r.part(m, 3, a); r.part(m, 4, a) },
		"too many": func(*multipart) {
			for range maxMultiparts {
				r.create("/bucket/b")
			}
		},
	} {
		m := r.create("/bucket/a")
		r.part(m, 1, a)
		r.wantSize("a", big)
		end(m)
		polltest.Until(t, name+" frees its parts", func() bool { return r.size("a") == 0 })
	}
}
