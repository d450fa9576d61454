package s3cache

import (
	"path/filepath"
	"slices"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// At each of these limits, requests pass uncached.
const (
	// entryShare: one entry gets at most MaxBytes/entryShare.
	entryShare = 2
	// partialShare applies instead to an object that can never fit, so that reading all its ranges evicts little.
	partialShare = 16
	// overcommit: all entries get at most overcommit*MaxBytes. The node evicts only after a reservation.
	overcommit = 2
	// maxSegments limits the ranges of an entry, and the parts of an upload.
	maxSegments = 1024
	// maxTransfers limits the requests that use the cache at once. Each has one open file and one block in memory.
	maxTransfers = 512
)

// entry is all that the node is charged for under one key. Cache.mu guards it, and its content and uploads.
type entry struct {
	key     string
	tenant  string
	bytes   int64
	content *content // may be nil
	uploads []*upload
}

// version identifies the bytes of an object.
type version struct {
	target string // see request.target
	etag   string
	size   int64
	// modified is Last-Modified in Unix seconds, or 0. SeaweedFS keeps the ETag of an object that is changed in place.
	modified int64
}

// content is what is cached of one version.
type content struct {
	version
	segments []*segment // sorted and disjoint; some may still be written
	// uploaded: modified is only an upper bound, the Date of the response to an upload, which has no Last-Modified.
	uploaded bool
}

// confirm reports whether o is the version that the store has described. After an upload, the first match tells o its
// Last-Modified.
func (o *content) confirm(v version) bool {
	own := o.version
	if o.uploaded {
		own.modified = min(own.modified, v.modified)
	}
	if own == v {
		o.version, o.uploaded = v, false
	}
	return own == v
}

// covering returns the segments that hold all of want, or nil.
func (o *content) covering(want span) []*segment {
	var found []*segment
	next := want.start
	for _, s := range o.segments {
		if s.start <= next && next < s.end() {
			if found, next = append(found, s), s.end(); next >= want.end {
				return found
			}
		}
	}
	return nil
}

// missing returns want without the parts at its start and at its end that are cached.
func (o *content) missing(want span) span {
	for _, s := range o.segments {
		if s.start <= want.start && want.start < s.end() {
			want.start = s.end()
		}
	}
	for _, s := range slices.Backward(o.segments) {
		if s.start < want.end && want.end <= s.end() {
			want.end = s.start
		}
	}
	return want
}

func (c *Cache) entryLocked(tenant, key string) *entry {
	if c.entries[key] == nil {
		c.entries[key] = &entry{key: key, tenant: tenant}
	}
	return c.entries[key]
}

func (c *Cache) pruneLocked(e *entry) {
	if e.content == nil && len(e.uploads) == 0 {
		delete(c.entries, e.key)
	}
}

// setContentLocked replaces an entry's content with o, which may be nil.
func (c *Cache) setContentLocked(e *entry, o *content) {
	if e.content != nil {
		for _, s := range e.content.segments {
			c.dischargeLocked(e, s)
		}
	}
	e.content = o
	c.pruneLocked(e)
}

// reserveLocked charges an entry for a new segment, if it then has at most MaxBytes/share. The caller must pass the
// result to a new filler, unless it is nil.
func (c *Cache) reserveLocked(e *entry, length, share int64) *segment {
	charge := max(length, minCharge)
	if c.closed || c.transfers >= maxTransfers || charge > c.cfg.MaxBytes/share-e.bytes ||
		(c.bytes+charge)/overcommit > c.cfg.MaxBytes {
		return nil
	}
	c.transfers++
	c.files++
	e.bytes, c.bytes = e.bytes+charge, c.bytes+charge
	return newSegment(filepath.Join(c.cfg.Dir, strconv.FormatInt(c.files, 10)), length)
}

// dischargeLocked uncharges a segment from its entry. Its file stays until the requests that use it are done.
func (c *Cache) dischargeLocked(e *entry, s *segment) {
	charge := max(s.length, minCharge)
	e.bytes, c.bytes = e.bytes-charge, c.bytes-charge
	c.unrefLocked(s)
}

func (c *Cache) unrefLocked(s *segment) {
	if s.refs.Add(-1) == 0 {
		c.trash = append(c.trash, s.path)
		c.wakeJanitor()
	}
}

// release ends a request's use of segments.
func (c *Cache) release(segments ...*segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transfers--
	for _, s := range segments {
		c.unrefLocked(s)
	}
}

// forget removes an entry's content, unless keep is true for it. Uploads continue.
func (c *Cache) forget(key string, keep func(*content) bool) {
	c.mu.Lock()
	e := c.entries[key]
	gone := e != nil && e.content != nil && (keep == nil || !keep(e.content))
	if gone {
		c.setContentLocked(e, nil)
	}
	c.mu.Unlock()
	if gone {
		c.report(key, false)
	}
}

// discard removes a segment that is incomplete or damaged from an entry's content.
func (c *Cache) discard(key string, s *segment) {
	c.mu.Lock()
	e := c.entries[key]
	found := e != nil && e.content != nil && slices.Contains(e.content.segments, s)
	if found {
		c.removeLocked(e, func(other *segment) bool { return other == s })
		if len(e.content.segments) == 0 {
			c.setContentLocked(e, nil)
		}
	}
	c.mu.Unlock()
	if found {
		c.report(key, false)
	}
}

func (c *Cache) removeLocked(e *entry, which func(*segment) bool) {
	e.content.segments = slices.DeleteFunc(e.content.segments, func(s *segment) bool {
		remove := which(s)
		if remove {
			c.dischargeLocked(e, s)
		}
		return remove
	})
}

// pin returns the segments that hold the bytes want of version v, or nil. The caller must release them.
func (c *Cache) pin(key string, v version, want span) []*segment {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; e != nil && e.content != nil && e.content.confirm(v) {
		return c.pinLocked(e.content, want)
	}
	return nil
}

func (c *Cache) pinLocked(o *content, want span) []*segment {
	segments := o.covering(want)
	if segments == nil || c.transfers >= maxTransfers {
		return nil
	}
	c.transfers++
	for _, s := range segments {
		s.refs.Add(1)
	}
	return segments
}

// admit decides about a response with the bytes got of version v. If they are cached, or being downloaded, it returns
// their segments, pinned. Otherwise it may return a segment to fill.
func (c *Cache) admit(tenant, key string, v version, got span) (held []*segment, fill *segment) {
	c.mu.Lock()
	e := c.entryLocked(tenant, key)
	before := e.bytes
	if e.content == nil || !e.content.confirm(v) {
		c.setContentLocked(e, &content{version: v})
	}
	if gap := e.content.missing(got); gap.length() > 0 {
		fill = c.addLocked(e, gap)
	} else if got.length() >= api.LocalityBytes { // a smaller body is in flight already, and not worth a new connection
		held = c.pinLocked(e.content, got)
	}
	if len(e.content.segments) == 0 {
		c.setContentLocked(e, nil)
	}
	changed := fill != nil || e.bytes != before
	c.mu.Unlock()
	if changed {
		c.report(key, false)
	}
	return held, fill
}

// addLocked reserves a segment of an entry's content. It replaces those that lie within it.
func (c *Cache) addLocked(e *entry, gap span) *segment {
	o, share := e.content, int64(entryShare)
	if o.size > c.cfg.MaxBytes/entryShare {
		share = partialShare
	}
	if gap.length() > c.cfg.MaxBytes/share {
		return nil
	}
	c.removeLocked(e, func(s *segment) bool { return gap.start <= s.start && s.start < gap.end })
	if len(o.segments) >= maxSegments {
		return nil
	}
	s := c.reserveLocked(e, gap.length(), share)
	if s != nil {
		s.start = gap.start
		i := 0
		for i < len(o.segments) && o.segments[i].start < s.start {
			i++
		}
		o.segments = slices.Insert(o.segments, i, s)
	}
	return s
}
