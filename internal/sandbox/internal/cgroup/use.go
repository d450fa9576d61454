package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Used returns the group's current memory usage without page cache, which the kernel can reclaim, and the page cache.
func (g *Group) Used() (used, cache int64, err error) {
	names := []string{"rss", "shmem", "cache"}
	if g.parent.location.unified {
		names = []string{"anon", "shmem", "file"}
	}
	v, err := Values(g.memory("memory.stat"), names...)
	return v[0] + v[1], v[2] - v[1], err // the kernel counts shared memory as cache, too
}

// CPU returns the CPU time of the group's processes, including those that have exited. It is 0 if the kernel does not
// account it.
func (g *Group) CPU() (time.Duration, error) {
	if g.parent.location.unified {
		v, err := Values(g.memory("cpu.stat"), "usage_usec")
		return time.Duration(v[0]) * time.Microsecond, err
	}
	if g.parent.location.cpuacct == "" {
		return 0, nil
	}
	n, err := readInt(filepath.Join(g.in(g.parent.location.cpuacct), "cpuacct.usage"))
	return time.Duration(n), err
}

// Waited returns how long the group's processes have waited for a core, including those that have exited. Time in which
// several wait counts once. Only cgroup v2 reports it, and only if the kernel measures pressure (PSI).
func (g *Group) Waited() (time.Duration, error) {
	if !g.parent.location.unified {
		return 0, errors.ErrUnsupported
	}
	b, err := ReadFile(g.memory("cpu.pressure")) // "some avg10=0.00 avg60=0.00 avg300=0.00 total=123", and "full"
	if err != nil {
		return 0, err
	}
	_, total, _ := strings.Cut(string(b), "total=")
	total, _, _ = strings.Cut(total, "\n")
	n, err := strconv.ParseInt(total, 10, 64)
	return time.Duration(n) * time.Microsecond, err
}

// Processes returns the IDs of the group's processes.
func (g *Group) Processes() ([]int, error) { return processes(g.memory("")) }

func readInt(file string) (int64, error) {
	b, err := ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
}

// Values reads the numbers of lines that have the form "name number", or "name number kB" as in /proc. Those are
// converted to bytes. It always returns one for each name.
func Values(file string, names ...string) ([]int64, error) {
	all := make([]int64, len(names))
	b, err := ReadFile(file)
	for line := range strings.Lines(string(b)) {
		end := max(0, strings.IndexAny(line, " \t"))
		if i := slices.Index(names, line[:end]); i >= 0 {
			value, kB := strings.CutSuffix(strings.TrimSpace(line[end:]), " kB")
			if all[i], err = strconv.ParseInt(value, 10, 64); err != nil {
				return all, fmt.Errorf("%s: %w", file, err)
			}
			if kB {
				all[i] <<= 10
			}
		}
	}
	return all, err
}

// ReadFile reads a file of a cgroup or of /proc. It takes half the time of os.ReadFile.
func ReadFile(name string) ([]byte, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd) //nolint:errcheck // only read
	b := make([]byte, 0, 1024)
	for {
		n, err := unix.Read(fd, b[len(b):cap(b)])
		if err != nil {
			return nil, &fs.PathError{Op: "read", Path: name, Err: err}
		}
		if n == 0 {
			return b, nil
		}
		b = slices.Grow(b[:len(b)+n], 1)
	}
}

// AccountsCPU reports whether Group.CPU works.
func (p *Parent) AccountsCPU() bool { return p.location.unified || p.location.cpuacct != "" }
