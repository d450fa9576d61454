package noded

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// drainedFile records whether an operator has taken the node out of service: true or false. A missing file means false.
const drainedFile = "drained.json"

func loadDrained(path string) (out bool, err error) {
	if err := readJSON(path, &out); err != nil {
		return false, fmt.Errorf("noded read %s: %w (remove the file if the node may take calls)", path, err)
	}
	return out, nil
}

// onDrain takes the node out of service or puts it back. It replies when that is on disk, so it outlasts a restart.
func (d *Daemon) onDrain(o *wire.Drain, replyTo string) {
	r := &wire.Reply{}
	if err := durable.Write(filepath.Join(d.cfg.Dir, drainedFile), fmt.Append(nil, !o.Undo)); err != nil {
		r.Code, r.Message = api.CodeInternal, "the node cannot store its drain state: "+err.Error()
	} else {
		d.log.Info("an operator has changed the node's drain state", "drained", !o.Undo)
		d.loop.post(nodeagent.Event{Kind: nodeagent.EvService, Out: !o.Undo})
	}
	d.conn.Send(replyTo, r)
}

// handOverReplyTimeout is how long a leader that hangs delays a shutdown.
const handOverReplyTimeout = time.Second

// handOver waits while the leader starts this node's functions elsewhere. A query that fails leaves the last reply in
// force: so an older or absent leader causes no wait, and a failover does not end one.
func (d *Daemon) handOver() {
	ctx, cancel := context.WithTimeout(d.loop.ctx, d.cfg.HandOver)
	defer cancel()
	query := &wire.Query{Kind: "hand-over", Arg: d.cfg.Name}
	for pending := false; ctx.Err() == nil; tasks.Sleep(ctx, wire.HandOverInterval) {
		_ = askLeader(ctx, d.conn, d.cfg.Zone, query, handOverReplyTimeout, &pending)
		if !pending {
			return
		}
	}
}

// awaitBackgroundWork waits until no sandbox may work after its last response any more, but not beyond a limit.
func (d *Daemon) awaitBackgroundWork(limit time.Time) {
	left := max(time.Until(d.core.WorksUntil()), time.Until(d.boxes.lastClose))
	if left = min(left, time.Until(limit)); left > 0 {
		d.log.Info("node waits for the waitUntil of Workers", "at_most", left.Round(time.Second))
		tasks.Sleep(d.loop.ctx, left)
	}
}
