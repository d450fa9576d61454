package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// The sum of a tenant's objects is valid for storedTTL, and for storedCost times as long as it took. Meanwhile a
// gateway counts only its own uploads, so those at several gateways can exceed the limit together.
const (
	storedTTL  = time.Second
	storedCost = 20
)

// reclaimInterval is how often a gateway asks to delete a tenant's unused code, after a short burst.
const reclaimInterval = 5 * time.Second

// limitedStore enforces api.TenantLimits.StoredBytes on what a gateway writes. All of a tenant's objects at this site
// count, also the dead letters that schedulers write.
type limitedStore struct {
	objectstore.Store
	limits  *TenantLimits
	admin   *admin.Client
	atSite  bool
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

	reclaims *rate.Limiter // deployments of all tenants wait for each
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
	v, _ := s.tenants.LoadOrStore(tenant, &storedBytes{reclaims: rate.NewLimiter(rate.Every(reclaimInterval), 3)})
	up := &limitedUpload{Reader: r, has: v.(*storedBytes), tenant: tenant, limit: limit}
	if err := up.has.refresh(ctx, s.Store, tenant); err != nil {
		return objectstore.Info{}, err
	}
	up.reclaim = sync.OnceFunc(func() { s.reclaim(ctx, tenant, up.has) })
	info, err := write(ctx, key, up)
	if up.end(err == nil); up.err != nil {
		return objectstore.Info{}, up.err // without the store's prefix
	}
	return info, err
}

// reclaim removes the code that only a tenant's deleted or replaced versions have used. If that fails, the upload fails
// with the limit.
func (s *limitedStore) reclaim(ctx context.Context, tenant string, has *storedBytes) {
	if !has.reclaims.Allow() {
		return
	}
	digests, _ := s.admin.ReclaimCode(ctx, tenant)
	for _, digest := range digests {
		if s.atSite {
			_ = s.Store.Delete(ctx, objectstore.ArtifactKey(tenant, digest)) // this site's copy
		}
	}
	has.mu.Lock()
	has.deletes++
	has.mu.Unlock()
	_ = has.refresh(ctx, s.Store, tenant)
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
	reclaim      func()
	err          error
}

func (u *limitedUpload) Read(p []byte) (int, error) {
	if u.err != nil {
		return 0, u.err
	}
	n, err := u.Reader.Read(p)
	b := u.has
	exceeds := func() bool { return n > 0 && b.stored+b.inFlight+int64(n) > u.limit }
	b.mu.Lock()
	defer b.mu.Unlock()
	if exceeds() {
		b.mu.Unlock()
		u.reclaim()
		b.mu.Lock()
	}
	if exceeds() {
		u.err = accountError{error: fmt.Errorf("%w: the upload does not fit beside the %d bytes in use: %s. "+
			"Or delete objects, dead letters or functions (each keeps its last three versions)", api.ErrDenied,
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
