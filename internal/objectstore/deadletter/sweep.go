package deadletter

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Sweep deletes the dead letters, handoffs, claims and marks of all tenants that have expired by now, and counts them.
// Their age begins when they are stored or restored, or when their tenant is resumed: a suspended one loses none.
func (s *Store) Sweep(ctx context.Context, now time.Time) (deleted int, err error) {
	var keys []string
	if err := s.objects.Each(ctx, "t/", func(info objectstore.Info) {
		if objectstore.Expires(info.Key) {
			keys = append(keys, info.Key)
		}
	}); err != nil {
		return 0, err
	}
	for _, key := range keys {
		info, err := s.objects.Stat(ctx, key) // Each does not know the time
		if errors.Is(err, api.ErrNotFound) {
			continue
		}
		if err != nil {
			return deleted, err
		}
		age := s.age(now, key, info.Stored)
		if age.Abs() > max(s.cfg.Keep, s.retention(key))+implausibleAge && now.Year() >= firstYear {
			if err := s.restamp(ctx, key); err != nil {
				return deleted, err
			}
		} else if age > s.retention(key) {
			if err := s.objects.Delete(ctx, key); err != nil {
				return deleted, err
			}
			deleted++
		}
	}
	return deleted, nil
}

func (s *Store) retention(key string) time.Duration {
	switch {
	case objectstore.IsResent(key):
		return min(s.cfg.Keep, claimTTL)
	case objectstore.IsMark(key): // a final call trusts them for Keep
		return 2 * s.cfg.Keep
	}
	return s.cfg.Keep
}

// An object that is so much older than its retention was stored while a clock was wrong, or the clock is wrong now. A
// clock before firstYear certainly is.
const (
	implausibleAge = 365 * 24 * time.Hour
	firstYear      = 2026
)

// restamp stores an object again, so that its age begins now.
func (s *Store) restamp(ctx context.Context, key string) error {
	body, _, err := s.objects.Get(ctx, key)
	if err != nil {
		return err
	}
	content, err := io.ReadAll(body)
	if err = errors.Join(err, body.Close()); err != nil {
		return err
	}
	_, err = s.objects.Put(ctx, key, bytes.NewReader(content))
	return err
}

func (s *Store) age(now time.Time, key string, stored time.Time) time.Duration {
	var a *api.Account
	if s.Account != nil {
		a = s.Account(objectstore.TenantOf(key))
	}
	switch {
	case a == nil:
		return now.Sub(stored)
	case a.State == api.TenantSuspended:
		return 0
	}
	return min(now.Sub(stored), now.Sub(time.UnixMilli(a.SinceMs)))
}
