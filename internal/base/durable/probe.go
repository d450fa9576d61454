package durable

import (
	"errors"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/singleflight"
)

// probes keeps a hung disk from blocking one more thread with each probe.
var probes singleflight.Group

// DiskFails writes a small file into dir. It reports whether the disk is read-only, has an I/O error, or takes longer
// than timeout. A full disk has not failed.
func DiskFails(dir string, timeout time.Duration) bool {
	write := func() (any, error) { return nil, Write(filepath.Join(dir, "disk-probe"), []byte("ok\n")) }
	select {
	case result := <-probes.DoChan(dir, write):
		return errors.Is(result.Err, syscall.EROFS) || errors.Is(result.Err, syscall.EIO)
	case <-time.After(timeout):
		return true
	}
}
