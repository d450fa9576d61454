package daemons

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
)

func TestDirectoryIsFreeAlthoughAChildHasACopyOfItsLock(t *testing.T) {
	dir := t.TempDir()
	first, err := LockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := unix.Dup(int(first.(dirLock).file.Fd())) // as fork does
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(copied) }()
	if _, err := LockDir(dir); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("second lock: %v", err)
	}
	first.Close()
	next, err := LockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	next.Close()
}
