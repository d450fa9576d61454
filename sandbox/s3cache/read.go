package s3cache

import (
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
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
	if cacheable && r.Method == http.MethodGet {
		if h := p.lookup(r); h != nil {
			if resp, err = p.validate(r, h); resp != nil && resp.Body == io.ReadCloser(h) {
				return resp, nil
			}
			_ = h.Close()
		}
	}
	if resp == nil && err == nil {
		resp, err = p.send(r)
	}
	switch {
	case err != nil:
		return nil, err
	case cacheable:
		p.learn(r, resp, start)
	default:
		p.countMiss(r, resp, start)
	}
	return resp, nil
}

// lookup returns the cached bytes that a request asks for, or nil. They are not yet authorized.
func (p *proxy) lookup(r *request) *hit {
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[r.key]
	if e == nil || e.content == nil || e.content.target != r.target {
		return nil
	}
	o := e.content
	want, ok := parseRange(r.Header.Get("Range"), o.size)
	// MinIO can send 304 beside a wrong If-Match.
	if match := r.Header.Get("If-Match"); !ok || match != "" && match != o.etag && `"`+match+`"` != o.etag {
		return nil
	}
	// A probe must not add a signed header: that could make a signature valid which allows only the probe.
	if r.signs("range") && (r.signs("if-modified-since") || !slices.Contains(o.readers, r.accessKey)) {
		return nil
	}
	segments := c.pinLocked(o, want)
	if segments == nil {
		return nil
	}
	return &hit{proxy: p, request: r, version: o.version, want: want, segments: segments, header: o.header}
}

// validate asks the store whether the request may have h. It returns a response with h as its body, or the store's own
// response to the request, or nil if the request must be sent unchanged.
func (p *proxy) validate(r *request, h *hit) (*http.Response, error) {
	if r.signs("range") {
		return p.revalidate(r, h)
	}
	// One byte comes with all of the object's current headers, which a 304 lacks.
	resp, err := p.send(r, "Range", "bytes=0-0")
	if err != nil || resp.StatusCode == http.StatusOK { // the store ignores ranges
		return resp, err
	}
	drain(resp)
	if v, _, ok := describe(r.target, resp); !ok || v != h.version {
		return nil, nil
	}
	p.cache.remember(r, h.version, resp.Header)
	return h.respond(resp.Header), nil
}

// revalidate is for a signed Range, which the proxy cannot change. A 304 is weaker than a byte of the object: some
// releases of MinIO send it before they check permissions, and it lacks the metadata. So it counts only for an access
// key to which the store has sent the object's headers, and only if the object has not been written since.
// If-None-Match would not tell that: the 304 of SeaweedFS has an ETag, but no Last-Modified.
func (p *proxy) revalidate(r *request, h *hit) (*http.Response, error) {
	resp, err := p.send(r, "If-Modified-Since", h.header.Get("Last-Modified"))
	if err != nil || resp.StatusCode == http.StatusPartialContent {
		return resp, err
	}
	drain(resp)
	if resp.StatusCode != http.StatusNotModified || resp.Header.Get("Etag") != h.etag ||
		rewritten(resp.Header, h.header) {
		return nil, nil
	}
	header := h.header.Clone()
	resp.Header.Del("Content-Type") // if there is one, it is not the object's
	maps.Copy(header, resp.Header)
	return h.respond(header), nil
}

// rewritten reports whether a response shows that an object has been written since an earlier one.
func rewritten(now, earlier http.Header) bool {
	differs := func(name string) bool { return now.Get(name) != "" && now.Get(name) != earlier.Get(name) }
	return differs("Last-Modified") || differs("X-Amz-Version-Id")
}

// settled reports whether any later write will change a response's Last-Modified, which counts whole seconds.
func settled(h http.Header) bool {
	now, _ := http.ParseTime(h.Get("Date")) // zero if it is missing
	modified, err := http.ParseTime(h.Get("Last-Modified"))
	return err == nil && now.After(modified)
}

// drain closes a response. It reads a short one first, so that its connection is kept.
func drain(resp *http.Response) {
	_, _ = io.CopyN(io.Discard, resp.Body, minCharge)
	_ = resp.Body.Close()
}

// respond returns the response of a hit, given the store's headers for other bytes of the object.
func (h *hit) respond(header http.Header) *http.Response {
	maps.DeleteFunc(header, func(name string, _ []string) bool {
		return name == "Content-Range" || name == "Content-Md5" || strings.HasPrefix(name, "X-Amz-Checksum-")
	})
	resp := &http.Response{StatusCode: http.StatusOK, Header: header, ContentLength: h.want.length(), Body: h}
	header.Set("Content-Length", strconv.FormatInt(resp.ContentLength, 10))
	if h.request.Header.Get("Range") != "" {
		resp.StatusCode = http.StatusPartialContent
		header.Set("Content-Range", h.want.contentRange(h.size))
	}
	h.proxy.cache.report(h.request.key, false)
	return resp
}

// learn updates the cache from the store's response to a read. It may replace the response's body.
func (p *proxy) learn(r *request, resp *http.Response, start time.Time) {
	c := p.cache
	v, got, ok := describe(r.target, resp)
	if !ok || v.size < api.LocalityBytes || r.Method == http.MethodHead {
		if s := resp.StatusCode; ok || s == http.StatusOK || s == http.StatusNotFound {
			c.forget(r.key, func(o *content) bool { return o.version == v })
		}
		// With KMS, a HEAD needs fewer permissions than a GET.
		if ok && !strings.HasPrefix(resp.Header.Get("X-Amz-Server-Side-Encryption"), "aws:kms") {
			c.remember(r, v, resp.Header)
		}
		p.countMiss(r, resp, start)
		return
	}
	held, fill := c.admit(r.key, v, got)
	c.remember(r, v, resp.Header)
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
		body: resp.Body, end: done,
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

const (
	// maxReaders limits the access keys that an entry remembers. The oldest goes.
	maxReaders = 8
	// maxMetadataBytes limits the headers that an entry remembers. With more, signed ranges are not validated by 304.
	maxMetadataBytes = 8 << 10
)

// metadataRE matches the headers that change only when an object is written, and are the same for all readers.
var metadataRE = regexp.MustCompile(`^(Accept-Ranges|Cache-Control|Content-(Disposition|Encoding|Language|Type)|` +
	`Expires|Last-Modified|X-Amz-(Meta-.*|Server-Side-Encryption.*|Storage-Class|Version-Id|Website-Redirect.*))$`)

// remember notes that the store has sent these headers of a version to the request's access key.
func (c *Cache) remember(r *request, v version, header http.Header) {
	metadata, size := http.Header{}, 0
	for name, values := range header {
		if metadataRE.MatchString(name) {
			metadata[name], size = slices.Clone(values), size+len(name)+len(strings.Join(values, ","))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[r.key]
	if e == nil || e.content == nil || e.content.version != v {
		return
	}
	o := e.content
	if size > maxMetadataBytes || !settled(header) {
		o.header, o.readers = nil, nil
		return
	}
	if rewritten(metadata, o.header) { // its permissions may have changed, too
		o.readers = nil
	}
	if o.header = metadata; r.accessKey != "" && !slices.Contains(o.readers, r.accessKey) {
		o.readers = append(o.readers[max(0, len(o.readers)+1-maxReaders):], r.accessKey)
	}
}
