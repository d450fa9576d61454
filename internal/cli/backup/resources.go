package backup

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/console"
)

// savedResources are schedules, sources, encrypted secrets, accounts, tokens and issuers, by key.
type savedResources map[string]api.Resource

// apply adds a page of the catalog's changes. It clears what a restore assigns again, so that a resource equals its
// restored copy.
func (s savedResources) apply(changes []api.Resource) {
	for _, r := range changes {
		if r.Rev = 0; r.Schedule != nil {
			r.Schedule.SinceMs = 0
		}
		if r.Account != nil {
			r.Account.Purging = nil
		}
		if s[r.Key()] = r; r.Deleted() {
			delete(s, r.Key())
		}
	}
}

func (s savedResources) count(kind api.ResourceKind) (n int) {
	for _, r := range s {
		if r.Kind == kind {
			n++
		}
	}
	return n
}

// sorted returns the resources that match, in order of key.
func (s savedResources) sorted(matches func(api.Resource) bool) (list []api.Resource) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if matches(s[key]) {
			list = append(list, s[key])
		}
	}
	return list
}

func (r *restorePlan) compareResources(existing, saved savedResources) {
	isAccess := func(_ string, r api.Resource) bool { return r.Kind.IsAccess() } // see planAccess
	r.resources, existing = maps.Clone(saved), maps.Clone(existing)
	maps.DeleteFunc(r.resources, isAccess)
	maps.DeleteFunc(existing, isAccess)
	for _, key := range slices.Sorted(maps.Keys(existing)) {
		if old := existing[key]; reflect.DeepEqual(old, saved[key]) {
			delete(r.resources, key)
			r.same++
		} else {
			r.others = append(r.others, describe(&old))
		}
	}
	r.keepSources(existing)
}

// setResources restores the resources of one kind. Schedules begin now, so that no past tick fires. Sources keep their
// IDs, and with them their positions at the brokers.
func (s *site) setResources(ctx context.Context, all savedResources, kind api.ResourceKind) error {
	resources := all.sorted(func(r api.Resource) bool { return r.Kind == kind })
	bar := console.NewSteps(s.progress, fmt.Sprintf("restoring %ss", kind), len(resources))
	defer bar.Done()
	return forEach(ctx, resources, func(r api.Resource) error {
		if r = r.Clone(); r.Schedule != nil {
			r.Schedule.SinceMs = time.Now().UnixMilli()
		}
		if _, err := s.change(ctx, catalog.Command{Kind: catalog.SetResource, Resource: &r}); err != nil {
			return fmt.Errorf("%s %s/%s: %w", r.Kind, r.Tenant, r.Name, err)
		}
		bar.Add(1)
		return nil
	})
}

// setControls restores a function's concurrency limit and its policy for asynchronous calls.
func (s *site) setControls(ctx context.Context, f *savedFunction) error {
	if f.Controls.MaxRunning == nil && f.Controls.Async == (api.AsyncPolicy{}) {
		return nil
	}
	for _, kind := range []catalog.Kind{catalog.SetMaxRunning, catalog.SetAsync} {
		cmd := catalog.Command{Kind: kind, Tenant: f.Versions[0].Tenant, Name: f.Versions[0].Name, Controls: &f.Controls}
		if _, err := s.change(ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}
