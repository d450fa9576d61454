package jsstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Any replica of a stream may serve a direct get. A lagging replica does not know the latest objects, and still has
// deleted ones. So records are read from the stream's leader, which knows every acknowledged write. Chunks are read
// from any replica, because they never change. Only a chunk that is missing there is read from the leader.

// atLeader returns a handle of the stream that reads from the leader. The client library sends direct gets only if the
// handle's cached configuration allows them, so atLeader changes that. Nothing may refresh the handle's Info.
func atLeader(ctx context.Context, js jetstream.JetStream, name string) (jetstream.Stream, error) {
	s, err := js.Stream(ctx, name)
	if err != nil {
		return nil, err
	}
	s.CachedInfo().Config.AllowDirect = false
	return s, nil
}

func apiPrefix(js jetstream.JetStream) string {
	o := js.Options()
	if o.Domain != "" {
		return "$JS." + o.Domain + ".API."
	}
	return strings.TrimSuffix(cmp.Or(o.APIPrefix, jetstream.DefaultAPIPrefix), ".") + "."
}

// noLeader is the server's error code for a stream without a leader.
const noLeader jetstream.ErrorCode = 10008

// readTimeoutDivisors has the timeout of each attempt of a read, as a divisor of OpTimeout. A request is lost while the
// stream has no leader. A failed leader is replaced after about 5 s.
var readTimeoutDivisors = []time.Duration{8, 8, 4, 4, 4, 4, 4, 2, 1}

// artifactTimeoutDivisor is the timeout of one attempt in artifact, in the same unit.
const artifactTimeoutDivisor = 16

// read reads a message from the leader if that is allowed, and otherwise from any replica.
func (s *Store) read(
	ctx context.Context, get func(context.Context, jetstream.Stream) (*jetstream.RawStreamMsg, error),
) (m *jetstream.RawStreamMsg, err error) {
	for _, part := range readTimeoutDivisors {
		limited, cancel := context.WithTimeout(ctx, s.cfg.OpTimeout/part)
		m, err = get(limited, cmp.Or(s.leader, s.stream))
		leaderless := rejected(err, noLeader)
		if leaderless {
			<-limited.Done()
		}
		cancel()
		if !leaderless && !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			break
		}
	}
	return m, err
}

// last returns the latest record under a subject, and its sequence. It also returns the record that other programs
// leave for a deleted object. If there is none, the error is jetstream.ErrMsgNotFound.
func (s *Store) last(ctx context.Context, subject string) (*jetstream.ObjectInfo, uint64, error) {
	m, err := s.read(ctx, func(ctx context.Context, from jetstream.Stream) (*jetstream.RawStreamMsg, error) {
		return from.GetLastMsgForSubject(ctx, subject)
	})
	if err != nil {
		return nil, 0, err
	}
	oi, err := record(m)
	return oi, m.Sequence, err
}

func record(m *jetstream.RawStreamMsg) (*jetstream.ObjectInfo, error) {
	oi := &jetstream.ObjectInfo{}
	if err := json.Unmarshal(m.Data, oi); err != nil {
		return nil, fmt.Errorf("record at %d: %w", m.Sequence, err)
	}
	oi.ModTime = m.Time
	return oi, nil
}

// artifact returns the record of an artifact. An artifact never changes, so any replica may reply if the leader does
// not. Otherwise no function could start on a new node while a failed leader is replaced.
func (s *Store) artifact(ctx context.Context, key string) (*jetstream.ObjectInfo, error) {
	for _, from := range []jetstream.Stream{s.leader, s.stream} {
		if from == nil {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, s.cfg.OpTimeout/time.Duration(artifactTimeoutDivisor))
		m, err := from.GetLastMsgForSubject(limited, s.metaSubject(key))
		cancel()
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			break
		}
		if err != nil {
			continue
		}
		if oi, err := record(m); err == nil && !oi.Deleted {
			return oi, nil
		}
	}
	return s.meta(ctx, key)
}
