package etcdreg

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/membership"
)

// retryInterval is the delay before a failed read or keep-alive is retried.
const retryInterval = 50 * time.Millisecond

var (
	errRevoked  = errors.New("the lease has expired")
	errDeposed  = errors.New("the election key was removed")
	errStaleKey = errors.New("the election key is below what the zone has seen")
)

// session is a lease with an election key. The goroutine in follow owns it; keepAlive and watch run in their own
// goroutines.
type session struct {
	*candidate
	lease clientv3.LeaseID
	ttl   time.Duration
	key   string
	rev   int64 // create-revision of the key
}

// open gets a lease and creates the key.
func (c *candidate) open(ctx context.Context, late bool) (*session, error) {
	r := c.reg
	if err := r.loadGeneration(ctx); err != nil {
		return nil, fmt.Errorf("etcdreg generation: %w", err)
	}
	short, cancel := context.WithTimeout(ctx, r.cfg.TTL)
	defer cancel()
	// If several attempts get a lease, the unused ones expire.
	grant, err := hedged(short, func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) {
		return r.client.Grant(ctx, int64(r.cfg.TTL/time.Second))
	})
	if err != nil {
		return nil, fmt.Errorf("etcdreg grant lease: %w", err)
	}
	s := &session{
		candidate: c, lease: grant.ID, ttl: time.Duration(grant.TTL) * time.Second,
		key: fmt.Sprintf("%s%x", r.prefix, grant.ID),
	}
	if s.ttl > r.cfg.TTL {
		r.warnLongLease.Do(func() {
			r.log.Warn("etcd grants a longer lease than etcd.ttl; a failed leader is replaced only after it",
				"etcd.ttl", r.cfg.TTL, "lease", s.ttl)
		})
	}
	if late {
		tasks.Sleep(ctx, r.cfg.TTL/2)
	}
	s.rev, err = hedged(short, s.createKey)
	if err != nil {
		s.close(ctx)
		return nil, fmt.Errorf("etcdreg put %s: %w", s.key, err)
	}
	return s, nil
}

// createKey creates the election key, and returns its create-revision. It is idempotent: etcd does not reuse lease IDs,
// so a key that exists already is that of an earlier attempt.
func (s *session) createKey(ctx context.Context) (int64, error) {
	resp, err := s.reg.client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(s.key), "=", 0)).
		Then(clientv3.OpPut(s.key, s.reg.cfg.Candidate, clientv3.WithLease(s.lease))).
		Else(clientv3.OpGet(s.key)).
		Commit()
	if err != nil {
		return 0, err
	}
	if resp.Succeeded {
		return resp.Header.Revision, nil
	}
	return resp.Responses[0].GetResponseRange().Kvs[0].CreateRevision, nil
}

// keepAlive renews the lease until ctx is done or the lease has expired. It hedges, since the lease of a healthy leader
// would expire if two attempts in a row waited for a dead server.
func (s *session) keepAlive(ctx context.Context) error {
	for {
		short, cancel := context.WithTimeout(ctx, s.ttl/3)
		_, err := hedged(short, func(ctx context.Context) (*clientv3.LeaseKeepAliveResponse, error) {
			return s.reg.client.KeepAliveOnce(ctx, s.lease)
		})
		cancel()
		next := s.ttl / 3
		switch {
		case errors.Is(err, rpctypes.ErrLeaseNotFound):
			return errRevoked
		case err != nil:
			next = retryInterval
		}
		if !tasks.Sleep(ctx, next) {
			return ctx.Err()
		}
	}
}

// follow reads the election after each change and updates the view. It returns when the session is lost or ctx is done.
// While etcd is unreachable it retries, because nothing is known to have changed.
func (s *session) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	gone, events := make(chan error, 1), make(chan struct{}, 1)
	background.Go(func() { gone <- s.keepAlive(ctx) })
	background.Go(func() { s.watch(ctx, events) })
	for {
		var retry <-chan time.Time
		switch err := s.refresh(ctx); {
		case errors.Is(err, errDeposed), errors.Is(err, errStaleKey):
			return err
		case err != nil:
			retry = time.After(retryInterval)
		}
		select {
		case <-events:
		case <-s.reg.refreshes:
		case <-retry:
		case err := <-gone:
			return fmt.Errorf("etcdreg session: %w", err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watch signals each change of the zone's keys. It also signals when it begins to watch, because it may have missed
// earlier changes. The receiver then reads the whole state, so single changes need not be kept.
func (s *session) watch(ctx context.Context, events chan<- struct{}) {
	for ctx.Err() == nil {
		// WithRequireLeader ends the watch if the etcd member is cut off from its cluster.
		w := s.reg.client.Watch(clientv3.WithRequireLeader(ctx), s.reg.prefix,
			clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		for range w {
			tasks.Notify(events)
		}
		tasks.Sleep(ctx, retryInterval)
	}
}

// refresh reads the oldest key and this candidate's key in one transaction, and updates the view. A leader whose key is
// gone still leads. It stops only if another candidate has the oldest key.
func (s *session) refresh(ctx context.Context) error {
	short, cancel := context.WithTimeout(ctx, s.ttl)
	defer cancel()
	resp, err := hedged(short, func(ctx context.Context) (*clientv3.TxnResponse, error) {
		return s.reg.client.Txn(ctx).Then(
			clientv3.OpGet(s.reg.prefix, clientv3.WithFirstCreate()...), clientv3.OpGet(s.key)).Commit()
	})
	if err != nil {
		return fmt.Errorf("etcdreg refresh: %w", err)
	}
	first, own := resp.Responses[0].GetResponseRange().Kvs, resp.Responses[1].GetResponseRange().Kvs
	stale := false
	if len(first) > 0 {
		l := membership.Leadership{
			Leader: string(first[0].Value), Mine: first[0].CreateRevision == s.rev,
			Epoch: api.Epoch{Generation: s.reg.generation(), Revision: first[0].CreateRevision},
		}
		if !s.withView(ctx, func(v *membership.View) {
			if !l.Mine && l.Leader == s.reg.cfg.Candidate && v.Leads() {
				return // this candidate created that key without knowing; it expires with its lease
			}
			stale = !v.Update(l) && l.Mine
		}) {
			return ctx.Err()
		}
	}
	switch {
	case len(own) == 0 || own[0].CreateRevision != s.rev:
		return fmt.Errorf("etcdreg refresh: %w", errDeposed)
	case stale:
		return fmt.Errorf("etcdreg refresh: %w", errStaleKey)
	}
	return nil
}

// close closes the session. It deletes the key first, so that the next candidate leads at once, and then the lease. It
// also works after ctx is done. What it cannot delete expires.
func (s *session) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resignTimeout)
	defer cancel()
	if s.rev != 0 {
		_, err := hedged(ctx, func(ctx context.Context) (*clientv3.TxnResponse, error) {
			return s.reg.client.Txn(ctx).
				If(clientv3.Compare(clientv3.CreateRevision(s.key), "=", s.rev)).
				Then(clientv3.OpDelete(s.key)).
				Commit()
		})
		if err != nil {
			s.reg.log.Info("election key not deleted; it expires with its lease", "err", err)
			return
		}
	}
	if err := s.reg.revoke(ctx, s.lease); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		s.reg.log.Info("lease not revoked; it will expire", "err", err)
	}
}
