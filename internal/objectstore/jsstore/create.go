package jsstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// uploadPrefix is the prefix of the temporary keys that Create uses during an upload. Such a key may remain although
// the object has its final key, if the server's reply was lost. So before you delete the bytes of a temporary key,
// check that no other key has the same NUID.
const uploadPrefix = "u/"

// Create implements objectstore.Store. It first writes a record with a temporary key, so that the bytes can be
// found if this process fails. Then it writes the bytes, and then the record with the final key. The server accepts
// that one only if the key has no record yet.
//
// Gateways store with Create, so only Create limits the share of a tenant. Put restores a backup, which must be
// possible also if a tenant had more.
func (s *Store) Create(ctx context.Context, key string, r io.Reader) (_ objectstore.Info, err error) {
	old, err := s.meta(ctx, key)
	if err == nil {
		return existsError(old, key)
	}
	if !errors.Is(err, jetstream.ErrObjectNotFound) {
		return objectstore.Info{}, wrap("create", key, err)
	}
	if tenant := objectstore.TenantOf(key); tenant != "" && !s.cfg.DropOldest {
		counted := &upload{Reader: r, ctx: ctx, s: s, tenant: tenant}
		defer func() { counted.end(err == nil) }()
		r = counted
	}
	temporary := uploadPrefix + rand.Text()
	oi := s.begin(temporary)
	m, err := s.record(oi)
	if err == nil {
		err = s.publish(ctx, m, oi.NUID)
	}
	if err == nil {
		err = s.fill(ctx, oi, r)
	}
	// From here on the call must finish, even if its caller has canceled it: it must be clear whether the key exists.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.OpTimeout)
	defer cancel()
	if err != nil {
		_ = s.Delete(ctx, temporary) // what remains can be found by its temporary key
		return objectstore.Info{}, wrap("create", key, err)
	}
	old, err = s.claim(ctx, key, oi)
	if old != nil || rejected(err) { // the final key was certainly not written
		if derr := s.Delete(ctx, temporary); derr != nil {
			return objectstore.Info{}, errors.Join(err, derr)
		}
	}
	if old != nil {
		return existsError(old, key)
	}
	if err != nil {
		return objectstore.Info{}, wrap("create", key, err)
	}
	// The object is stored, also if its temporary key remains.
	_ = s.purge(context.WithoutCancel(ctx), jetstream.WithPurgeSubject(s.metaSubject(temporary)))
	return info(oi)
}

func existsError(old *jetstream.ObjectInfo, key string) (objectstore.Info, error) {
	in, err := info(old)
	if err != nil {
		return objectstore.Info{}, err
	}
	return in, fmt.Errorf("jsstore create %s: %w", key, api.ErrExists)
}

// Error codes for a key that has a record already. Servers in a cluster return the second one while a write is in
// progress.
const (
	wrongLast        jetstream.ErrorCode = 10071
	wrongLastPending jetstream.ErrorCode = 10164
)

// claim writes the record of oi under key. If the key has a record already, it returns that one.
func (s *Store) claim(
	ctx context.Context, key string, oi *jetstream.ObjectInfo,
) (old *jetstream.ObjectInfo, err error) {
	oi.Name, oi.ModTime = key, time.Time{}
	m, err := s.record(oi)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		old, seq, err := s.holder(ctx, m.Subject)
		if old != nil || err != nil {
			return old, err
		}
		_, err = s.js.PublishMsg(ctx, m, jetstream.WithExpectLastSequencePerSubject(seq))
		// The other record may still be in flight, or a lagging replica has replied.
		if !rejected(err, wrongLast, wrongLastPending) || attempt == chunkAttempts || !backOff(ctx, attempt) {
			return nil, err
		}
	}
}

// holder returns the record under a subject. It returns nil if there is none, or if it marks a deleted object. In that
// case it also returns the sequence of that record, which the next one must follow.
func (s *Store) holder(ctx context.Context, subject string) (*jetstream.ObjectInfo, uint64, error) {
	old, seq, err := s.last(ctx, subject)
	switch {
	case errors.Is(err, jetstream.ErrMsgNotFound):
		return nil, 0, nil
	case err != nil:
		return nil, 0, err
	case old.Deleted:
		return nil, seq, nil
	}
	return old, 0, nil
}
