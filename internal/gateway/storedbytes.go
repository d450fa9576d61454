package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// The sum of a tenant's objects is valid for storedTTL, and for storedCost times as long as it took. Meanwhile a
// gateway counts only its own uploads, so those at several gateways can exceed the limit together.
const (
	storedTTL  = time.Second
	storedCost = 20
)

// limitedStore enforces api.TenantLimits.StoredBytes on what a gateway writes. All of a tenant's objects at this site
// count, also the dead letters that schedulers write.
type limitedStore struct {
	objectstore.Store
	limits  *TenantLimits
	tenants sync.Map // tenant -> *storedBytes; only for accounts that have had the limit
}

// storedBytes is what a tenant has.
type storedBytes struct {
	summing sync.Mutex // held while one upload computes the sum; taken before mu

	mu       sync.Mutex
	stored   int64
	inFlight int64 // of uploads in progress
	deletes  int   // by this gateway, since the sum began
	expires  time.Time
}

// Put implements objectstore.Store.
func (s *limitedStore) Put(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	return s.write(ctx, key, r, s.Store.Put)
}

// Create implements objectstore.Store. An upload can be repeated at the limit, since it stores nothing.
func (s *limitedStore) Create(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	info, err := s.write(ctx, key, r, s.Store.Create)
	if errors.As(err, new(accountError)) {
		if old, statErr := s.Stat(ctx, key); statErr == nil && old.Key == key {
			return old, fmt.Errorf("%w: object %s", api.ErrExists, key)
		}
	}
	return info, err
}

// Delete implements objectstore.Store.
func (s *limitedStore) Delete(ctx context.Context, key string) error {
	err := s.Store.Delete(ctx, key)
	if v, ok := s.tenants.Load(objectstore.TenantOf(key)); ok {
		has := v.(*storedBytes)
		has.mu.Lock()
		defer has.mu.Unlock()
		has.deletes++
	}
	return err
}

func (s *limitedStore) write(ctx context.Context, key string, r io.Reader,
	write func(context.Context, string, io.Reader) (objectstore.Info, error)) (objectstore.Info, error) {
	tenant := objectstore.TenantOf(key)
	limit := s.limits.Of(tenant).StoredBytes
	if limit == 0 {
		return write(ctx, key, r)
	}
	v, _ := s.tenants.LoadOrStore(tenant, &storedBytes{})
	up := &limitedUpload{Reader: r, has: v.(*storedBytes), tenant: tenant, limit: limit}
	if err := up.has.refresh(ctx, s.Store, tenant); err != nil {
		return objectstore.Info{}, err
	}
	info, err := write(ctx, key, up)
	if up.end(err == nil); up.err != nil {
		return objectstore.Info{}, up.err // without the store's prefix
	}
	return info, err
}

// refresh sums up a tenant's objects, unless the last sum is valid.
func (b *storedBytes) refresh(ctx context.Context, store objectstore.Store, tenant string) error {
	b.summing.Lock()
	defer b.summing.Unlock()
	start := time.Now()
	b.mu.Lock()
	before, deletes, valid := b.stored, b.deletes, b.deletes == 0 && start.Before(b.expires)
	b.mu.Unlock()
	if valid {
		return nil
	}
	objects, _, err := store.Page(ctx, objectstore.TenantPrefix(tenant), "", math.MaxInt32)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stored -= before // an upload that has completed meanwhile may count twice, and is never missed
	for _, o := range objects {
		b.stored += o.Bytes
	}
	b.deletes, b.expires = b.deletes-deletes, time.Now().Add(max(storedTTL, storedCost*time.Since(start)))
	return nil
}

// limitedUpload is a body that fails when it takes its tenant beyond the limit.
type limitedUpload struct {
	io.Reader
	has          *storedBytes
	tenant       string
	limit, bytes int64
	err          error
}

func (u *limitedUpload) Read(p []byte) (int, error) {
	if u.err != nil {
		return 0, u.err
	}
	n, err := u.Reader.Read(p)
	b := u.has
	b.mu.Lock()
	defer b.mu.Unlock()
	if n > 0 && b.stored+b.inFlight+int64(n) > u.limit {
		u.err = accountError{error: fmt.Errorf("%w: the upload does not fit beside the %d bytes in use: %s. "+
			"Or delete objects, dead letters or functions (their code is removed a day later)", api.ErrDenied,
			b.stored+b.inFlight-u.bytes, api.DescribeLimit(u.tenant, "stored", fmt.Sprintf("%d stored bytes", u.limit)))}
		b.inFlight, u.bytes = b.inFlight-u.bytes, 0 // at once, so that concurrent uploads can complete
		return 0, u.err
	}
	b.inFlight, u.bytes = b.inFlight+int64(n), u.bytes+int64(n)
	return n, err
}

func (u *limitedUpload) end(stored bool) {
	u.has.mu.Lock()
	defer u.has.mu.Unlock()
	if u.has.inFlight -= u.bytes; stored {
		u.has.stored += u.bytes
	}
}
