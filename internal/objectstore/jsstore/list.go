package jsstore

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Each implements objectstore.Store. It reads the records of the whole bucket, because the server cannot select
// encoded keys by prefix. Objects that were deleted a moment ago may be among them.
func (s *Store) Each(ctx context.Context, prefix string, visit func(objectstore.Info)) error {
	_, err := s.scan(ctx, 1, func(in objectstore.Info) {
		if in.Digest != "" && strings.HasPrefix(in.Key, prefix) {
			visit(in)
		}
	})
	if err != nil {
		return wrap("list", prefix, err)
	}
	return nil
}

// Limits of a scan: how many records are read one by one before a consumer reads the rest, and how long the consumer
// may be idle.
const (
	scanSingly      = 16
	scanIdleTimeout = time.Second
)

// scan visits the records from the sequence next on, and returns the sequence to continue from. A consumer reads many
// records at once. But it may run on a lagging replica, and it does not notice the end if the last records are deleted
// meanwhile. So the leader decides where the end is. If a record has no object, visit gets only its key.
func (s *Store) scan(ctx context.Context, next uint64, visit func(objectstore.Info)) (uint64, error) {
	for {
		for range scanSingly {
			m, err := s.read(ctx, func(ctx context.Context, from jetstream.Stream) (*jetstream.RawStreamMsg, error) {
				return from.GetMsg(ctx, next, jetstream.WithGetMsgSubject(s.metaPrefix()+"*"))
			})
			if errors.Is(err, jetstream.ErrMsgNotFound) {
				return next, nil
			}
			if err != nil {
				return next, err
			}
			visit(s.infoOf(m.Subject, m.Data))
			next = m.Sequence + 1
		}
		if s.cfg.NoConsumer {
			continue
		}
		var err error
		if next, err = s.follow(ctx, next, visit); err != nil {
			return next, err
		}
	}
}

// follow reads records with a consumer, for scan.
func (s *Store) follow(ctx context.Context, next uint64, visit func(objectstore.Info)) (_ uint64, err error) {
	js, err := s.js.Conn().JetStream(nats.APIPrefix(apiPrefix(s.js)), nats.MaxWait(s.cfg.OpTimeout))
	if err != nil {
		return next, err
	}
	sub, err := js.SubscribeSync(s.metaPrefix()+"*", nats.OrderedConsumer(), nats.BindStream("OBJ_"+s.cfg.Bucket),
		nats.StartSequence(next))
	if err != nil {
		return next, err
	}
	defer func() { err = errors.Join(err, sub.Unsubscribe()) }()
	if left, err := sub.InitialConsumerPending(); err != nil || left == 0 {
		return next, err
	}
	for ctx.Err() == nil {
		m, err := sub.NextMsg(scanIdleTimeout)
		if errors.Is(err, nats.ErrTimeout) {
			return next, nil
		}
		if err != nil {
			return next, err
		}
		at, err := m.Metadata()
		if err != nil {
			return next, err
		}
		visit(s.infoOf(m.Subject, m.Data))
		if next = at.Sequence.Stream + 1; at.NumPending == 0 {
			return next, nil
		}
	}
	return next, ctx.Err()
}

// infoOf returns the object of a record. If another program has deleted it, or the record is invalid, it has only a
// key.
func (s *Store) infoOf(subject string, record []byte) objectstore.Info {
	key, _ := base64.URLEncoding.DecodeString(strings.TrimPrefix(subject, s.metaPrefix()))
	oi := &jetstream.ObjectInfo{}
	if err := json.Unmarshal(record, oi); err == nil && !oi.Deleted && oi.Name == string(key) {
		if in, err := info(oi); err == nil {
			return in
		}
	}
	return objectstore.Info{Key: string(key)}
}
