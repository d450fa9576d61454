package sourced

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/rubato-faas/rubato/api"
)

// removalTimeout limits the attempts to remove a deleted source from its broker. By then it has expired there.
const removalTimeout = 30 * 24 * time.Hour

// removalFile has a deleted source as JSON until its broker has removed it too.
func (m *Manager) removalFile(id string) string {
	return filepath.Join(m.deps.Dir, "removed-source-"+id+".json")
}

// startRemoval removes a deleted source from its broker, also after the end of the term or a restart. s may be nil.
func (m *Manager) startRemoval(r *api.Resource, s *subscription) {
	if m.deps.Dir != "" {
		_ = os.Remove(m.subscribedFile(r.Source.ID)) // it may never have subscribed
		text, _ := json.Marshal(r)                   // has only strings and numbers
		err := os.WriteFile(m.removalFile(r.Source.ID), text, 0o600)
		if err != nil {
			m.deps.Log.Warn("the removal of a source from its broker will not continue after a restart", "err", err)
		}
	}
	m.deps.Tasks.Go(func() { m.removeFromBroker(r, s) })
}

// ResumeRemovals continues those that an earlier process has not completed.
func (m *Manager) ResumeRemovals() {
	files, _ := os.ReadDir(m.deps.Dir) // without the directory there are none
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), "removed-source-") {
			continue
		}
		var r api.Resource
		text, err := os.ReadFile(filepath.Join(m.deps.Dir, f.Name()))
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err := cmp.Or(err, validate(&r)); err != nil {
			m.deps.Log.Warn("cannot continue the removal of a source", "file", f.Name(), "err", err)
			continue
		}
		m.deps.Tasks.Go(func() { m.removeFromBroker(&r, nil) })
	}
}

func (m *Manager) removeFromBroker(r *api.Resource, s *subscription) {
	ctx := m.deps.Tasks.Ctx
	attempt := func() (struct{}, error) { return struct{}{}, m.tryRemoval(ctx, r, s) }
	_, err := backoff.Retry(ctx, attempt, backoff.WithMaxElapsedTime(removalTimeout))
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		m.deps.Log.Warn("cannot remove a deleted source from its broker, which keeps its messages until it expires",
			"tenant", r.Tenant, "source", r.Name, "err", backoff.LastError(err))
	}
	if m.deps.Dir != "" {
		_ = os.Remove(m.removalFile(r.Source.ID)) // a second removal does no harm
	}
}

func (m *Manager) tryRemoval(ctx context.Context, r *api.Resource, s *subscription) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	err := m.deps.Catalog.Sync(ctx)
	if err != nil || m.exists(r.Tenant, r.Source.ID) {
		return err // a copy from an outdated scheduler can lack a source for a moment
	}
	if s == nil {
		s, err = m.subscription(r)
		if err != nil {
			return backoff.Permanent(err)
		}
	}
	err = s.driver.Delete(ctx, &s.Subscription)
	if errors.Is(err, api.ErrInvalid) {
		return backoff.Permanent(err)
	}
	return err
}
