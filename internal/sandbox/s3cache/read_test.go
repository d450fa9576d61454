package s3cache

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache/s3test"
)

// warm returns a rig that has cached bucket/a.
func warm(t *testing.T) (*rig, []byte) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, big)
	r.store.Put("bucket", "a", a)
	r.get("/bucket/a", a)
	if use, download := r.meter.Take(); use != (api.S3Use{Misses: 1, DownloadedBytes: big}) || download.Transfer <= 0 {
		t.Errorf("a miss counts as %+v in %v", use, download)
	}
	r.wantSize("a", big)
	return r, a
}

func TestHitCostsOneRequestAndOneByte(t *testing.T) {
	r, a := warm(t)
	r.get("/bucket/a", a)
	r.with(s3test.Root.Presign).get("/bucket/a?x-id=GetObject", a)
	r.with(unsignedRange).get("/bucket/a", a[big-10:], "Range", "bytes=-10")
	r.with(unsignedRange).get("/bucket/a", a[70000:70010], "Range", rangeOf(70000, 70010))
	use, download := r.meter.Take()
	if use != (api.S3Use{Hits: 4, SavedBytes: 2*big + 20}) || download != (Times{}) {
		t.Errorf("hits count as %+v in %v", use, download)
	}
	if requests, sent := r.store.Requests.Load(), r.store.Sent.Load(); requests != 5 || sent != big+4 {
		t.Errorf("the store got %d requests and sent %d bytes", requests, sent)
	}
}

func TestSignedRangeNeedsOnlyTheHeadersOfTheStore(t *testing.T) {
	r, a := warm(t)
	r.rewrite(func(_ *http.Request, out *httptest.ResponseRecorder) { out.Body.Reset() })
	r.get("/bucket/a", a[5:], "Range", "bytes=5-")
	if r.wantUse(1, 0); r.store.Requests.Load() != 2 {
		t.Errorf("%d requests, want 2", r.store.Requests.Load())
	}
}

func TestSmallObjectsCostNoExtraRequest(t *testing.T) {
	r, _ := warm(t)
	small := data(2, api.LocalityBytes-1)
	r.ok("PUT", "/bucket/a", small)
	r.get("/bucket/a", small)
	r.get("/bucket/a", small)
	if r.wantSize("a", 0); r.store.Requests.Load() != 4 {
		t.Errorf("%d requests, want 4", r.store.Requests.Load())
	}
}

func TestStoreAuthorizesEachHit(t *testing.T) {
	r, a := warm(t)
	revoked := s3test.Key{ID: "revoked", Secret: "secret"}
	r.store.Grant(revoked)
	r.with(revoked.Sign).get("/bucket/a", a)
	r.store.Revoke(revoked)
	for name, sign := range map[string]func(*http.Request){
		"revoked": revoked.Sign, "wrong": s3test.Key{ID: s3test.Root.ID}.Presign, "anonymous": func(*http.Request) {},
		"signed for one byte": func(in *http.Request) {
			in.Header.Set("Range", "bytes=0-0")
			s3test.Root.Presign(in)
			in.Header.Del("Range")
		},
		"signed for a condition": func(in *http.Request) {
			in.Header.Set("Range", "bytes=5-9")
			in.Header.Set("If-Modified-Since", r.direct.ok("HEAD", "/bucket/a", nil).header.Get("Last-Modified"))
			s3test.Root.Sign(in)
			in.Header.Del("If-Modified-Since")
		},
	} {
		for _, header := range [][]string{nil, {"Range", "bytes=5-9"}} {
			if got := r.with(sign).do("GET", "/bucket/a", nil, header...); got.status != http.StatusForbidden {
				t.Errorf("%s %q: %v", name, header, got)
			}
		}
	}
}

// MinIO checked conditions before permissions until May 2024.
func TestNotModifiedAuthorizesNobody(t *testing.T) {
	r, a := warm(t)
	header := r.direct.ok("HEAD", "/bucket/a", nil).header
	revoked := s3test.Key{ID: "revoked", Secret: "secret"}
	r.store.Grant(revoked)
	r.with(revoked.Sign).get("/bucket/a", a)
	r.store.Revoke(revoked)
	r.rewrite(func(in *http.Request, out *httptest.ResponseRecorder) {
		if in.Header.Get("If-Modified-Since")+in.Header.Get("If-None-Match") != "" {
			out.Code, out.Header()["Etag"], out.Header()["Last-Modified"] = 304, header["Etag"], header["Last-Modified"]
		}
	})
	for _, sign := range []func(*http.Request){revoked.Sign, s3test.Key{ID: "stranger"}.Sign, func(*http.Request) {}} {
		if got := r.with(sign).do("GET", "/bucket/a", nil, "Range", "bytes=0-"); got.status != http.StatusForbidden {
			t.Error(got)
		}
	}
}

// SeaweedFS keeps the ETag after a write through its filer, which can also set an earlier time.
func TestObjectThatChangesUnderItsETagIsReadAgain(t *testing.T) {
	const before, first, after = "11:00:00", "12:00:00", "12:00:01"
	for name, c := range map[string]struct {
		methods  []string
		modified string
	}{
		"downloaded":                {[]string{"GET"}, after},
		"downloaded, backdated":     {[]string{"GET"}, before},
		"uploaded":                  {[]string{"PUT"}, after},
		"uploaded, read, backdated": {[]string{"PUT", "GET"}, before},
	} {
		for _, header := range [][]string{nil, {"Range", "bytes=0-"}} {
			t.Run(fmt.Sprint(name, header), func(t *testing.T) {
				t.Parallel()
				r, a, b := newRig(t, 64<<20), data(1, big), data(2, big)
				at := func(clock string) {
					r.rewrite(func(in *http.Request, out *httptest.ResponseRecorder) {
						out.Header().Set("Etag", `"1"`)
						if out.Header().Set("Date", "Sun, 01 Mar 2026 "+clock+" GMT"); in.Method == "GET" {
							out.Header().Set("Last-Modified", out.Header().Get("Date"))
						}
					})
				}
				at(first)
				r.store.Put("bucket", "a", a)
				for _, method := range c.methods {
					r.ok(method, "/bucket/a", map[string][]byte{"PUT": a}[method])
				}
				r.wantSize("a", big)
				r.meter.Take()
				at(c.modified)
				r.store.Put("bucket", "a", b)
				r.get("/bucket/a", b, header...)
				r.get("/bucket/a", b, header...)
				r.wantUse(1, 1)
			})
		}
	}
}

func TestAppendMD5(t *testing.T) {
	r, a := warm(t)
	header := []string{"X-Amz-Te", "append-md5"}
	r.get("/bucket/a", a, header...)
	r.wantUse(1, 0)

	r.rewrite(func(in *http.Request, out *httptest.ResponseRecorder) { // unlike MinIO, AWS honors it
		if in.Header.Get("X-Amz-Te") != "" {
			sum := md5.Sum(out.Body.Bytes())
			out.Body.Write(sum[:])
			out.Header().Set("X-Amz-Transfer-Encoding", "append-md5")
			out.Header().Set("Content-Length", fmt.Sprint(out.Body.Len()))
		}
	})
	sum := md5.Sum(a)
	r.get("/bucket/a", slices.Concat(a, sum[:]), header...)
	r.wantSize("a", big)
	r.get("/bucket/a", a)
	r.wantUse(1, 1)
}

func TestTenantsShareNothing(t *testing.T) {
	r, a := warm(t)
	r.tenant("other").get("/bucket/a", a)
	r.wantUse(0, 1)
}

// The store has no virtual hosts, so it reads two objects where the proxy reads one. They even have one ETag and date.
func TestOnlyAnEqualTargetOpensAnEntry(t *testing.T) {
	t.Parallel()
	r, secret, public := newRig(t, 64<<20), data(1, big), data(2, big)
	r.store.Put("bucket", "public/a", secret)
	r.store.Put("public", "a", public)
	r.rewrite(func(_ *http.Request, out *httptest.ResponseRecorder) {
		out.Header().Set("Etag", `"1"`)
		out.Header().Set("Last-Modified", "Mon, 01 Jan 2024 00:00:00 GMT")
	})
	r.get("/bucket/public/a", secret)
	r.host = "bucket.store.test"
	r.get("/public/a", public, "Range", "bytes=0-")
	r.get("/public/a", public)
	r.wantUse(1, 2)
	r.wantSize("public/a", big)
}

func TestWhatIsNotUnderstoodIsNoHit(t *testing.T) {
	r, a := warm(t)
	for _, c := range [][]string{
		{"?versionId=1"}, {"?partNumber=1"}, {"?response-content-type=a"}, {"?acl="}, {"?x-id=a&X-Id=b"},
		{"", "X-Amz-Server-Side-Encryption-Customer-Key", "k"}, {"", "If-None-Match", `"1"`},
		{"", "If-Range", `"1"`}, {"", "X-Forwarded-Host", "b"}, {"", "X-Minio-Extract", "true"},
	} {
		before := r.store.Sent.Load()
		if r.get("/bucket/a"+c[0], a, c[1:]...); r.store.Sent.Load() != before+big {
			t.Errorf("%q: the store sent %d bytes", c, r.store.Sent.Load()-before)
		}
	}
	if got := r.do("GET", "/bucket/a", nil, "Range", "bytes=0-9", "If-Match", `"1"`); got.status != 412 {
		t.Errorf("a wrong If-Match: %v", got)
	}
}

func TestUncertainResponsesAreNotKept(t *testing.T) {
	r, a := warm(t)
	for _, header := range [][2]string{{"Etag", `W/"1"`}, {"Etag", ""}, {"Content-Encoding", "gzip"}} {
		r.rewrite(func(_ *http.Request, out *httptest.ResponseRecorder) { out.Header().Set(header[0], header[1]) })
		r.get("/bucket/a", a)
		r.wantSize("a", 0)
	}
}

// sameSecond gives all writes one Last-Modified.
func sameSecond(_ *http.Request, out *httptest.ResponseRecorder) {
	out.Header().Set("Last-Modified", "Sun, 01 Mar 2026 12:00:00 GMT")
}

func TestHitHasTheCurrentMetadata(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, big)
	r.rewrite(sameSecond)
	for i, header := range [][]string{nil, nil, {"Range", "bytes=0-"}} {
		r.direct.ok("PUT", "/bucket/a", a, "X-Amz-Meta-Note", fmt.Sprint(i), "Content-Type", fmt.Sprint("text/", i))
		got, want := r.get("/bucket/a", a, header...), r.direct.get("/bucket/a", a, header...)
		if got.String() != want.String() {
			t.Errorf("%v, want %v", got, want)
		}
	}
	r.wantUse(2, 1)
}

func TestAnotherETagInTheSameSecondIsNoHit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 64<<20)
	r.rewrite(sameSecond)
	for i, header := range [][]string{nil, nil, {"Range", "bytes=0-"}} {
		b := data(byte(i), big)
		r.store.Put("bucket", "a", b)
		r.get("/bucket/a", b, header...)
	}
}

func TestHitWithTheContentEncodingOfSeaweedFS(t *testing.T) {
	r, a := warm(t)
	r.rewrite(func(_ *http.Request, out *httptest.ResponseRecorder) {
		out.Header().Set("Content-Encoding", "aws-chunked")
	})
	r.get("/bucket/a", a)
	r.wantUse(1, 0)
}

func TestRangesAreChargedForWhatTheyHold(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 16*big), data(1, 9*big)
	r.store.Put("bucket", "a", a)
	for _, c := range []struct{ start, end, size int }{
		{8 * big, 8*big + 8, minCharge}, {10000, 20000, minCharge + 10000}, {15000, 30000, minCharge + 20000},
		{0, 40000, minCharge + 40000}, {big, 2 * big, minCharge + 40000}, {0, 9 * big, minCharge + 40000},
	} {
		r.get("/bucket/a", a[c.start:c.end], "Range", rangeOf(c.start, c.end))
		r.wantSize("a", c.size)
	}
	r.with(unsignedRange).get("/bucket/a", a[9:39999], "Range", rangeOf(9, 39999))
	r.wantUse(1, 6)
}

func TestParallelRangesMakeAWholeObject(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, 8*big)
	r.store.Put("bucket", "a", a)
	var wg sync.WaitGroup
	for at := 0; at < len(a); at += big {
		wg.Go(func() { r.get("/bucket/a", a[at:at+big], "Range", rangeOf(at, at+big)) })
	}
	wg.Wait()
	r.get("/bucket/a", a)
	r.wantUse(1, 8)
	r.wantSize("a", len(a))
}

// gate lets the store's next response stop after its first bytes. The returned channel continues it, or breaks it.
func (r *rig) gate(b []byte) chan<- bool {
	proceed, header := make(chan bool), r.direct.ok("HEAD", "/bucket/a", nil).header
	r.intercept(func(w http.ResponseWriter, _ *http.Request) {
		r.intercept(r.store.ServeHTTP)
		maps.Copy(w.Header(), header)
		_, _ = w.Write(b[:100000])
		if w.(http.Flusher).Flush(); <-proceed {
			_, _ = w.Write(b[100000:])
		}
	})
	return proceed
}

func TestSecondReadSharesADownload(t *testing.T) {
	for _, event := range []string{"nothing", "drop", "break"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			r, a := newRig(t, 64<<20), data(1, big)
			r.store.Put("bucket", "a", a)
			proceed := r.gate(a)
			first := r.open("/bucket/a")
			r.wantSize("a", big)
			second := r.open("/bucket/a")
			if event == "drop" {
				r.cache.Drop(keyOf("a"))
			}
			proceed <- event != "break"
			if got := readAll(first, nil); (got.err != nil) != (event == "break") {
				t.Errorf("first: %v", got)
			}
			if got := readAll(second, nil); !bytes.Equal(got.body, a) {
				t.Errorf("second: %v", got)
			}
			if sent := r.store.Sent.Load(); event != "break" && sent != 1 {
				t.Errorf("the store sent %d bytes for the second read", sent)
			}
		})
	}
}

// stalled is a function that does not read its response.
type stalled struct {
	http.ResponseWriter
	reached, proceed chan struct{}
}

func (s stalled) Write([]byte) (int, error) {
	close(s.reached)
	<-s.proceed
	return 0, io.ErrClosedPipe
}

func TestStalledReaderDelaysOthersOnlyBriefly(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, big)
	r.store.Put("bucket", "a", a)
	w := stalled{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
	var wg sync.WaitGroup
	wg.Go(func() {
		defer func() { _ = recover() }() // http.ErrAbortHandler
		must(r.cache.Handler("acme", r.settings, nil)).ServeHTTP(w, r.request("GET", "/bucket/a", nil))
	})
	<-w.reached
	r.get("/bucket/a", a)
	close(w.proceed)
	wg.Wait()
}

func TestStalledStoreEndsTheSharing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &hit{proxy: &proxy{meter: &Meter{}}, request: &request{Request: &http.Request{}}}
		_, err := h.await(newSegment("", big), 0)
		_, waited := h.proxy.meter.Take()
		if !errors.Is(err, errAbandoned) || waited != (Times{Download: blockTimeout}) {
			t.Errorf("%v after %v", err, waited)
		}
	})
}

func TestOverlappingMissesCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		start := time.Now()
		<-time.After(time.Second)
		first, second := m.downloading(start), m.downloading(start)
		<-time.After(time.Second)
		first()
		_, before := m.Take()
		<-time.After(time.Second)
		second()
		<-time.After(time.Second)
		if _, after := m.Take(); before.Download != 2*time.Second || after.Download != time.Second {
			t.Errorf("%v, then %v", before, after)
		}
	})
}

func TestOnlyTheWaitForABodyCountsAsTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		from, store := io.Pipe()
		start := time.Now()
		<-time.After(4 * time.Second) // the first byte
		done := m.downloading(start)
		<-time.After(2 * time.Second) // the function's pause
		time.AfterFunc(time.Second, func() { _ = store.Close() })
		_, _ = meteredBody{from, &m}.Read(make([]byte, 1))
		done()
		if _, times := m.Take(); times != (Times{Download: 7 * time.Second, Transfer: time.Second}) {
			t.Errorf("%+v", times)
		}
	})
}

func TestRequestsSurviveTheDisk(t *testing.T) {
	for name, damage := range map[string]func(file string) error{
		"missing":      os.Remove,
		"short":        func(file string) error { return os.Truncate(file, 100000) },
		"no directory": func(file string) error { return os.RemoveAll(filepath.Dir(file)) },
		"wrong byte": func(file string) error {
			b := must(os.ReadFile(file))
			b[200000]++
			return os.WriteFile(file, b, 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, a := warm(t)
			if err := damage(filepath.Join(r.cache.cfg.Dir, "1")); err != nil {
				t.Fatal(err)
			}
			r.get("/bucket/a", a)
			r.wantSize("a", 0)
			r.get("/bucket/a", a)
			r.ok("PUT", "/bucket/b", a)
			r.get("/bucket/b", a)
		})
	}
}

func TestDamagedHitDoesNotContinueWithAnotherVersion(t *testing.T) {
	r, a := warm(t)
	if err := os.Truncate(filepath.Join(r.cache.cfg.Dir, "1"), 100000); err != nil {
		t.Fatal(err)
	}
	r.rewrite(func(*http.Request, *httptest.ResponseRecorder) { r.store.Put("bucket", "a", data(2, big)) })
	if got := r.do("GET", "/bucket/a", nil); got.err == nil || !bytes.HasPrefix(a, got.body) {
		t.Errorf("%v, want a part of the first version and an error", got)
	}
}

func TestFailedWriteEndsOnlyTheCopy(t *testing.T) {
	t.Parallel()
	r, a := newRig(t, 64<<20), data(1, big)
	_, s := r.cache.admit("t", keyOf("a"), version{size: big}, span{0, big})
	d := &download{body: io.NopCloser(bytes.NewReader(a)), key: keyOf("a"), filler: r.cache.newFiller(s)}
	_ = d.filler.file.Close() // each write fails, as on a full disk
	if got, err := io.ReadAll(d); err != nil || !bytes.Equal(got, a) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	r.wantSize("a", 0)
}

func TestFullCachePassesRequests(t *testing.T) {
	t.Parallel()
	for maxBytes, want := range map[int64]int{0: 0, 2 * big: 4} {
		r, a := newRig(t, maxBytes), data(1, big)
		for key := range strings.SplitSeq("abcdef", "") {
			r.ok("PUT", "/bucket/"+key, a)
			r.get("/bucket/"+key, a)
		}
		r.wantUse(int64(want), int64(6-want))
	}
}

func BenchmarkHit(b *testing.B) {
	r, a := newRig(b, 1<<30), data(1, 50e6)
	r.ok("PUT", "/bucket/a", a)
	r.get("/bucket/a", a)
	r.wantUse(1, 0)
	b.SetBytes(int64(len(a)))
	b.ReportAllocs()
	for b.Loop() {
		if n, err := io.Copy(io.Discard, r.open("/bucket/a").Body); n != int64(len(a)) {
			b.Fatal(n, err)
		}
	}
}
