package servers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// A write that finds the disk full is fatal for etcd, and closes a stream of NATS until the server restarts. So daemons
// stop writing in two steps (see Space), and a reserve file keeps some space for when another program fills the disk.

// Space says how full a disk is. Machines exchange the values, so they must not change.
type Space int

const (
	// SpaceEnough allows all writes.
	SpaceEnough Space = iota
	// SpaceLow rejects uploads and new asynchronous calls. The rest is for synchronous calls and accepted work.
	SpaceLow
	// SpaceFull also rejects large payloads and results. The rest is for deletes, records of calls, etcd and raft.
	SpaceFull
)

// limits are amounts of free space, in bytes.
type limits struct {
	low, full int64 // below them, the disk has SpaceLow and SpaceFull
	reserve   int64 // size of the reserve file
}

// limitsOf returns the limits of a disk. From 20 GiB on, they are 1 GiB, 16 MiB and 64 MiB.
func limitsOf(size int64) limits {
	low := min(size/20, 1<<30)
	reserve := min(low/2, 64<<20)
	return limits{low: low, full: reserve / 4, reserve: reserve}
}

// disk is the file system of the NATS server's directory. Only space is safe for concurrent use.
type disk struct {
	dir string
	log *slog.Logger
	was Space // at the last call of manageReserve
}

// measure returns the free bytes. If the file system does not report its size, all limits are 0.
func (d *disk) measure() (free int64, l limits) {
	var st unix.Statfs_t
	if unix.Statfs(d.dir, &st) != nil {
		return 0, limits{}
	}
	return int64(st.Bavail) * st.Bsize, limitsOf(int64(st.Blocks) * st.Bsize)
}

func (l limits) space(free int64) Space {
	switch {
	case free < l.full:
		return SpaceFull
	case free < l.low:
		return SpaceLow
	}
	return SpaceEnough
}

func (d *disk) space() Space {
	free, l := d.measure()
	return l.space(free)
}

// manageReserve deletes the reserve file if the disk is full, and creates it if that leaves enough space.
func (d *disk) manageReserve() {
	file := filepath.Join(d.dir, "reserve")
	free, l := d.measure()
	is := l.space(free)
	if is == SpaceFull {
		_ = os.Remove(file) // it may be gone already
	} else if _, err := os.Stat(file); err != nil && free >= l.low+l.reserve {
		_ = allocate(file, l.reserve) // the servers also work without it
	}
	switch {
	case is != SpaceEnough && d.was == SpaceEnough:
		d.log.Warn("the disk is nearly full", "dir", d.dir, "free_mib", free>>20, "want_mib", l.low>>20)
	case is == SpaceEnough && d.was != SpaceEnough:
		d.log.Info("the disk has enough space again", "dir", d.dir, "free_mib", free>>20)
	}
	d.was = is
}

// writable reports whether a new file can take some space. Unlike space, it notices quotas and a lack of inodes.
func (d *disk) writable() bool {
	file := filepath.Join(d.dir, "probe")
	defer func() { _ = os.Remove(file) }()
	return d.space() != SpaceFull && os.WriteFile(file, make([]byte, 64<<10), 0o600) == nil
}

// allocate creates a file that takes size bytes. It stays empty if the file system does not support that.
func allocate(file string, size int64) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, size), f.Close())
}

const (
	// diskInterval is the time between two checks of the disk.
	diskInterval = 200 * time.Millisecond
	// restartDelay is how long the disk must stay writable before the NATS server restarts. A program that is still
	// filling the disk takes the released reserve, too, and the server cannot start without space.
	restartDelay = 2 * time.Second
)

// watchDisk manages the reserve until ctx is done. After the NATS server has run out of space, it restarts that server
// when the disk is writable again.
func (s *Servers) watchDisk(ctx context.Context, cfg Config, log *slog.Logger) {
	since := time.Now() // when a restart was last unnecessary or impossible
	for range tasks.Poll(ctx, diskInterval) {
		s.disk.manageReserve()
		if !s.failure.noSpace.Load() || !s.disk.writable() {
			since = time.Now()
		}
		if time.Since(since) < restartDelay {
			continue
		}
		log.Warn("restarting the embedded NATS server, which had run out of disk space")
		s.NATS.stop()
		s.failure.noSpace.Store(false)
		if err := s.startNATS(cfg); err != nil {
			s.failure.set("NATS server", fmt.Sprint("restart: ", err))
			return
		}
		since = time.Now()
	}
}
