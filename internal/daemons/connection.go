package daemons

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/health"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/natsbus"
	"github.com/rubato-faas/rubato/messaging/nearbus"
)

// connection is a daemon's connection to NATS, with the stores that use it.
type connection struct {
	bus *natsbus.Bus
	// bulk carries JetStream. Unless it is bus, dispatches and results do not queue behind the chunks of objects.
	bulk    *natsbus.Bus
	js      *stores
	objects *jsstore.Store
	results *jsstore.Store
	models  *jsstore.Store
	health  *health.Checker
}

// messages returns the bus for a daemon's messages.
func (c *connection) messages(near *nearbus.Hub) messaging.Bus {
	if near == nil {
		return c.bus
	}
	return nearbus.New(c.bus, near)
}

// connected fails while there is no connection to NATS.
func (c *connection) connected() error {
	for _, bus := range c.buses() {
		if nc := bus.Conn(); !nc.IsConnected() {
			return fmt.Errorf("%w: not connected to NATS (%s)", api.ErrUnavailable, nc.Status())
		}
	}
	return nil
}

func (c *connection) buses() []*natsbus.Bus { return slices.Compact([]*natsbus.Bus{c.bulk, c.bus}) }

// Close implements io.Closer.
func (c *connection) Close() (err error) {
	for _, bus := range c.buses() {
		err = errors.Join(err, bus.Close())
	}
	return err
}

// errBusClosed: the connection to NATS was closed for a reason that reconnecting does not remove.
var errBusClosed = fmt.Errorf("%w: the connection to NATS is permanently closed", api.ErrUnavailable)

// serve runs a daemon until ctx is done or the connection to NATS is permanently closed. In the second case it returns
// an error, so that the service manager restarts the daemon, which would never receive a message again.
func (c *connection) serve(ctx context.Context, log *slog.Logger, run func(context.Context) error) error {
	ctx, release := tasks.CancelOn(ctx, c.bulk.Done())
	defer release()
	ctx, cancel := tasks.CancelOn(ctx, c.bus.Done())
	var checking sync.WaitGroup
	defer checking.Wait()
	defer cancel()
	checking.Go(func() { c.health.Run(ctx, log, c.remarks) })
	err := run(ctx)
	select {
	case <-c.bus.Done():
	case <-c.bulk.Done():
	default:
		return err
	}
	return errors.Join(errBusClosed, err)
}

// openTimeout limits how long a daemon waits for JetStream when it opens or creates a stream.
const openTimeout = 30 * time.Second

// minBulkPing is the shortest ping interval of the bulk connection. On a slow link, its pings queue behind chunks.
const minBulkPing = 10 * time.Second

// A daemon with several servers leaves one that is silent for this long.
const (
	// silenceTimeout leaves a node half of the default node_timeout to reconnect and report.
	silenceTimeout = 1500 * time.Millisecond
	// schedulerSilenceTimeout lets a leader reconnect before its standbys replace it, after the default leader_timeout.
	schedulerSilenceTimeout = 750 * time.Millisecond
)

// leaveSilentServer returns cfg with a timeout for silent servers. An operator who has raised ping_interval expects
// servers to be slow, so the pings alone decide then.
func leaveSilentServer(cfg natsbus.Config, timeout time.Duration) natsbus.Config {
	if cfg.PingInterval <= natsbus.DefaultConfig().PingInterval {
		cfg.SilenceTimeout = timeout
	}
	return cfg
}

func connect(ctx context.Context, cfg natsbus.Config, stores StoreConfig, log *slog.Logger) (*connection, error) {
	bus, err := dial(ctx, natsbus.Connect, cfg, log)
	if err != nil {
		return nil, err
	}
	c := &connection{bus: bus}
	cfg.Name += "-bulk"
	cfg.PingInterval = max(cfg.PingInterval, minBulkPing)
	cfg.SilenceTimeout = 0
	c.bulk, err = dial(ctx, bus.ConnectBeside, cfg, log.With("connection", "bulk"))
	if err != nil { // the server may limit connections
		log.Warn("no second connection to NATS: transfers of objects will delay calls", "err", err)
		c.bulk = bus
	}
	if err := c.open(ctx, stores, log); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	for _, s := range []*jsstore.Store{c.objects, c.results, c.models} {
		if lacks := s.Lacks(); lacks != "" {
			log.Warn("the object store has less than is configured", "fix", lacks)
		}
	}
	return c, nil
}

// dial returns as soon as ctx is done. The NATS client cannot be canceled, and waits for each unresponsive server in
// turn.
func dial(
	ctx context.Context, connect func(natsbus.Config, *slog.Logger) (*natsbus.Bus, error), cfg natsbus.Config,
	log *slog.Logger,
) (*natsbus.Bus, error) {
	var bus *natsbus.Bus
	done := make(chan error)
	go func() {
		var err error
		bus, err = connect(cfg, log)
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				_ = bus.Close() // nobody has used it
			}
		}
	}()
	select {
	case err := <-done:
		return bus, err
	case <-ctx.Done():
		return nil, api.ContextErr(ctx)
	}
}

// MakeBuckets creates the buckets of a site. At the hub, the coordinators do it. Nodes lack the permission.
func MakeBuckets(ctx context.Context, cfg ZoneConfig, log *slog.Logger) error {
	cfg.NATS.Name = cmp.Or(cfg.NATS.Name, "buckets")
	c, err := connect(ctx, cfg.NATS, cfg.Store.at(cfg.Site), log)
	if err != nil {
		return err
	}
	return c.Close()
}

func (c *connection) open(ctx context.Context, cfg StoreConfig, log *slog.Logger) error {
	if err := checkVersion(c.bus.Conn().ConnectedServerVersion()); err != nil {
		return err
	}
	js, err := jetstream.New(c.bulk.Conn())
	if err != nil {
		return err
	}
	c.js = newStores(js)
	c.js.disks = cfg.Disks
	open := jsstore.New
	if cfg.Wait {
		open = jsstore.Open
	}
	for _, b := range []struct {
		store **jsstore.Store
		cfg   jsstore.Config
	}{{&c.objects, cfg.Objects}, {&c.results, cfg.Results}, {&c.models, cfg.Models}} {
		if err := openWithRetry(ctx, log, "bucket "+b.cfg.Bucket, func(ctx context.Context) (err error) {
			*b.store, err = open(ctx, c.js, b.cfg)
			return err
		}); err != nil {
			return err
		}
	}
	if !cfg.NoRepair {
		if err := c.results.Repair(ctx); err != nil { // the bucket works until it is full
			log.Warn("cannot set the discard policy of the results bucket", "err", err)
		}
	}
	return nil
}

// checkSpace fails while the disks of the embedded servers are too full for uploads and asynchronous calls.
func (c *connection) checkSpace() error { return c.js.disks.Check(servers.SpaceLow) }

// remark returns a warning for operators about a daemon that is ready, or "".
func (c *connection) remark() string {
	if err := c.checkSpace(); err != nil {
		return noSpace(err)
	}
	closed := c.js.closed()
	if len(closed) == 0 {
		return ""
	}
	return storesNothing(closed...)
}

// noSpace describes an error of checkSpace for operators.
func noSpace(err error) string {
	return "uploads, deployments and asynchronous calls are rejected: " +
		strings.TrimPrefix(err.Error(), api.ErrUnavailable.Error()+": ")
}

// remarks returns what "rubato doctor" should say about the connection.
func (c *connection) remarks(ctx context.Context) (out []wire.Remark) {
	c.js.confirm(ctx, closedAfter)
	if err := c.checkSpace(); err != nil {
		out = append(out, wire.Remark{
			Urgent: true, Problem: noSpace(err),
			Fix: "Delete files or objects, or enlarge the disk. Writes then resume without a restart.",
		})
	} else if closed := c.js.closed(); len(closed) > 0 {
		out = append(out, wire.Remark{
			Urgent: true, Problem: "NATS stores nothing in " + strings.Join(closed, ", "),
			Fix: "Free disk space on the NATS servers, then restart them.",
		})
	}
	denied := slices.Concat(c.bus.Denied(), c.bulk.Denied())
	slices.Sort(denied)
	for _, what := range slices.Compact(denied) {
		out = append(out, wire.Remark{
			Urgent: true, Problem: "its NATS user lacks a permission: " + what,
			Fix: "Grant it as in this release's nats.conf, or regenerate the files with \"rubato init renew\". " +
				"Then restart the daemon.",
		})
	}
	return out
}
