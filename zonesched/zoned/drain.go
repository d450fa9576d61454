package zoned

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
)

// drain takes a node out of service, or with undo back into it. The node keeps that itself. drain returns when its
// report has come, so that this leader sends calls accordingly.
func (d *Daemon) drain(ctx context.Context, name string, undo bool) (*zonesched.NodeView, error) {
	n, err := d.node(ctx, name)
	if err != nil {
		return nil, err
	}
	if !n.Live {
		return nil, fmt.Errorf("%w: node %s of zone %s does not run now, so it takes no calls",
			api.ErrInvalid, name, d.cfg.Zone)
	}
	var r wire.Reply
	err = d.request(ctx, wire.SubjectNode(d.cfg.Zone, name, "drain"), &wire.Drain{Undo: undo}, &r)
	if errors.Is(err, messaging.ErrNoResponders) {
		return nil, fmt.Errorf("%w: node %s is of an older release, which can only be drained by stopping it",
			api.ErrInvalid, name)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: node %s: %w", api.ErrUnavailable, name, err)
	}
	if err := r.Code.Err(r.Message); err != nil {
		return nil, err
	}
	for n.Draining == undo && pause(ctx, drainLook) {
		if n, err = d.node(ctx, name); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// drainLook is the pause between two looks whether the node's report has come.
const drainLook = 10 * time.Millisecond

func (d *Daemon) node(ctx context.Context, name string) (*zonesched.NodeView, error) {
	var n *zonesched.NodeView
	if err := d.view(ctx, func() { n = d.core.Node(time.Now(), name) }); err != nil {
		return nil, err
	}
	if n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("%w: no node %q in zone %s (rubato nodes lists them)", api.ErrNotFound, name, d.cfg.Zone)
}
