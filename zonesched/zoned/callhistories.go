package zoned

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched"
)

const (
	// historiesInterval is how often the leader stores the call histories. A failover loses the calls since.
	historiesInterval   = time.Minute
	historiesRetryDelay = 2 * time.Second
	historiesTimeout    = 30 * time.Second
	// maxHistoriesBytes limits their JSON. A function takes up to 0.7 KB.
	maxHistoriesBytes = 256 << 20
)

// storedHistories is the content of the object, as gzipped JSON.
type storedHistories struct {
	Functions []zonesched.StoredHistory `json:"functions"`
	// Spending is that of the forwarding budget. A new leader must not get the day's budget again.
	Spending zonesched.Spending `json:"forwarded,omitzero"`
}

// savedHistories identifies what was stored last.
type savedHistories struct {
	version  uint64
	spending zonesched.Spending
}

// persistHistories gives the core the stored call histories, and then stores the core's until the term ends. It never
// overwrites an object that it could not fetch.
func (s *scheduler) persistHistories(term context.Context) {
	for {
		err := s.loadHistories(term)
		if err == nil {
			break
		}
		s.deps.Log.Debug("cannot read the call histories; retrying", "err", err)
		if !tasks.Sleep(term, historiesRetryDelay) {
			return
		}
	}
	for saved := (savedHistories{}); ; {
		select {
		case <-time.After(historiesInterval):
			if err := s.saveHistories(term, &saved); err != nil && term.Err() == nil {
				s.deps.Log.Warn("cannot store the call histories", "err", err)
			}
		case reply := <-s.historyFlushes:
			reply <- s.saveHistories(term, &saved)
		case <-term.Done():
			return
		}
	}
}

// flushHistories stores the histories now, if they have changed. Only a leader can.
func (s *scheduler) flushHistories(ctx context.Context) error {
	reply := make(chan error, 1)
	if !tasks.Send[chan<- error](ctx, s.historyFlushes, reply) {
		return fmt.Errorf("store the call histories: %w", ctx.Err())
	}
	return <-reply
}

// readObject returns at most limit bytes of an object, or nil if there is none.
func (e *env) readObject(ctx context.Context, key string, limit int64) ([]byte, error) {
	body, _, err := e.deps.Objects.Get(ctx, key)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	return io.ReadAll(io.LimitReader(body, limit))
}

func (s *scheduler) loadHistories(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, historiesTimeout)
	defer cancel()
	b, err := s.readObject(ctx, objectstore.ZoneHistoriesKey(s.cfg.Zone), maxHistoriesBytes)
	if err != nil {
		return err
	}
	var stored storedHistories
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, maxHistoriesBytes)).Decode(&stored)
	}
	if err != nil && b != nil { // a retry would not help
		s.deps.Log.Warn("the stored call histories are unreadable: forecasts start from scratch", "err", err)
		stored = storedHistories{}
	}
	s.post(zonesched.Event{Kind: zonesched.EvHistories, Histories: stored.Functions, Spending: stored.Spending})
	return nil
}

// saveHistories stores the histories, unless they have not changed.
func (s *scheduler) saveHistories(ctx context.Context, saved *savedHistories) error {
	ctx, cancel := context.WithTimeout(ctx, historiesTimeout)
	defer cancel()
	var stored storedHistories
	var current savedHistories
	if err := s.Wait(ctx, func() {
		stored.Functions, current.version = s.view.Histories()
		stored.Spending = s.view.Spending()
		current.spending = stored.Spending
	}); err != nil || current == *saved {
		return err
	}
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if err := errors.Join(json.NewEncoder(w).Encode(&stored), w.Close()); err != nil {
		return err
	}
	if _, err := s.deps.Objects.Put(ctx, objectstore.ZoneHistoriesKey(s.cfg.Zone), &b); err != nil {
		return err
	}
	*saved = current
	return nil
}
