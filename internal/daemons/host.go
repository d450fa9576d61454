package daemons

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// host is what each daemon runs on: a connection to NATS, metrics, an HTTP listener and a locked directory.
type host struct {
	conn   *connection
	reg    *prometheus.Registry
	ln     net.Listener // nil if the daemon serves no HTTP
	limits ops.Limits
	lock   io.Closer // nil for a coordinator
	log    *slog.Logger
}

func newHost(log *slog.Logger) host { return host{reg: ops.NewRegistry(), log: log} }

// Metrics returns what the daemon serves at /metrics.
func (h *host) Metrics() prometheus.Gatherer { return h.reg }

// StaticRemarks returns what "rubato doctor" reports about the daemon for as long as it runs.
func (h *host) StaticRemarks() []wire.Remark { return h.conn.health.Static }

// connect connects to NATS, by this name unless cfg has one.
func (h *host) connect(ctx context.Context, cfg natsbus.Config, name string, stores StoreConfig) (err error) {
	cfg.Name = cmp.Or(cfg.Name, name)
	if h.conn, err = connect(ctx, cfg, stores, h.log); err == nil {
		register(h.reg, nil, h.conn.collect)
	}
	return err
}

// watchCredentials adds the daemon's and the machine's credentials to the health check.
func (h *host) watchCredentials(nats natsbus.Config, stores StoreConfig) {
	h.conn.health.Credentials = stores.Credentials
	if file := cmp.Or(nats.CredsFile, nats.NKeySeedFile); file != "" { // each reconnect reads it
		h.conn.health.Watch(file, func() error { return servers.CheckSeed(file) })
	}
	for _, name := range slices.Sorted(maps.Keys(stores.Reloads)) {
		h.conn.health.Watch(name, stores.Reloads[name])
	}
}

func (h *host) listen(cfg HTTPConfig) (err error) {
	h.limits = ops.DefaultLimits()
	if h.limits.MaxConns = cfg.MaxConns; cfg.TLS.Enabled() {
		if h.limits.TLS, err = cfg.TLS.Server(); err != nil {
			return err
		}
	}
	if h.ln, err = net.Listen("tcp", cfg.Listen); err != nil {
		return fmt.Errorf("cluster listen: %w", err)
	}
	return nil
}

// serve runs a daemon, and serves its health and metrics until it has stopped.
func (h *host) serve(ctx context.Context, ready func() error, run func(context.Context) error) error {
	if h.ln == nil {
		return h.conn.serve(ctx, h.log, run)
	}
	httpCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- ops.Serve(httpCtx, h.ln, ops.Handler(h.reg, ready, h.conn.remark), h.limits) }()
	err := h.conn.serve(ctx, h.log, run)
	stop()
	return errors.Join(err, <-served)
}

// close also works after a start that failed.
func (h *host) close() {
	if h.conn != nil {
		h.release("close bus", h.conn)
	}
	if h.lock != nil {
		h.release("unlock directory", h.lock)
	}
}

// release closes c. An error is only logged, because the daemon is stopping.
func (h *host) release(what string, c io.Closer) {
	if err := c.Close(); err != nil && !errors.Is(err, context.Canceled) {
		h.log.Debug(what, "err", err)
	}
}

// LockDir reserves a directory for this process. Without the lock, a node that is started twice would empty the
// directory of the first one, and two embedded NATS servers would write to the same files. The lock ends with the
// process.
func LockDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cluster dir: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cluster lock: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: directory %s is in use by another process (%w). Stop that one, or choose "+
			"another directory", api.ErrUnavailable, dir, err), f.Close())
	}
	return dirLock{f}, nil
}

type dirLock struct{ file *os.File }

// Close unlocks the directory. Closing the file is not enough: a sandbox that is starting has a copy of each descriptor
// between fork and exec, and the lock lasts as long as any copy.
func (l dirLock) Close() error {
	err := unix.Flock(int(l.file.Fd()), unix.LOCK_UN)
	return errors.Join(err, l.file.Close())
}
