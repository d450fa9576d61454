package lambda

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/base/sigv4"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// signatures authenticates requests by Signature Version 4, or by a bearer token.
type signatures struct {
	auth       *gateway.Auth
	unverified *unverified
}

// check authenticates a request. It rejects unknown access keys before it reads the body. The signature
// covers the SHA-256 of the body. If the request names it, the signature is checked at once, and the body while it is
// read. Otherwise the whole body must arrive first.
func (a *signatures) check(r *http.Request) (gateway.Identity, error) {
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if a.auth.Off() || strings.EqualFold(scheme, "Bearer") {
		return a.auth.Check(r)
	}
	s, err := sigv4.Parse(r, time.Now())
	if err != nil {
		return gateway.Identity{}, fmt.Errorf("%w: %w", gateway.ErrUnauthorized, err)
	}
	secret, who, err := a.auth.ByAccessKey(s.AccessKey)
	if errors.Is(err, gateway.ErrUnauthorized) {
		err = awsError{http.StatusForbidden, "UnrecognizedClientException", err}
	}
	if err != nil {
		return gateway.Identity{}, err
	}
	sum := sha256.Sum256(nil)
	switch {
	case r.ContentLength == 0:
	case s.Body != nil:
		sum = *s.Body
		r.Body = &httpio.Verifier{ReadCloser: r.Body, Want: sum, Length: r.ContentLength, Mismatch: wrongBody}
	case r.ContentLength > maxBody:
		return gateway.Identity{}, errTooLarge
	default:
		b, err := a.unverified.read(s.AccessKey, r.Body.(*httpio.Body), r.ContentLength) // Handler has paced it
		if httpio.IsTooLarge(err) {
			return gateway.Identity{}, errTooLarge
		}
		if err != nil {
			return gateway.Identity{}, httpio.ReadError(err)
		}
		sum = sha256.Sum256(b)
		r.Body = io.NopCloser(&net.Buffers{b}) // releases b once it has been read
	}
	if err := s.Check(r, secret, sum); err != nil {
		return gateway.Identity{}, fmt.Errorf("%w: %w", gateway.ErrUnauthorized, err)
	}
	return who, nil
}

func wrongBody([]byte) error {
	return fmt.Errorf("%w: %w: the body is not that of X-Amz-Content-Sha256", gateway.ErrUnauthorized, sigv4.ErrWrong)
}

// unverified has the signed requests whose signatures cannot be verified before their bodies have arrived. Until then,
// anyone who has seen the access key may have sent them, so they count for the key and not for its tenant. When a key
// has more than its share (package fair), its oldest requests are rejected. So its owner's next request is admitted,
// however slow the others are.
type unverified struct {
	limit int64 // bytes of all requests

	mu    sync.Mutex
	bytes int64
	keys  map[string]*unverifiedKey // by access key; a key without requests is not here
}

// unverifiedKey has the requests of one access key.
type unverifiedKey struct {
	bytes  int64
	bodies []*unverifiedBody // oldest first
}

// unverifiedBody is the body of one request.
type unverifiedBody struct {
	*httpio.Body
	all   *unverified
	key   string
	bytes int64
}

// requestBytes is what a request counts before its body arrives. It limits their number, too.
const requestBytes = 32 << 10

// newUnverified sets the limit: a quarter of the gateway's MaxBodyBytes, or two of the largest documents if that is
// more. It is never above MaxBodyBytes.
func newUnverified(maxBodyBytes int64) *unverified {
	return &unverified{limit: max(maxBodyBytes/4, min(maxBodyBytes, 2*maxBody)), keys: map[string]*unverifiedKey{}}
}

// read reads a body that has an access key's signature.
func (u *unverified) read(key string, body *httpio.Body, length int64) ([]byte, error) {
	r := &unverifiedBody{Body: body, all: u, key: key}
	u.mu.Lock()
	if u.keys[key] == nil {
		u.keys[key] = &unverifiedKey{}
	}
	u.keys[key].bodies = append(u.keys[key].bodies, r)
	u.mu.Unlock()
	defer func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.removeLocked(r)
	}()
	if err := u.count(r, requestBytes+min(max(length, 0), api.InlineBytes)); err != nil { // ReadAll begins with these
		return nil, err
	}
	return httpio.ReadAll(http.MaxBytesReader(nil, r, maxBody), length)
}

func (r *unverifiedBody) Read(b []byte) (int, error) {
	n, err := r.Body.Read(b)
	if full := r.all.count(r, int64(n)); full != nil {
		return 0, full
	}
	return n, err
}

// count adds to the bytes of a request. It fails if the request was rejected.
func (u *unverified) count(r *unverifiedBody, n int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := r.Stopped(); err != nil {
		return err
	}
	k := u.keys[r.key]
	r.bytes, k.bytes, u.bytes = r.bytes+n, k.bytes+n, u.bytes+n
	for fair.Over(k.bytes, u.bytes, u.limit) {
		oldest := k.bodies[0]
		err := fmt.Errorf("%w: too many uploads in progress are signed with access key %q, and this is the oldest; "+
			"with the header X-Amz-Content-Sha256, the gateway can check a signature before the body arrives",
			api.ErrOverloaded, r.key)
		u.removeLocked(oldest)
		if oldest.Stop(err); oldest == r {
			return err
		}
	}
	return nil
}

// removeLocked does nothing if the request has been removed before.
func (u *unverified) removeLocked(r *unverifiedBody) {
	k := u.keys[r.key]
	if k == nil {
		return
	}
	i := slices.Index(k.bodies, r)
	if i < 0 {
		return
	}
	k.bodies = slices.Delete(k.bodies, i, i+1)
	k.bytes, u.bytes = k.bytes-r.bytes, u.bytes-r.bytes
	if len(k.bodies) == 0 {
		delete(u.keys, r.key)
	}
}
