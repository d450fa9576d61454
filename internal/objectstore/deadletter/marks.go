package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Results expire, letters can be deleted, and cancellations leave none, so nothing of that proves that a group has
// succeeded. Instead, a call that leaves the queue without success first writes an empty object, a mark, in each of
// its groups. The mark of a letter is named like the letter, ID/FUNCTION.

// markLost, like the marks of package objectstore, stands for no single letter.
const markLost = "lost"

// namedFailures limits the IDs in the reason of a final call.
const namedFailures = 10

// Mark writes a mark in groups, unless they have it.
func (s *Store) Mark(ctx context.Context, tenant, name string, groups ...string) error {
	for _, group := range groups {
		_, err := s.objects.Create(ctx, objectstore.MarkPrefix(tenant, s.zone, group)+name, strings.NewReader(""))
		if err != nil && !errors.Is(err, api.ErrExists) {
			return fmt.Errorf("mark group %s: %w", group, err)
		}
	}
	return nil
}

// Abandon is for a call that leaves the queue with neither success nor a letter. It deletes the call's handoffs.
func (s *Store) Abandon(ctx context.Context, inv *api.Invocation) error {
	if err := s.Mark(ctx, inv.Tenant, markLost, inv.Group.All()...); err != nil {
		return err
	}
	return s.Release(ctx, inv)
}

// Unmark deletes the marks of the letter that a call repeats. The call has succeeded, or has its own marks.
func (s *Store) Unmark(ctx context.Context, inv *api.Invocation) error {
	if inv.Group == nil || inv.Group.Replaces == "" {
		return nil
	}
	for _, group := range inv.Group.All() {
		key := objectstore.MarkPrefix(inv.Tenant, s.zone, group) + inv.Group.Replaces + "/" + inv.Function
		if err := s.objects.Delete(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// Marks are those of a group.
type Marks struct {
	Failed []string // IDs of letters
	// Any is false for a group without marks. The others are as in api.GroupStatus.
	Any, Lost, Canceled bool
}

// Marks reads the marks of a group.
func (s *Store) Marks(ctx context.Context, tenant, group string) (Marks, error) {
	prefix := objectstore.MarkPrefix(tenant, s.zone, group)
	infos, _, err := s.objects.Page(ctx, prefix, "", math.MaxInt32)
	m := Marks{Any: len(infos) > 0}
	for _, info := range infos {
		name, _, ofLetter := strings.Cut(strings.TrimPrefix(info.Key, prefix), "/")
		switch {
		case ofLetter:
			m.Failed = append(m.Failed, name)
		case name == markLost:
			m.Lost = true
		case name == objectstore.MarkCanceled:
			m.Canceled = true
		}
	}
	return m, err
}

// WhyIncomplete says why a final call must not run, or returns "". Its group must have no members left.
func (s *Store) WhyIncomplete(ctx context.Context, final *api.Invocation) (string, error) {
	g := final.Group
	m, err := s.Marks(ctx, final.Tenant, g.After)
	var failed []string
	for _, id := range m.Failed {
		if id != g.Replaces {
			failed = append(failed, id)
		}
	}
	const anyway = "rubato dead-letters resend --incomplete runs this call anyway"
	switch {
	case err != nil:
		return "", err
	case m.Canceled:
		return fmt.Sprintf("group %s was canceled", g.After), nil
	case g.Incomplete:
		return "", nil
	case m.Lost:
		return fmt.Sprintf("calls of group %s were canceled, or left no dead letter (%s)", g.After, anyway), nil
	case len(failed) > 0:
		return fmt.Sprintf("%d of its group's calls failed, such as %s (rubato dead-letters resend --group %s repeats them)",
			len(failed), strings.Join(failed[:min(len(failed), namedFailures)], ", "), g.After), nil
	case time.Since(time.UnixMilli(g.SinceMs)) > s.cfg.Keep:
		return fmt.Sprintf("group %s is older than %v, so its failures may be forgotten (%s)", g.After, s.cfg.Keep,
			anyway), nil
	}
	return "", nil
}

// checkResend rejects the letter of a group that is in another zone's queue, or that was canceled.
func (s *Store) checkResend(ctx context.Context, tenant string, l *Letter) error {
	if len(l.Groups) > 0 && l.Zone != s.zone {
		return fmt.Errorf("%w: dead letter %s belongs to a group in zone %s: resend it with --zone %[3]s",
			api.ErrInvalid, l.ID, l.Zone)
	}
	for _, group := range l.Groups {
		canceled, err := s.exists(ctx, objectstore.MarkPrefix(tenant, s.zone, group)+objectstore.MarkCanceled)
		if err != nil {
			return err
		}
		if canceled {
			return fmt.Errorf("%w: group %s was canceled, so none of its calls runs again (show --payload prints "+
				"the payload of dead letter %s)", api.ErrPrecondition, group, l.ID)
		}
	}
	return nil
}
