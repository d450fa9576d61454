package noded

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	usage "github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/messaging"
)

const (
	// usageFile has the usage that no leader had stored when the node stopped.
	usageFile = "usage.json"
	// usageTimeout limits the wait for a receipt, and at a shutdown for all of them.
	usageTimeout = 2 * time.Second
	// usageWarnAfter is the number of failed deliveries in a row after which the node warns.
	usageWarnAfter = 60
)

// reportUsage delivers the core's usage to the leader until stop is called. Call that when the loop has exited.
func (d *Daemon) reportUsage() (stop func()) {
	file := filepath.Join(d.cfg.Dir, usageFile)
	var left []usage.Queue
	if err := readJSON(file, &left); err != nil {
		d.log.Error("the usage from before the restart is lost", "err", err)
		left = nil
	}
	outbox, failures := usage.NewOutbox(d.cfg.Name+"/"+rand.Text(), left), 0
	stopReports := tasks.Background(d.loop.ctx, func(ctx context.Context) {
		tasks.Every(ctx, usage.ReportInterval, func() {
			var used usage.Tally
			var epoch api.Epoch
			if !d.loop.do(func() { used, epoch = d.core.TakeUsage(time.Now()), d.core.Epoch() }) {
				return
			}
			outbox.Add(time.Now(), d.withCPU(used))
			if err := outbox.Deliver(false, UsageSender(ctx, d.conn, d.cfg.Zone, epoch)); err == nil {
				failures = 0
			} else if failures++; failures == usageWarnAfter {
				d.log.Warn("the leader does not take usage; the node keeps it", "err", err)
			}
		})
	})
	return func() {
		if stopReports(); d.loop.ctx.Err() != nil && d.failed == nil { // Kill
			return
		}
		ctx, cancel := context.WithTimeout(d.loop.ctx, usageTimeout)
		defer cancel()
		outbox.Add(time.Now(), d.withCPU(d.core.TakeUsage(time.Now())))
		_ = outbox.Deliver(true, UsageSender(ctx, d.conn, d.cfg.Zone, d.core.Epoch())) // the file gets the rest
		if err := writeUsage(file, outbox.Close()); err != nil {
			d.log.Error("usage that no leader has stored is lost", "err", err)
		}
	}
}

// withCPU adds the CPU time of sandboxes to the core's usage, if the node can meter it.
func (d *Daemon) withCPU(used usage.Tally) usage.Tally {
	add := func(tenant, function string, cpu time.Duration) {
		used.Add(usage.Name{Tenant: tenant, Function: function}, usage.Counts{CPUUs: cpu.Microseconds()})
	}
	metered := true // models and WASM modules compute only in calls
	if rt, ok := d.boxes.runtimes[api.RuntimeProcess].(sandbox.CPUMeter); ok {
		metered = rt.TakeCPU(add)
	}
	if metered {
		for _, row := range used.Rows() {
			used.Add(row.Name, usage.Counts{CPUCalls: row.Calls})
		}
	}
	return used
}

// UsageSender returns the function with which an outbox reaches a zone's leader.
func UsageSender(
	ctx context.Context, conn *messaging.Conn, zone string, epoch api.Epoch,
) func(*usage.Report) (usage.Receipt, error) {
	return func(r *usage.Report) (receipt usage.Receipt, err error) {
		r.Epoch = epoch
		b, err := json.Marshal(r)
		if err == nil {
			err = askLeader(ctx, conn, zone, &wire.Query{Kind: usage.QueryKind, Arg: string(b)}, usageTimeout, &receipt)
		}
		return receipt, err
	}
}

func askLeader(ctx context.Context, c *messaging.Conn, zone string, q *wire.Query, limit time.Duration, out any) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var reply wire.QueryReply
	if err := c.Request(ctx, wire.SubjectLeader(zone, "query"), q, &reply); err != nil {
		return err
	}
	b, err := reply.JSON()
	if err != nil {
		return err
	}
	return json.Unmarshal(b, out)
}

// readJSON leaves out unchanged if the file does not exist.
func readJSON(file string, out any) error {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return json.Unmarshal(b, out)
}

func writeUsage(file string, left []usage.Queue) error {
	if len(left) == 0 {
		return os.RemoveAll(file)
	}
	b, err := json.Marshal(left)
	if err != nil {
		return err
	}
	return durable.Write(file, b)
}
