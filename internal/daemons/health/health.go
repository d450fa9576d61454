//go:build linux

package health

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// Checker caches the result of the last health check, so that a heartbeat need not wait for a disk. It is safe for
// concurrent use.
type Checker struct {
	// Static are remarks that hold as long as the daemon runs. Set them before Run.
	Static []wire.Remark
	// Ephemeral is as in wire.HealthCheck. Set it before Run.
	Ephemeral bool
	// ProbeDisk makes each check write to the disk. Set it before Run.
	ProbeDisk bool
	// Credentials, if set before Run, returns those of wire.HealthCheck.
	Credentials func() *api.Credentials

	version    string
	dir        string   // on the disk with the daemon's state
	certs      []string // PEM files
	files      []*watchedFile
	found      atomic.Pointer[[]wire.Remark]
	diskFailed atomic.Bool
}

// interval is the time between two health checks.
const interval = 15 * time.Second

// probeTimeout is long, since a sync on a healthy disk can wait for seconds behind the extraction of a large image.
const probeTimeout = 10 * time.Second

// New returns a checker for the disk of dir and the certificates in files.
func New(dir string, files ...ops.TLSFiles) *Checker {
	c := &Checker{version: ops.CurrentBuild().Short(), dir: dir}
	for _, f := range files {
		if f.Cert != "" && !slices.Contains(c.certs, f.Cert) {
			c.watchKeyPair(f)
		}
		for _, name := range []string{f.Cert, f.CA} {
			if name != "" && !slices.Contains(c.certs, name) {
				c.certs = append(c.certs, name)
			}
		}
	}
	return c
}

// Run checks periodically until ctx is done. more returns further remarks.
func (c *Checker) Run(ctx context.Context, log *slog.Logger, more func(context.Context) []wire.Remark) {
	for range tasks.Poll(ctx, interval) {
		c.diskFailed.Store(c.ProbeDisk && durable.DiskFails(c.dir, probeTimeout))
		found := slices.Concat(c.checkFiles(ctx, log), c.check(time.Now()), more(ctx))
		c.found.Store(&found)
	}
}

// Result returns what the daemon reports about itself.
func (c *Checker) Result() *wire.HealthCheck {
	result := &wire.HealthCheck{Version: c.version, UnixMs: time.Now().UnixMilli(), Ephemeral: c.Ephemeral}
	if found := c.found.Load(); found != nil {
		result.Remarks = slices.Clone(*found) // the receiver may be in this process
	}
	if c.diskFailed.Load() {
		result.MarkDiskFailed()
	}
	if c.Credentials != nil {
		result.Credentials = c.Credentials()
	}
	result.Limit()
	return result
}

func (c *Checker) check(now time.Time) (out []wire.Remark) {
	out = append(out, c.Static...)
	var disk unix.Statfs_t
	if err := unix.Statfs(c.dir, &disk); err == nil {
		// as df does: what is reserved for the system is neither free nor used
		out = append(out, diskRemarks(disk.Bavail, disk.Blocks-disk.Bfree+disk.Bavail)...)
	}
	var programs unix.Statfs_t
	if unix.Statfs(filepath.Join(c.dir, "process", "bin"), &programs) == nil { // only nodes have it
		out = append(out, mountRemarks(int64(programs.Flags))...)
	}
	for _, name := range c.certs {
		if expiry, err := expiryOf(name); err != nil {
			out = append(out, wire.Remark{
				Urgent: true, Problem: fmt.Sprintf("cannot read certificate: %v", err), Fix: "Restore the file.",
			})
		} else {
			out = append(out, CertificateRemarks(name, expiry, now)...)
		}
	}
	return out
}

// Thresholds of free disk space, in percent.
const (
	diskLow  = 10
	diskFull = 3
)

func diskRemarks(free, all uint64) []wire.Remark {
	if all == 0 || free*100 >= all*diskLow {
		return nil
	}
	return []wire.Remark{{
		Urgent: free*100 < all*diskFull, Problem: fmt.Sprintf("the disk has only %d %% free space", free*100/all),
		Fix: "Delete unused files, or enlarge the disk. NATS rejects writes when its disk is full.",
	}}
}

// mountRemarks returns a remark if programs cannot run from a disk with these flags.
func mountRemarks(flags int64) []wire.Remark {
	if flags&unix.MS_NOEXEC == 0 {
		return nil
	}
	return []wire.Remark{{
		Urgent: true, Problem: "its data directory is on a file system mounted with noexec, so functions cannot start",
		Fix: "Remount it with exec, or move the data directory.",
	}}
}

// expiryOf returns when the first certificate of a PEM file expires.
func expiryOf(file string) (expiry time.Time, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return expiry, err
	}
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return expiry, fmt.Errorf("%s: %w", file, err)
		}
		if expiry.IsZero() || c.NotAfter.Before(expiry) {
			expiry = c.NotAfter
		}
	}
	if expiry.IsZero() {
		return expiry, fmt.Errorf("%s has no certificate", file)
	}
	return expiry, nil
}
