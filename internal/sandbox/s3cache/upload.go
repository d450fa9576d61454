package s3cache

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// maxMultiparts limits the multipart uploads that the cache tracks. The oldest then continues uncached.
	maxMultiparts = 256
	// multipartIdleTimeout is when a multipart upload without a new part counts as abandoned.
	multipartIdleTimeout = 10 * time.Minute
	// acceptTimeout limits how long a read waits for the store to accept an upload that it has received in full.
	acceptTimeout = 2 * time.Second
)

// upload has the parts of an object that the store has not accepted yet. A single PUT has one part. Cache.mu guards it.
type upload struct {
	entry      *entry
	target, id string // id is empty for a single PUT
	parts      map[int]*part
	used       time.Time
	sent       bool          // the store has all of it, and may have sent events
	done       chan struct{} // closed when it leaves its entry
}

type part struct {
	*segment
	etag string // without quotes; empty until the store has accepted the part
}

// listedPart is a part in a request that completes an upload.
type listedPart struct {
	PartNumber int
	ETag       string
}

func (u *upload) ended() bool { return !slices.Contains(u.entry.uploads, u) }

// begin tracks a new upload. It takes no space before its first part.
func (c *Cache) begin(r *request, id string) *upload {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id != "" && len(c.multiparts) >= maxMultiparts {
		c.abandonLocked(c.multiparts[0])
	}
	e := c.entryLocked(r.tenant, r.key)
	u := &upload{
		entry: e, target: r.target, id: id, parts: map[int]*part{}, used: time.Now(), done: make(chan struct{}),
	}
	if e.uploads = append(e.uploads, u); id != "" {
		c.multiparts = append(c.multiparts, u)
	}
	return u
}

// multipart returns the upload that a request belongs to, or nil.
func (c *Cache) multipart(r *request) *upload {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range c.multiparts {
		if u.entry.key == r.key && u.target == r.target && u.id == r.query.Get("uploadId") {
			return u
		}
	}
	return nil
}

// addPart reserves a part, in place of an earlier one with its number. If it does not fit, it ends the upload.
func (c *Cache) addPart(u *upload, number int, length int64) *part {
	c.mu.Lock()
	e, before := u.entry, u.entry.bytes
	var p *part
	if !u.ended() {
		if old := u.parts[number]; old != nil {
			c.dischargeLocked(e, old.segment)
			delete(u.parts, number)
		}
		if limit := c.cfg.MaxBytes / entryShare; length <= limit && length > limit-e.bytes {
			c.setContentLocked(e, nil) // which this upload is about to overwrite
		}
		if len(u.parts) < maxSegments {
			if s := c.reserveLocked(e, length, entryShare); s != nil {
				p = &part{segment: s}
				u.parts[number], u.used = p, time.Now()
			}
		}
		if p == nil {
			c.endLocked(u)
		}
	}
	changed := p != nil || e.bytes != before
	c.mu.Unlock()
	if changed {
		c.report(e.key, false)
	}
	return p
}

func (c *Cache) acceptPart(u *upload, p *part, etag string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.etag, u.used = strings.Trim(etag, `"`), time.Now()
}

func (c *Cache) setSent(u *upload, sent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u.sent = sent
}

// accepted is what the store says about a complete upload.
type accepted struct {
	list []listedPart
	etag string
	date string // of its response
}

// finish ends an upload. If the store has accepted it and all listed parts are here, they become the entry's content.
// a is nil for an upload that has failed.
func (c *Cache) finish(u *upload, a *accepted) {
	c.mu.Lock()
	e, before := u.entry, u.entry.bytes
	var o *content
	if !u.ended() {
		if a != nil {
			o = u.join(a.list, a.etag, unixTime(a.date))
			c.setContentLocked(e, o)
		}
		c.endLocked(u)
	}
	changed := o != nil || e.bytes != before
	c.mu.Unlock()
	if changed {
		c.report(e.key, o != nil)
	}
}

// join takes the listed parts out of the upload. It returns nil unless they are certainly the object with this ETag:
// another node may have uploaded a part again, and not every store compares the ETags in the list.
func (u *upload) join(list []listedPart, etag string, date int64) *content {
	o := &content{target: u.target, etag: etag, modified: date, uploaded: true}
	sums := md5.New()
	for i, listed := range list {
		p := u.parts[listed.PartNumber]
		if p == nil || p.etag == "" || p.etag != strings.Trim(listed.ETag, `"`) ||
			i > 0 && listed.PartNumber <= list[i-1].PartNumber {
			return nil
		}
		sum, _ := hex.DecodeString(p.etag) // if it is no MD5, the comparison below fails
		sums.Write(sum)
		p.start, o.size, o.segments = o.size, o.size+p.length, append(o.segments, p.segment)
	}
	if o.size < api.LocalityBytes || u.id != "" && etag != fmt.Sprintf(`"%x-%d"`, sums.Sum(nil), len(list)) {
		return nil
	}
	for _, listed := range list {
		delete(u.parts, listed.PartNumber)
	}
	return o
}

// endLocked removes an upload from its entry.
func (c *Cache) endLocked(u *upload) {
	for _, p := range u.parts {
		c.dischargeLocked(u.entry, p.segment)
	}
	is := func(other *upload) bool { return other == u }
	u.parts, u.entry.uploads = nil, slices.DeleteFunc(u.entry.uploads, is)
	c.multiparts = slices.DeleteFunc(c.multiparts, is)
	close(u.done)
	c.pruneLocked(u.entry)
}

func (c *Cache) abandonLocked(u *upload) {
	c.endLocked(u)
	c.reportLaterLocked(u.entry.key)
}

// expire ends the multipart uploads that are abandoned.
func (c *Cache) expire(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range slices.Clone(c.multiparts) {
		if now.Sub(u.used) >= multipartIdleTimeout {
			c.abandonLocked(u)
		}
	}
}

// awaitUploads waits for the responses to uploads that the store has received in full. The store's bucket event can
// overtake them.
func (c *Cache) awaitUploads(ctx context.Context, key string) {
	var pending []*upload
	c.mu.Lock()
	if e := c.entries[key]; e != nil {
		pending = slices.DeleteFunc(slices.Clone(e.uploads), func(u *upload) bool { return !u.sent })
	}
	c.mu.Unlock()
	if len(pending) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	for _, u := range pending {
		select {
		case <-u.done:
		case <-ctx.Done():
		}
	}
}
