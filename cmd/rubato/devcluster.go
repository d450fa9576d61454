package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/cli/dev"
	"github.com/rubato-faas/rubato/internal/daemons"
)

const (
	// The only node of the cluster that dev starts has this capacity. Further calls wait.
	devSlots, devMemoryMB = 16, 8192
	// devProbeTimeout limits the wait for the first response of a cluster that already runs.
	devProbeTimeout = 10 * time.Second
)

// checkLoopback rejects an address that may belong to another machine. It resolves no names.
func checkLoopback(listen string) error {
	host, port, err := net.SplitHostPort(listen)
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if at, bad := netip.ParseAddrPort(net.JoinHostPort(host, port)); err != nil || bad != nil || !at.Addr().IsLoopback() {
		return usage("--listen %q: want a loopback address such as 127.0.0.1:7070 (rubato apply deploys to other "+
			"clusters)", listen)
	}
	return nil
}

// connect finds or starts the local cluster. stop shuts it down only if connect has started it.
func (d *developer) connect(ctx context.Context) (stop func() error, err error) {
	conn, err := (&net.Dialer{Timeout: devProbeTimeout}).DialContext(ctx, "tcp", d.listen)
	if err != nil {
		return d.startCluster(ctx)
	}
	_ = conn.Close()
	if err := d.useGateway("http://" + d.listen); err != nil {
		return nil, err
	}
	// A port on loopback can be a tunnel to production. Such a gateway wants a token, and dev has none.
	ctx, cancel := context.WithTimeout(ctx, devProbeTimeout)
	defer cancel()
	const advice = "choose a free address with --listen, such as --listen 127.0.0.1:7171"
	_, err = d.client.Functions(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusUnauthorized {
		return nil, fmt.Errorf("the cluster at %s requires a token, so it is not for development: %s", d.listen, advice)
	} else if err != nil {
		return nil, fmt.Errorf("%s is in use, but not by a working local cluster: %s\n%w", d.listen, advice, err)
	}
	d.printf("using the running cluster at %s", d.g.server)
	return func() error { return nil }, nil
}

func (d *developer) useGateway(url string) (err error) {
	if other := d.getenv("RUBATO_SERVER"); other != "" && other != url {
		d.printf("ignoring RUBATO_SERVER: rubato dev deploys only to the local cluster at --listen")
	}
	d.g.server = url
	d.client, err = d.g.client()
	return err
}

// startCluster starts the smallest cluster: one of each daemon.
func (d *developer) startCluster(ctx context.Context) (stop func() error, err error) {
	o := defaultUpOptions()
	o.listen, o.zones, o.nodes, o.schedulers, o.slots, o.memoryMB = d.listen, 1, 1, 1, devSlots, devMemoryMB
	if o.data, err = d.dataDir(); err != nil {
		return nil, err
	}
	if err := o.check(); err != nil {
		return nil, err
	}
	log, err := ops.NewLogger(d.cmd.ErrOrStderr(), o.level, "text")
	if err != nil {
		return nil, err
	}
	opts, err := o.cluster(log)
	if err != nil {
		return nil, err
	}
	opts.Coordinators = 1
	if err := os.MkdirAll(opts.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	d.printf("starting a local cluster with its state in %s", opts.Dir)
	release := daemons.AcquireCgroup(ctx, log)
	cl, err := daemons.Up(ctx, opts)
	if err != nil {
		release()
		return nil, o.explain(err)
	}
	down := func() error {
		defer release()
		return errors.Join(cl.Down(), cl.Err())
	}
	if err := d.useGateway(cl.GatewayURLs()[0]); err != nil {
		return nil, errors.Join(err, down())
	}
	d.printf("the cluster is up at %s", d.g.server)
	stopDashboard, err := startDashboard(d.cmd, cl)
	if err != nil {
		return nil, errors.Join(err, down())
	}
	for _, r := range cl.Nodes[0].StaticRemarks() {
		d.printf("warning: %s\n  %s", r.Problem, r.Fix)
	}
	d.broken = cl.Broken()
	return func() error {
		d.printf("stopping the cluster")
		stopDashboard()
		return down()
	}, nil
}

// dataDir returns --data, or a directory for this project outside its source tree. So the schedules and secrets of one
// project do not appear in the next.
func (d *developer) dataDir() (string, error) {
	if d.data != "" {
		return d.data, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("%w: name a data directory with --data", err)
	}
	project, err := filepath.Abs(d.path)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(project); err != nil || !info.IsDir() {
		project = filepath.Dir(project)
	}
	sum := sha256.Sum256([]byte(project))
	return filepath.Join(cache, "rubato", "dev", fmt.Sprintf("%s-%x", dev.FunctionName(project), sum[:4])), nil
}
