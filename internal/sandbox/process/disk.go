package process

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

const (
	// minFreeDisk is the fraction of the disk that functions must leave free. A shortage ends at safeFreeDisk.
	minFreeDisk, safeFreeDisk = .05, .06
	// Measuring all sandboxes reads many directories. It happens every shortageInterval while the disk is nearly full.
	// With a limit, it also happens when the disk has lost an eighth of that, and every limitInterval.
	shortageInterval = time.Second
	limitInterval    = time.Minute
)

// diskGuard kills sandboxes that exceed api.Restrictions.SandboxDiskMB, or fill the disk. Otherwise all functions of
// the node would fail, and the node, too. All sandboxes are on the same disk. The watcher owns it.
type diskGuard struct {
	rt         *Runtime
	measuredAt time.Time
	mostFree   int64 // since then
}

// writer is a sandbox with the bytes that killing it would free.
type writer struct {
	box   *box
	bytes int64
}

func (g *diskGuard) check(now time.Time, boxes []*box) {
	var disk unix.Statfs_t
	if unix.Statfs(g.rt.runDir(), &disk) != nil {
		return
	}
	size, free := float64(disk.Blocks)*float64(disk.Bsize), int64(disk.Bavail)*disk.Bsize
	limit := int64(cmp.Or(g.rt.cfg.Restrictions, &api.Restrictions{}).SandboxDiskMB) << 20
	g.mostFree = max(g.mostFree, free)
	age, short := now.Sub(g.measuredAt), free < int64(minFreeDisk*size)
	due := short && age >= shortageInterval || limit > 0 && (g.mostFree-free >= limit/8 || age >= limitInterval)
	if !due {
		return
	}
	g.measuredAt, g.mostFree = now, free
	writers := measureWriters(boxes)
	for _, w := range writers {
		if limit > 0 && w.bytes > limit {
			w.kill(fmt.Sprintf("a sandbox may write %d MB on this node", limit>>20))
			short = false // the next check tells
		}
	}
	if short {
		for _, w := range toEndShortage(writers, min(int64(safeFreeDisk*size)-free, int64(minFreeDisk*size))) {
			w.kill("the node's disk is full")
		}
	}
}

// toEndShortage chooses the largest writers of the tenants with the most, until they have the missing bytes. It chooses
// none if all of them together have less: something else has filled the disk.
func toEndShortage(writers []writer, missing int64) []writer {
	byTenant := map[string]int64{}
	for _, w := range writers {
		byTenant[w.box.fn.Tenant] += w.bytes
	}
	writers = slices.DeleteFunc(writers, func(w writer) bool { return w.bytes == 0 })
	slices.SortStableFunc(writers, func(a, b writer) int {
		return cmp.Or(cmp.Compare(byTenant[b.box.fn.Tenant], byTenant[a.box.fn.Tenant]), cmp.Compare(b.bytes, a.bytes))
	})
	for i, w := range writers {
		missing -= w.bytes
		if missing <= 0 {
			return writers[:i+1]
		}
	}
	return nil
}

// kill also removes the files, since an idle sandbox is closed only at its next call.
func (w writer) kill(why string) {
	b := w.box
	b.quota.disk.CompareAndSwap(nil, new(fmt.Sprintf("%s, and the function had written %d MB", why, w.bytes>>20)))
	b.group.signal(syscall.SIGKILL)
	select {
	case <-b.group.exited:
	case <-time.After(shortageInterval): // the next check repeats this
	}
	for _, path := range append(b.ownPaths(), b.cache()) {
		_ = stage.Remove(path) // Close reports what remains
	}
}

// measureWriters counts the cache, which the sandboxes of a function share, for the oldest of them.
func measureWriters(boxes []*box) (writers []writer) {
	counted := map[string]bool{}
	for _, b := range boxes {
		w := writer{b, b.unnamedBytes()}
		for _, path := range append(b.ownPaths(), b.cache()) {
			if !counted[path] {
				w.bytes += written(path)
			}
			counted[path] = true
		}
		writers = append(writers, w)
	}
	return writers
}

// ownPaths returns what is in the sandbox's directory. Inputs and code are links to the node's copies, and are omitted.
func (b *box) ownPaths() (paths []string) {
	for _, name := range list(b.dir) {
		if name != "inputs" && name != "task" {
			paths = append(paths, filepath.Join(b.dir, name))
		}
	}
	return paths
}

// written returns the space that a file takes, or the files below a directory. They can vanish meanwhile.
func written(root string) (total int64) {
	seen := map[uint64]bool{} // inodes with several names
	_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && (path != root || !d.IsDir()) && unix.Lstat(path, &st) == nil && !seen[st.Ino] {
			total += spaceOf(path, &st)
			if st.Nlink > 1 {
				seen[st.Ino] = true
			}
		}
		return nil
	})
	return total
}

// spaceOf returns what a function has made a file take. XFS also reserves blocks behind the end of a growing file, up
// to a few times its size. It gives them back when the disk fills up, so they do not count.
func spaceOf(path string, st *unix.Stat_t) int64 {
	const maxReserveFactor, minReserve = 4, 64 << 10
	allocated := st.Blocks * 512
	if allocated-st.Size < minReserve || !reservesByItself(path) {
		return allocated
	}
	return max(st.Size, allocated/maxReserveFactor)
}

// reservesByItself reports whether a regular file is on XFS, and its owner has not asked for blocks, as with fallocate.
func reservesByItself(path string) bool {
	const getAttributes, preallocated, extentSize = 0x801c581f, 0x2, 0x800 // FS_IOC_FSGETXATTR and its flags
	// The function can replace the path by a link to a device, so the file is checked before it is opened for reading.
	handle, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(handle) }()
	var st unix.Stat_t
	var system unix.Statfs_t
	err = cmp.Or(unix.Fstat(handle, &st), unix.Fstatfs(handle, &system))
	if err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || system.Type != unix.XFS_SUPER_MAGIC {
		return false
	}
	fd, err := unix.Open(fmt.Sprint("/proc/self/fd/", handle), unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	var attributes [7]uint32 // struct fsxattr, which begins with the flags
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), getAttributes, uintptr(unsafe.Pointer(&attributes)))
	return errno == 0 && attributes[0]&(preallocated|extentSize) == 0
}

// unnamedBytes returns the space of the files without a name that the sandbox has open. Only a node that runs as root
// also sees those that are merely mapped.
func (b *box) unnamedBytes() (total int64) {
	b.meter.mu.Lock()
	pids, _ := b.processes() // none if it has exited
	b.meter.mu.Unlock()
	var home unix.Stat_t
	if b.group.hasExited() || unix.Stat(b.dir, &home) != nil {
		return 0
	}
	seen := map[uint64]bool{}
	for _, pid := range pids {
		for _, dir := range []string{procFile(pid, "fd/"), procFile(pid, "map_files/")} {
			for _, name := range list(dir) {
				var st unix.Stat_t
				if unix.Stat(dir+name, &st) == nil && st.Nlink == 0 && !seen[st.Ino] &&
					(st.Dev == home.Dev || onOverlay(dir+name)) {
					seen[st.Ino] = true
					total += spaceOf(dir+name, &st)
				}
			}
		}
	}
	return total
}

// onOverlay reports whether a file is in an image, whose /tmp can be an overlay on the node's disk.
func onOverlay(path string) bool {
	var system unix.Statfs_t
	return unix.Statfs(path, &system) == nil && system.Type == unix.OVERLAYFS_SUPER_MAGIC
}
