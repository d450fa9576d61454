package sourced

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/source"
)

const (
	// queryTimeout limits Await, so that its result reaches the gateway in time.
	queryTimeout = 3 * time.Second
	// checkTimeout allows for the 30 round trips that Kafka needs with TLS and SASL, on a mobile link.
	checkTimeout = 12 * time.Second
	pollInterval = 10 * time.Millisecond
)

// Statuses returns the state of a tenant's sources, or with "" of all, by tenant and name. A standby has none.
func (m *Manager) Statuses(tenant string) (all []api.SourceStatus) {
	var runners []*runner
	m.mu.Lock()
	for _, r := range m.runners {
		if tenant == "" || r.tenant == tenant {
			runners = append(runners, r)
		}
	}
	m.mu.Unlock()
	for _, r := range runners {
		if d := r.definition(); !d.hidden() {
			all = append(all, r.status())
		}
	}
	slices.SortFunc(all, func(a, b api.SourceStatus) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// Check connects to the broker of a source, which need not be stored yet.
func (m *Manager) Check(ctx context.Context, r api.Resource) (struct{}, error) {
	if err := validate(&r); err != nil {
		return struct{}{}, err
	}
	m.mu.Lock()
	full := m.active >= MaxSources && m.runners[r.Key()] == nil
	m.mu.Unlock()
	if full {
		return struct{}{}, m.errFull()
	}
	s, err := m.subscription(&r)
	if err != nil {
		return struct{}{}, err
	}
	s.Stored = m.exists(r.Tenant, r.Source.ID)
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return struct{}{}, s.driver.Check(ctx, &s.Subscription)
}

func validate(r *api.Resource) error {
	if r.Source == nil {
		return fmt.Errorf("%w: want a source", api.ErrInvalid)
	}
	return r.Validate()
}

// Await returns the state of a source when its runner has this revision, and has subscribed or failed to.
func (m *Manager) Await(ctx context.Context, want api.Resource) (api.SourceStatus, error) {
	s := api.SourceStatus{Tenant: want.Tenant, Name: want.Name, Zone: m.zone, State: api.SourceStarting, Lag: -1}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for range tasks.Poll(ctx, pollInterval) {
		if r, err := m.find(&want); err == nil && r.definition().Rev >= want.Rev {
			if s = r.status(); s.State != api.SourceStarting {
				break
			}
		}
	}
	return s, nil
}

// SkipFailing makes dead letters of a source's messages that wait for a retry, and returns their number.
func (m *Manager) SkipFailing(_ context.Context, of api.Resource) (int, error) {
	return m.skip(of, false)
}

// SkipBacklog is like SkipFailing, but includes the buffered messages of their keys.
func (m *Manager) SkipBacklog(_ context.Context, of api.Resource) (int, error) {
	return m.skip(of, true)
}

func (m *Manager) skip(of api.Resource, backlog bool) (int, error) {
	r, err := m.find(&of)
	if err != nil {
		return 0, err
	}
	r.mu.Lock()
	c := r.consumer
	r.mu.Unlock()
	if c == nil {
		return 0, nil
	}
	before := c.status().Skipped
	if !c.post(source.Event{Kind: source.EvSkip, Backlog: backlog}) {
		return 0, fmt.Errorf("%w: source %s is reconnecting; try again", api.ErrUnavailable, of.Name)
	}
	return c.status().Skipped - before, nil
}

func (m *Manager) find(source *api.Resource) (*runner, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.runners[source.Key()]; r != nil {
		return r, nil
	}
	return nil, fmt.Errorf("%w: zone %s does not consume a source %.80q", api.ErrNotFound, m.zone, source.Name)
}
