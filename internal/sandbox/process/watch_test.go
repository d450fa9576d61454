package process

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// What the watcher counts is what only the process has: not the files that it maps.
func TestWatcherCountsOwnMemory(t *testing.T) {
	const size = 32 << 20
	file, err := os.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if _, err := file.Write(bytes.Repeat([]byte{1}, size)); err != nil {
		t.Fatal(err)
	}
	// touch maps size bytes and reads or writes every page.
	touch := func(fd, prot, flags int) {
		b, err := syscall.Mmap(fd, 0, size, prot, flags)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := syscall.Munmap(b); err != nil {
				t.Error(err)
			}
		})
		var sum byte
		for i := 0; i < size; i += 4096 {
			if prot&syscall.PROT_WRITE != 0 {
				b[i] = 1
			}
			sum += b[i]
		}
		runtime.KeepAlive(sum)
	}
	group, err := syscall.Getpgid(0)
	if err != nil {
		t.Fatal(err)
	}
	me := func() (all, own int64) {
		for _, p := range listProcesses().byGroup[group] {
			if p.pid == os.Getpid() {
				only := []proc{p}
				return resident(only), unshared(only)
			}
		}
		t.Fatal("this process is not in the table")
		return 0, 0
	}
	r0, o0 := me()
	touch(int(file.Fd()), syscall.PROT_READ, syscall.MAP_SHARED)
	r1, o1 := me()
	touch(-1, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	_, o2 := me()
	const most = size * 3 / 4 // the test program takes and frees some memory itself
	if r1-r0 < most || o1-o0 > size/4 || o2-o1 < most {
		t.Errorf("a file added %d resident and %d own bytes, memory %d own", r1-r0, o1-o0, o2-o1)
	}
}

func TestSlowCheckDoesNotSuspendPolling(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		time.Millisecond: watchInterval, 20 * time.Millisecond: 400 * time.Millisecond, time.Minute: maxWatchInterval,
	} {
		if got := pauseAfter(took); got != want {
			t.Errorf("after %v: %v, want %v", took, got, want)
		}
	}
}
