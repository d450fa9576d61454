package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Objects stores the artifacts and input objects of tenants.
type Objects struct {
	store    objectstore.Store
	access   AccessStore
	linked   func(context.Context) error // see Deps; may be nil
	space    func() error                // see Deps.CheckSpace
	maxBytes int64                       // of an object
	pacer    httpio.Pacer
	stats    statCache
}

// IsDigest reports whether s is a SHA-256 in lower-case hex.
func IsDigest(s string) bool { return len(s) == 64 && strings.Trim(s, "0123456789abcdef") == "" }

// StoreArtifact stores body, whose SHA-256 must be digest. If the tenant has that artifact, body may stay unread.
func (o *Objects) StoreArtifact(ctx context.Context, tenant, digest string,
	body io.Reader) (size int64, created bool, err error) {
	if o.linked != nil { // the hub keeps all artifacts
		if err := o.linked(ctx); err != nil {
			return 0, false, err
		}
	}
	key := objectstore.ArtifactKey(tenant, digest)
	if info, err := o.store.Stat(ctx, key); err == nil {
		return info.Bytes, false, nil
	}
	info, err := o.create(ctx, key, body)
	if errors.Is(err, api.ErrExists) { // another upload was faster; equal names mean equal bytes
		return info.Bytes, false, nil
	}
	return info.Bytes, err == nil, err
}

// checkSpace fails while the disks are too full for uploads and asynchronous calls.
func (o *Objects) checkSpace() error {
	if o.space == nil {
		return nil
	}
	if err := o.space(); err != nil {
		return fmt.Errorf("%w: uploads, deployments and asynchronous calls are rejected until space is freed", err)
	}
	return nil
}

// create stores an upload. It also fails if the upload itself fills the disk, and the store then removes its bytes.
func (o *Objects) create(ctx context.Context, key string, body io.Reader) (objectstore.Info, error) {
	if err := o.checkSpace(); err != nil {
		return objectstore.Info{}, err
	}
	exists := untilDeleted(o.access, objectstore.TenantOf(key))
	r := &checkedReader{r: body, check: func() error { return cmp.Or(o.checkSpace(), exists()) }}
	info, err := o.store.Create(ctx, key, r)
	if errors.Is(err, api.ErrNoSpace) || errors.Is(err, api.ErrDenied) {
		err = cmp.Or(r.err, err) // without the store's prefix
	}
	return info, err
}

// checkedReader calls check before each read.
type checkedReader struct {
	r     io.Reader
	check func() error
	err   error // of the last check
}

func (c *checkedReader) Read(p []byte) (int, error) {
	if c.err = c.check(); c.err != nil {
		return 0, c.err
	}
	return c.r.Read(p)
}

// putArtifact stores a function's artifact. Its name is its SHA-256.
func (o *Objects) putArtifact(w http.ResponseWriter, r *http.Request, c Caller) error {
	digest := r.PathValue("digest")
	if !IsDigest(digest) {
		return fmt.Errorf("%w: artifact name %q: want its SHA-256 in lower-case hex", api.ErrInvalid, digest)
	}
	if r.ContentLength > api.MaxLayerBytes {
		return fmt.Errorf("%w: artifact of %d bytes: want at most %d",
			api.ErrTooLarge, r.ContentLength, int64(api.MaxLayerBytes))
	}
	up := newUpload(w, r, c, "artifact", api.MaxLayerBytes)
	// The store never holds wrong bytes under an artifact's name, not even for a moment.
	body := &httpio.Verifier{ReadCloser: up, Length: -1, Mismatch: func(sum []byte) error {
		return fmt.Errorf("%w: the artifact's SHA-256 is %x, not %s as its name says", api.ErrInvalid, sum, digest)
	}}
	_, _ = hex.Decode(body.Want[:], []byte(digest)) // IsDigest has checked it
	size, created, err := o.StoreArtifact(r.Context(), c.Tenant, digest, body)
	if up.rejected {
		return nil
	}
	if err := cmp.Or(body.Err, err); err != nil {
		return err
	}
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	return o.pacer.JSON(w, status, map[string]any{"artifact": digest, "bytes": size})
}

// upload is a body on its way to the store. If the body is too large, the caller gets the error at once. Without this,
// the caller would wait until the store has removed the first part, which takes seconds for a gigabyte.
type upload struct {
	io.ReadCloser
	reject   func()
	rejected bool // the error has been sent
}

func newUpload(w http.ResponseWriter, r *http.Request, c Caller, what string, limit int64) *upload {
	return &upload{ReadCloser: http.MaxBytesReader(w, r.Body, limit), reject: func() {
		writeError(w, c.RequestID, fmt.Errorf("%w: %s of more than %d bytes, its limit", api.ErrTooLarge, what, limit))
		_ = http.NewResponseController(w).Flush() // fails only if the caller has disconnected
		httpio.Drain(w)
	}}
}

func (u *upload) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	if !u.rejected && httpio.IsTooLarge(err) {
		u.rejected = true
		u.reject()
	}
	return n, err
}

func (o *Objects) statArtifact(w http.ResponseWriter, r *http.Request, c Caller) error {
	digest := r.PathValue("digest")
	info, err := o.store.Stat(r.Context(), objectstore.ArtifactKey(c.Tenant, digest))
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("%w: no artifact %q of tenant %s", api.ErrNotFound, digest, c.Tenant)
	}
	if err != nil {
		return err
	}
	if unchanged(w, r, info.Digest) {
		return nil
	}
	return o.pacer.JSON(w, http.StatusOK, map[string]any{"artifact": info.Digest, "bytes": info.Bytes})
}

// unchanged sets the ETag. It responds 304 and returns true if the caller has this content already (If-None-Match).
func unchanged(w http.ResponseWriter, r *http.Request, digest string) bool {
	w.Header().Set("ETag", `"`+digest+`"`)
	if !matchesDigest(r.Header.Values("If-None-Match"), digest) {
		return false
	}
	w.WriteHeader(http.StatusNotModified)
	return true
}

// matchesDigest reports whether the values of If-Match or If-None-Match have the ETag of a digest, or "*".
func matchesDigest(values []string, digest string) bool {
	tag := `"` + digest + `"`
	// digests have no commas, so the header can be split at them
	for has := range strings.SplitSeq(strings.Join(values, ","), ",") {
		if has = strings.TrimSpace(has); has == "*" || strings.TrimPrefix(has, "W/") == tag {
			return true
		}
	}
	return false
}

// objectView is an object as callers see it.
type objectView struct {
	Key    string `json:"key"`
	Bytes  int64  `json:"bytes"`
	Digest string `json:"digest"`
}

// put stores an immutable object. Storing the same content again is fine. Other content under an existing key is
// rejected, because caches rely on it. The store decides which of two simultaneous uploads is first.
func (o *Objects) put(w http.ResponseWriter, r *http.Request, c Caller) error {
	name := r.PathValue("key")
	if err := api.CheckKey(name); err != nil {
		return err
	}
	if err := o.checkReserved(r.Context(), c.Tenant, name); err != nil {
		return err
	}
	if r.ContentLength > o.maxBytes {
		return fmt.Errorf("%w: object of %d bytes: want at most %d", api.ErrTooLarge, r.ContentLength, o.maxBytes)
	}
	sum, up := sha256.New(), newUpload(w, r, c, "object", o.maxBytes)
	body := io.TeeReader(up, sum)
	info, err := o.create(r.Context(), objectstore.ObjectKey(c.Tenant, name), body)
	exists := errors.Is(err, api.ErrExists)
	if exists { // read the rest of the body, to compare its digest with that of the stored object
		_, err = io.Copy(io.Discard, body)
	}
	switch {
	case up.rejected:
		return nil
	case err != nil:
		return err
	case !exists:
		return o.pacer.JSON(w, http.StatusCreated, objectView{name, info.Bytes, info.Digest})
	case hex.EncodeToString(sum.Sum(nil)) != info.Digest:
		return fmt.Errorf("%w: object %q has other content; objects are immutable: delete it first, or use another key",
			api.ErrExists, name)
	}
	return o.pacer.JSON(w, http.StatusOK, objectView{name, info.Bytes, info.Digest})
}

// checkReserved rejects a new object among the payloads for destinations. The upload of an existing one may be
// repeated, since it changes nothing.
func (o *Objects) checkReserved(ctx context.Context, tenant, name string) error {
	if !strings.HasPrefix(name, objectstore.HandoffDir) {
		return nil
	}
	_, err := o.store.Stat(ctx, objectstore.ObjectKey(tenant, name))
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("%w: object key %q: keys that begin with %s are reserved; use another key",
			api.ErrInvalid, name, objectstore.HandoffDir)
	}
	return err
}

// get serves GET and HEAD.
func (o *Objects) get(w http.ResponseWriter, r *http.Request, c Caller) error {
	name := r.PathValue("key")
	body, info, err := o.store.Get(r.Context(), objectstore.ObjectKey(c.Tenant, name))
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("%w: no object %q of tenant %s", api.ErrNotFound, name, c.Tenant)
	}
	if err != nil {
		return err
	}
	defer body.Close()
	if unchanged(w, r, info.Digest) {
		return nil
	}
	httpio.ContentHeaders(w.Header(), info.Bytes, false)
	if r.Method == http.MethodHead {
		return nil
	}
	if err := o.pacer.Send(w, body); err != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that half an object does not look complete
	}
	return nil
}

// delete checks If-Match in a separate step, since the store has no conditional deletion.
func (o *Objects) delete(r *http.Request, c Caller) (any, error) {
	key := objectstore.ObjectKey(c.Tenant, r.PathValue("key"))
	if tags := r.Header.Values("If-Match"); len(tags) > 0 {
		info, err := o.store.Stat(r.Context(), key)
		switch {
		case errors.Is(err, api.ErrNotFound): // an earlier attempt may have deleted it
			return nil, nil
		case err != nil:
			return nil, err
		case !matchesDigest(tags, info.Digest):
			return nil, fmt.Errorf("%w: object %q has the ETag %q", api.ErrPrecondition, r.PathValue("key"), info.Digest)
		}
	}
	if err := o.store.Delete(r.Context(), key); err != nil {
		return nil, err
	}
	o.stats.forget(key)
	return nil, nil
}

// maxList limits the entries of a list.
const maxList = 10_000

// objectPage is one page of a list. Next is the key to continue after, "" on the last page.
type objectPage struct {
	Objects []objectView `json:"objects"`
	Next    string       `json:"next,omitempty"`
}

// list responds with an objectPage if the caller sent "after". Otherwise it responds with a plain list, and the
// header X-Next says that there is more.
func (o *Objects) list(w http.ResponseWriter, r *http.Request, c Caller) error {
	q := r.URL.Query()
	limit, err := httpio.CountParam(r, "limit", 1000, maxList)
	if err != nil {
		return err
	}
	base := objectstore.ObjectKey(c.Tenant, "")
	infos, more, err := o.store.Page(r.Context(), base+q.Get("prefix"), base+q.Get("after"), limit)
	if err != nil {
		return err
	}
	page := objectPage{Objects: []objectView{}}
	for _, i := range infos {
		page.Objects = append(page.Objects, objectView{strings.TrimPrefix(i.Key, base), i.Bytes, i.Digest})
	}
	if more {
		page.Next = page.Objects[len(page.Objects)-1].Key
		w.Header().Set("X-Next", page.Next)
	}
	if q.Has("after") {
		return o.pacer.JSON(w, http.StatusOK, page)
	}
	return o.pacer.JSON(w, http.StatusOK, page.Objects)
}

// statCache remembers the sizes and digests of input objects for statTTL. It saves a round trip for each call.
type statCache struct {
	mu      sync.Mutex
	entries map[string]statEntry
}

type statEntry struct {
	info  objectstore.Info
	until time.Time
}

// Limits of the cache. For up to statTTL, a call may still name a deleted object.
const (
	statTTL = 2 * time.Second
	statMax = 8192
)

func (o *Objects) cachedStat(ctx context.Context, key string) (objectstore.Info, error) {
	s, now := &o.stats, time.Now()
	s.mu.Lock()
	e, ok := s.entries[key]
	s.mu.Unlock()
	if ok && now.Before(e.until) {
		return e.info, nil
	}
	info, err := o.store.Stat(ctx, key)
	if err != nil {
		return info, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) >= statMax {
		clear(s.entries)
	}
	s.entries[key] = statEntry{info, now.Add(statTTL)}
	return info, nil
}

func (s *statCache) forget(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.entries, key)
}
