// Package disktest gives tests a small disk that they can fill. It is a tmpfs in the mount namespace of a child
// process, so it never outlives the test. It needs root. Sandboxes cannot run from it.
package disktest

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// Size is the size of a Disk, in bytes.
const Size = 200 << 20

// Disk is a file system of Size bytes.
type Disk struct {
	// Dir is its root.
	Dir string

	t      testing.TB
	filler *os.File
}

// New mounts a disk until the end of the test.
func New(t testing.TB) *Disk {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", `mount -t tmpfs -o size="$1" tmpfs "$0" && echo && exec cat`,
		dir, fmt.Sprint(Size))
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	cmd.Cancel = nil // later cleanups still use the disk
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	err := errors.Join(inErr, outErr, cmd.Start())
	if err == nil {
		t.Cleanup(func() { _ = errors.Join(stdin.Close(), cmd.Wait()) })
		_, err = bufio.NewReader(stdout).ReadString('\n')
	}
	if err != nil {
		needtest.Lacks(t, "cannot mount a tmpfs in a private mount namespace:", err)
	}
	d := &Disk{Dir: fmt.Sprintf("/proc/%d/root%s", cmd.Process.Pid, dir), t: t}
	if d.filler, err = os.Create(filepath.Join(d.Dir, "filler")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.filler.Close() })
	return d
}

// Exempt makes a directory of the disk a link to an ordinary one, where writes do not fail.
func (d *Disk) Exempt(name string) {
	d.t.Helper()
	if err := os.Symlink(d.t.TempDir(), filepath.Join(d.Dir, name)); err != nil {
		d.t.Fatal(err)
	}
}

// Fill takes all free space except for leave bytes, as another program would.
func (d *Disk) Fill(leave int64) {
	d.t.Helper()
	for {
		var st syscall.Statfs_t
		info, err := d.filler.Stat()
		if err = errors.Join(err, syscall.Statfs(d.Dir, &st)); err != nil {
			d.t.Fatal(err)
		}
		take := int64(st.Bavail)*st.Bsize - leave
		if take <= 0 {
			return
		}
		// Steps keep a concurrent writer from failing the whole allocation.
		err = syscall.Fallocate(int(d.filler.Fd()), 0, info.Size(), min(take, 1<<20))
		if err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EINTR) {
			d.t.Fatal(err)
		}
	}
}

// Free returns the space that Fill took.
func (d *Disk) Free() {
	d.t.Helper()
	if err := d.filler.Truncate(0); err != nil {
		d.t.Fatal(err)
	}
}
