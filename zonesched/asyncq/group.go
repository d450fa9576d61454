package asyncq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

// Prepare returns a call as it is queued: with its version, and as a root if its function has api.AsyncPolicy.Then.
func (q *Queue) Prepare(catalog Catalog, inv *api.Invocation) (*api.Invocation, error) {
	if _, exists := catalog.Function(inv.FunctionID()); !exists {
		return nil, fmt.Errorf("%w: no function %q", api.ErrNotFound, inv.Function)
	}
	inv, err := catalog.Resolve(inv)
	if err != nil {
		return nil, err
	}
	then := catalog.Published(inv.FunctionID()).Controls.Async.Then
	if then == "" && inv.Group == nil {
		return inv, nil
	}
	inv = new(*inv)
	if then != "" {
		inv.Group = new(*cmp.Or(inv.Group, &api.Group{SinceMs: time.Now().UnixMilli()}))
		inv.Group.Root = cmp.Or(inv.Group.Root, inv.ID) // a resent root keeps its group
		inv.Group.Then = then
	}
	f, _ := catalog.Target(inv)
	addsMembers := inv.Group.Root != "" || inv.Group.Innermost() != "" && len(f.Calls) > 0
	if addsMembers && !api.ZoneAllowed(f.Sites, q.cfg.Zone) {
		return nil, fmt.Errorf("%w: function %s is pinned to %s, but the calls of a group that have --then or --calls run "+
			"in its zone, %s: submit it at a gateway of a pinned zone", api.ErrInvalid, f.Name,
			strings.Join(f.Sites, ", "), q.cfg.Zone)
	}
	inv.Local = inv.Local || addsMembers
	return inv, nil
}

// hasMembers reports whether the stream has a call whose innermost group this is. One read proves that a group has
// ended: a call is stored before its parent leaves, and a final call stands in for the members of an inner group.
func (q *Queue) hasMembers(ctx context.Context, tenant, group string) (bool, error) {
	raw, err := q.fetch(ctx, 0, q.bySeq(1, jetstream.WithGetMsgSubject(q.subject(group, tenant, "*"))))
	if err != nil {
		return false, unavailable("look up group", group, err)
	}
	return raw != nil, nil
}

// checkGroup returns async.Event.GroupPending and GroupFailure for a final call.
func (q *Queue) checkGroup(ctx context.Context, final *api.Invocation) (pending bool, failure string, err error) {
	if pending, err = q.hasMembers(ctx, final.Tenant, final.Group.After); pending || err != nil {
		return pending, "", err
	}
	if failure, err = q.Letters.WhyIncomplete(ctx, final); err != nil {
		return false, "", err
	}
	pending, err = q.hasMembers(ctx, final.Tenant, final.Group.After) // a resent one may have deleted its mark
	return pending, failure, err
}

// Group returns the status of a group, or api.ErrNotFound. indexed counts the calls that the leader knows of a group.
func (q *Queue) Group(
	ctx context.Context, tenant, id string, indexed func(group string) (int, error),
) (s api.GroupStatus, err error) {
	// The index lags, so the disk is read too, in the order in which the calls of a group follow each other.
	root, rootPending, err := q.Result(ctx, tenant, id)
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return s, err
	}
	if rootPending {
		if rootPending, err = q.isRoot(ctx, tenant, id); err != nil {
			return s, err
		}
	}
	isRoot := root != nil && root.Group != ""
	if isRoot { // roots with one idempotency key share a group
		id = root.Group
	}
	s = api.GroupStatus{ID: id, Zone: q.cfg.Zone}
	if s.Pending, err = indexed(id); err != nil {
		return s, err
	}
	hasMembers, err := q.hasMembers(ctx, tenant, id)
	if err != nil {
		return s, err
	}
	_, finalPending, err := q.Result(ctx, tenant, callid.Final(id))
	if err == nil {
		s.Then = callid.Final(id)
	} else if !errors.Is(err, api.ErrNotFound) {
		return s, err
	}
	if rootPending || hasMembers || finalPending {
		s.Pending = max(s.Pending, 1)
	}
	marks, err := q.Letters.Marks(ctx, tenant, id)
	s.Failed = len(marks.Failed)
	s.Lost = marks.Lost
	s.Canceled = marks.Canceled
	if known := isRoot || s.Pending > 0 || s.Then != "" || marks.Any; !known && err == nil {
		err = fmt.Errorf("%w: no group %s in zone %s: want the ID of a batch, or of a call of a function with --then. "+
			"If it began at another site, ask a gateway of that site",
			api.ErrNotFound, id, q.cfg.Zone)
	}
	return s, err
}

// isRoot reports whether a call that was just found in the stream begins a group. If it has left since, it may.
func (q *Queue) isRoot(ctx context.Context, tenant, id string) (bool, error) {
	raw, err := q.fetch(ctx, 0, q.byID(tenant, id))
	if err != nil {
		return false, unavailable("look up", id, err)
	}
	if raw == nil {
		return true, nil
	}
	m, err := q.decode(raw)
	return err == nil && m.Call.Group != nil && m.Call.Group.Root == id, err
}
