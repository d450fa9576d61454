package s3cache

import (
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// read handles GET and HEAD.
func (p *proxy) read(r *request) (*http.Response, error) {
	cacheable := r.key != "" && r.plain && r.operation == "" && r.ContentLength == 0
	if cacheable {
		p.cache.awaitUploads(r.Context(), r.key)
	}
	start := time.Now()
	var resp *http.Response
	var err error
	// A request that signs Range is sent unchanged, and learn replaces the response's body. A conditional request would
	// be cheaper, but some stores send 304 before they check permissions.
	if cacheable && r.Method == http.MethodGet && !r.signs("range") && p.cache.holds(r) {
		// One byte comes with all of the object's headers. A store that ignores ranges sends 200, which is relayed.
		if resp, err = p.send(r, "Range", "bytes=0-0"); err == nil && resp.StatusCode != http.StatusOK {
			if resp = p.fromCache(r, resp); resp != nil {
				return resp, nil
			}
		}
	}
	if resp == nil && err == nil {
		resp, err = p.send(r)
	}
	switch {
	case err != nil:
		return nil, err
	case cacheable && !hasAppendedMD5(resp):
		p.learn(r, resp, start)
	default:
		p.countMiss(r, resp, start)
	}
	return resp, nil
}

// holds reports whether the bytes that a request asks for are cached, of any version.
func (c *Cache) holds(r *request) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[r.key]
	if e == nil || e.content == nil || e.content.target != r.target {
		return false
	}
	want, ok := parseRange(r.Header.Get("Range"), e.content.size)
	return ok && e.content.covering(want) != nil
}

// fromCache consumes the store's response to a probe. It returns a hit if the store has sent a byte of the cached
// version, and otherwise nil.
func (p *proxy) fromCache(r *request, probe *http.Response) *http.Response {
	_, _ = io.CopyN(io.Discard, probe.Body, minCharge) // so that the connection is kept
	_ = probe.Body.Close()
	v, _, described := describe(r.target, probe)
	want, satisfiable := parseRange(r.Header.Get("Range"), v.size)
	if !described || !satisfiable {
		return nil
	}
	segments := p.cache.pin(r.key, v, want)
	if segments == nil {
		return nil
	}
	p.cache.report(r.key, false)
	resp := &http.Response{
		StatusCode: http.StatusOK, Header: probe.Header, ContentLength: want.length(),
		Body: &hit{proxy: p, request: r, version: v, want: want, segments: segments},
	}
	maps.DeleteFunc(resp.Header, func(name string, _ []string) bool {
		return name == "Content-Range" || name == "Content-Md5" || strings.HasPrefix(name, "X-Amz-Checksum-")
	})
	resp.Header.Set("Content-Length", strconv.FormatInt(resp.ContentLength, 10))
	if r.Header.Get("Range") != "" {
		resp.StatusCode = http.StatusPartialContent
		resp.Header.Set("Content-Range", want.contentRange(v.size))
	}
	return resp
}

// learn updates the cache from the store's response to a read. It may replace the response's body.
func (p *proxy) learn(r *request, resp *http.Response, start time.Time) {
	c := p.cache
	v, got, ok := describe(r.target, resp)
	if !ok || v.size < api.LocalityBytes || r.Method == http.MethodHead {
		if s := resp.StatusCode; ok || s == http.StatusOK || s == http.StatusNotFound {
			c.forget(r.key, func(o *content) bool { return o.confirm(v) })
		}
		p.countMiss(r, resp, start)
		return
	}
	held, fill := c.admit(r.tenant, r.key, v, got)
	if held != nil { // the store has begun to send what is here, or what another request is downloading
		_ = resp.Body.Close()
		resp.Body = &hit{proxy: p, request: r, version: v, want: got, segments: held}
		c.report(r.key, false)
		return
	}
	if fill != nil {
		resp.Body = &download{body: resp.Body, key: r.key, filler: c.newFiller(fill), skip: fill.start - got.start}
	}
	p.countMiss(r, resp, start)
}

// countMiss meters a response, if it has bytes of an object.
func (p *proxy) countMiss(r *request, resp *http.Response, start time.Time) {
	if r.Method != http.MethodGet || resp.StatusCode/100 != 2 || resp.Header.Get("Etag") == "" {
		return
	}
	p.meter.add(api.S3Use{Misses: 1})
	done := p.meter.downloading(start)
	resp.Body = &tap{
		body: meteredBody{resp.Body, p.meter}, end: done,
		see: func(b []byte) { p.meter.add(api.S3Use{DownloadedBytes: int64(len(b))}) },
	}
}

// download is a response's body that fills a segment while the function reads it.
type download struct {
	body   io.ReadCloser
	key    string
	filler *filler // nil after it has failed
	skip   int64   // bytes before the segment
}

func (d *download) Read(p []byte) (int, error) {
	if d.filler == nil {
		return d.body.Read(p)
	}
	s := d.filler.segment
	s.paused.Store(false)
	defer s.paused.Store(true)
	n, err := d.body.Read(p)
	skipped := min(d.skip, int64(n))
	d.skip -= skipped
	if d.filler.write(p[skipped:n]); err != nil || d.filler.failed() {
		d.finish()
	}
	return n, err
}

func (d *download) Close() error {
	d.finish()
	return d.body.Close()
}

func (d *download) finish() {
	if f := d.filler; f != nil {
		if f.close(); f.failed() {
			f.cache.discard(d.key, f.segment)
		}
		d.filler = nil
	}
}
