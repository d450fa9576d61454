package s3cache

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache/s3test"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// big is just large enough to be cached, and no multiple of a block.
const big = api.LocalityBytes + 1001

func data(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // it cannot fail
	return b
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// client sends requests with a store's Host to an address, which may be that of a proxy.
type client struct {
	t         testing.TB
	url, host string
	sign      func(*http.Request)
	transport *http.Transport
}

func newClient(t testing.TB, url, storeURL string) client {
	transport := &http.Transport{DisableCompression: true, ExpectContinueTimeout: time.Minute}
	t.Cleanup(transport.CloseIdleConnections)
	_, host, _ := strings.Cut(storeURL, "://")
	return client{t: t, url: url, host: host, sign: s3test.Root.Sign, transport: transport}
}

func (c client) with(sign func(*http.Request)) client {
	c.sign = sign
	return c
}

// unsignedRange signs like a presigned URL to which a client adds a Range.
func unsignedRange(r *http.Request) {
	header := r.Header
	r.Header = http.Header{}
	s3test.Root.Presign(r)
	r.Header = header
}

// request takes headers as pairs of name and value.
func (c client) request(method, target string, body []byte, header ...string) *http.Request {
	r := must(http.NewRequest(method, c.url+target, bytes.NewReader(body)))
	r.Host = c.host
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	c.sign(r)
	return r
}

type result struct {
	status int
	header http.Header
	body   []byte
	err    error
}

// String has what must be equal with and without the proxy.
func (r result) String() string {
	if r.status/100 != 2 {
		return fmt.Sprint(r.status, r.err)
	}
	s := fmt.Sprintf("%d %v: %d bytes, crc %x", r.status, r.err, len(r.body), crc32.ChecksumIEEE(r.body))
	const names = "Etag Content-Length Content-Range Content-Type Content-Encoding X-Amz-Meta-Note"
	for name := range strings.FieldsSeq(names) {
		s += fmt.Sprintf(", %s %s", name, r.header.Get(name))
	}
	return s
}

func readAll(resp *http.Response, err error) result {
	if err != nil {
		return result{err: err}
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	return result{resp.StatusCode, resp.Header, body, err}
}

func (c client) do(method, target string, body []byte, header ...string) result {
	return readAll(c.transport.RoundTrip(c.request(method, target, body, header...)))
}

func (c client) ok(method, target string, body []byte, header ...string) result {
	c.t.Helper()
	got := c.do(method, target, body, header...)
	if got.status/100 != 2 || got.err != nil {
		c.t.Fatalf("%s %s: %v %.300s", method, target, got, got.body)
	}
	return got
}

// get wants these bytes.
func (c client) get(target string, want []byte, header ...string) result {
	c.t.Helper()
	got := c.do("GET", target, nil, header...)
	if got.err != nil || !bytes.Equal(got.body, want) {
		c.t.Errorf("GET %s %q: %v; want %d bytes, crc %x", target, header, got, len(want), crc32.ChecksumIEEE(want))
	}
	return got
}

// open returns a response whose body is not read yet.
func (c client) open(target string, header ...string) *http.Response {
	resp := must(c.transport.RoundTrip(c.request("GET", target, nil, header...)))
	c.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func rangeOf(start, end int) string { return fmt.Sprintf("bytes=%d-%d", start, end-1) }

// encodeChunks returns a body in aws-chunked.
func encodeChunks(b []byte, size int, extension, trailer string) []byte {
	var out []byte
	for ; len(b) > 0; b = b[min(size, len(b)):] {
		out = fmt.Appendf(out, "%x%s\r\n%s\r\n", min(size, len(b)), extension, b[:min(size, len(b))])
	}
	return fmt.Appendf(out, "0%s\r\n%s\r\n", extension, trailer)
}

func chunkedHeader(n int) []string {
	return []string{
		"X-Amz-Content-Sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "Content-Encoding", "aws-chunked",
		"X-Amz-Decoded-Content-Length", fmt.Sprint(n),
	}
}

// multipart is an upload in progress.
type multipart struct {
	path, id string
	etags    map[int]string
}

func (c client) create(path string) *multipart {
	c.t.Helper()
	var created struct {
		ID string `xml:"UploadId"`
	}
	if err := xml.Unmarshal(c.ok("POST", path+"?uploads=", nil).body, &created); err != nil {
		c.t.Fatal(err)
	}
	return &multipart{path, created.ID, map[int]string{}}
}

func (c client) part(m *multipart, number int, b []byte) {
	c.t.Helper()
	target := fmt.Sprintf("%s?partNumber=%d&uploadId=%s", m.path, number, m.id)
	m.etags[number] = c.ok("PUT", target, b).header.Get("Etag")
}

func (c client) complete(m *multipart, numbers ...int) result {
	list := "<CompleteMultipartUpload>"
	for _, n := range numbers {
		list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", n, m.etags[n])
	}
	return c.do("POST", m.path+"?uploadId="+m.id, []byte(list+"</CompleteMultipartUpload>"))
}

// rig is a fake store behind a proxy. Its own client goes through the proxy.
type rig struct {
	client
	direct   client
	store    *s3test.Server
	settings Store
	cache    *Cache
	meter    Meter
	hook     atomic.Pointer[http.HandlerFunc] // handles the store's requests, if set
	active   atomic.Int64                     // requests in the proxy

	mu      sync.Mutex
	sizes   map[string]int64 // as reported
	uploads map[string]bool
}

func newRig(t testing.TB, maxBytes int64) *rig {
	r := &rig{store: s3test.New(), sizes: map[string]int64{}, uploads: map[string]bool{}}
	r.intercept(r.store.ServeHTTP)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		(*r.hook.Load())(w, in)
	}))
	t.Cleanup(server.Close)
	r.start(t, server.URL, maxBytes)
	return r
}

func (r *rig) start(t testing.TB, url string, maxBytes int64) {
	r.settings, r.direct = Store{Name: "store", URL: url, Tenants: []string{"*"}}, newClient(t, url, url)
	changed := func(key string, n int64, upload bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.sizes[key], r.uploads[key] = n, upload; n == 0 {
			delete(r.sizes, key)
		}
	}
	r.cache = must(New(Config{Dir: t.TempDir(), MaxBytes: maxBytes}, Deps{Changed: changed}))
	t.Cleanup(func() {
		r.audit()
		if err := r.cache.Close(); err != nil {
			t.Error(err)
		}
	})
	r.t = t
	r.client = r.tenant("acme")
}

func (r *rig) tenant(name string) client {
	h := must(r.cache.Handler(name, r.settings, &r.meter, "store.test"))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		r.active.Add(1)
		defer r.active.Add(-1)
		h.ServeHTTP(w, in)
	}))
	r.t.Cleanup(server.Close)
	return newClient(r.t, server.URL, r.settings.URL)
}

func (r *rig) intercept(h http.HandlerFunc) { r.hook.Store(&h) }

// rewrite lets change edit each response of the store.
func (r *rig) rewrite(change func(*http.Request, *httptest.ResponseRecorder)) {
	r.intercept(func(w http.ResponseWriter, in *http.Request) {
		recorded := httptest.NewRecorder()
		r.store.ServeHTTP(recorded, in)
		change(in, recorded)
		maps.Copy(w.Header(), recorded.Header())
		w.WriteHeader(recorded.Code)
		_, _ = recorded.Body.WriteTo(w) // the proxy may have closed the connection
	})
}

func keyOf(key string) string { return api.S3Key("acme", "store", "bucket", key) }

// size returns what was last reported for an object of the bucket "bucket".
func (r *rig) size(key string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sizes[keyOf(key)]
}

func (r *rig) wantSize(key string, want int) {
	r.t.Helper()
	if got := r.size(key); got != int64(want) {
		r.t.Errorf("%s has %d bytes in the cache, want %d", key, got, want)
	}
}

// wantUse checks the counts since its last call.
func (r *rig) wantUse(hits, misses int64) api.S3Use {
	r.t.Helper()
	use, _ := r.meter.Take()
	if use.Hits != hits || use.Misses != misses {
		r.t.Errorf("%+v, want %d hits and %d misses", use, hits, misses)
	}
	return use
}

// audit checks, once the proxy is idle, that the entries, the reports and the files agree.
func (r *rig) audit() {
	r.t.Helper()
	c := r.cache
	polltest.Until(r.t, "the proxy is idle", func() bool { return r.active.Load() == 0 })
	c.mu.Lock()
	sizes, total, files := map[string]int64{}, int64(0), 0
	for key, e := range c.entries {
		var segments []*segment
		if e.content != nil {
			segments = append(segments, e.content.segments...)
		}
		for i, s := range segments {
			if i > 0 && s.start < segments[i-1].end() {
				r.t.Errorf("segments overlap at %d", s.start)
			}
		}
		for _, u := range e.uploads {
			for _, p := range u.parts {
				segments = append(segments, p.segment)
			}
		}
		for _, s := range segments {
			sizes[key], total, files = sizes[key]+max(s.length, minCharge), total+max(s.length, minCharge), files+1
		}
		if sizes[key] > c.cfg.MaxBytes/entryShare || sizes[key] == 0 && len(e.uploads) == 0 {
			r.t.Errorf("an entry has %d bytes", sizes[key])
		}
	}
	if c.bytes != total || c.transfers != 0 {
		r.t.Errorf("%d bytes and %d transfers, want %d and 0", c.bytes, c.transfers, total)
	}
	c.mu.Unlock()
	polltest.Until(r.t, "reports and files match the entries", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		found, _ := os.ReadDir(c.cfg.Dir) // a test may have removed it
		return maps.Equal(r.sizes, sizes) && len(found) == files
	})
}
