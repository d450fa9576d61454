package cluster

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/ops"
)

// exam looks for faults that a daemon can see on its own machine. It keeps what it found, so that a heartbeat need not
// wait for a disk.
type exam struct {
	version string
	dir     string   // on the disk with the daemon's state
	certs   []string // PEM files
	lasting []wire.Remark
	found   atomic.Pointer[[]wire.Remark]
}

// examEvery is the time between two exams.
const examEvery = 15 * time.Second

func newExam(dir string, files ...ops.TLSFiles) *exam {
	e := &exam{version: ops.CurrentBuild().Short(), dir: dir}
	for _, f := range files {
		for _, name := range []string{f.Cert, f.CA} {
			if name != "" && !slices.Contains(e.certs, name) {
				e.certs = append(e.certs, name)
			}
		}
	}
	return e
}

// run examines until ctx ends. more returns further remarks.
func (e *exam) run(ctx context.Context, more func(context.Context) []wire.Remark) {
	t := time.NewTicker(examEvery)
	defer t.Stop()
	for {
		found := append(e.look(time.Now()), more(ctx)...)
		e.found.Store(&found)
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// checkup returns what the daemon says about itself.
func (e *exam) checkup() *wire.Checkup {
	c := &wire.Checkup{Version: e.version, UnixMs: time.Now().UnixMilli()}
	if found := e.found.Load(); found != nil {
		c.Remarks = slices.Clone(*found) // the receiver may be in this process
	}
	c.Limit()
	return c
}

func (e *exam) look(now time.Time) (out []wire.Remark) {
	out = append(out, e.lasting...)
	var disk unix.Statfs_t
	if err := unix.Statfs(e.dir, &disk); err == nil {
		// as df does: what is reserved for the system is neither free nor used
		out = append(out, aboutDisk(disk.Bavail, disk.Blocks-disk.Bfree+disk.Bavail)...)
	}
	var programs unix.Statfs_t
	if unix.Statfs(filepath.Join(e.dir, "process", "bin"), &programs) == nil { // only nodes have it
		out = append(out, aboutMount(int64(programs.Flags))...)
	}
	for _, name := range e.certs {
		if ends, err := endOf(name); err != nil {
			out = append(out, wire.Remark{
				Urgent: true, Problem: fmt.Sprintf("cannot read certificate: %v", err), Fix: "Restore the file.",
			})
		} else {
			out = append(out, AboutCertificate(name, ends, now)...)
		}
	}
	return out
}

// Shares of a disk that should be free, in percent.
const (
	diskLow  = 10
	diskFull = 3
)

func aboutDisk(free, all uint64) []wire.Remark {
	if all == 0 || free*100 >= all*diskLow {
		return nil
	}
	return []wire.Remark{{
		Urgent: free*100 < all*diskFull, Problem: fmt.Sprintf("the disk has only %d %% free space", free*100/all),
		Fix: "Delete files that nobody needs, or use a larger disk. NATS stops storing when its disk is full.",
	}}
}

// aboutMount returns a remark if programs cannot run from a disk with these flags.
func aboutMount(flags int64) []wire.Remark {
	if flags&unix.MS_NOEXEC == 0 {
		return nil
	}
	return []wire.Remark{{
		Urgent: true, Problem: "its data folder is on a disk that is mounted with noexec, so functions cannot start",
		Fix: "Mount the disk with exec, or give the node another folder.",
	}}
}

// aboutIsolation returns a remark if functions are not kept apart from each other and their node.
func aboutIsolation(why error) []wire.Remark {
	if why == nil {
		return nil
	}
	return []wire.Remark{{
		Problem: why.Error(), Fix: `See "Functions are not isolated" in docs/troubleshooting.md.`,
	}}
}

// Times before the end of a certificate.
const (
	certSoon = 21 * 24 * time.Hour
	certNow  = 7 * 24 * time.Hour
)

// AboutCertificate returns a remark if a certificate ends soon. name is its file or the server that shows it.
func AboutCertificate(name string, ends, now time.Time) []wire.Remark {
	left := ends.Sub(now)
	if left > certSoon {
		return nil
	}
	when := fmt.Sprintf("ends in %.0f days", left.Hours()/24)
	switch {
	case left <= 0:
		when = "has ended"
	case left < 48*time.Hour:
		when = "ends within two days"
	}
	return []wire.Remark{{
		Urgent: left < certNow, Problem: fmt.Sprintf("certificate %s %s (%s)", name, when, ends.UTC().Format(time.DateOnly)),
		Fix: "Issue a new one and replace the file. For machines of \"rubato site\": rubato init renew",
	}}
}

// endOf returns when the first certificate of a PEM file ends.
func endOf(file string) (ends time.Time, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return ends, err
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
			return ends, fmt.Errorf("%s: %w", file, err)
		}
		if ends.IsZero() || c.NotAfter.Before(ends) {
			ends = c.NotAfter
		}
	}
	if ends.IsZero() {
		return ends, fmt.Errorf("%s has no certificate", file)
	}
	return ends, nil
}
