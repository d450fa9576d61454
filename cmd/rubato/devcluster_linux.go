package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/cli/dev"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// The only node of the cluster that dev starts has this capacity. Further calls wait.
const devSlots, devMemoryMB = 16, 8192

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
	opts.Node.Dev = true
	opts.Node.Node.DrainTimeout = 5 * time.Second // or a Worker would delay each exit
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
	stopDashboard, err := startDashboard(d.cmd, cl, opts.Dir)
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
