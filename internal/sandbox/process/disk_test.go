package process

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyWritersThatEndTheShortageAreKilled(t *testing.T) {
	of := func(tenant string, bytes int64) writer { return writer{&box{fn: &api.Function{Tenant: tenant}}, bytes} }
	for missing, want := range map[int64][]int64{1: {3}, 6: {3, 3}, 10: {3, 3, 2, 4}, 13: nil} {
		var got []int64
		for _, w := range toEndShortage([]writer{of("a", 4), of("b", 2), of("b", 3), of("b", 3), of("b", 0)}, missing) {
			got = append(got, w.bytes)
		}
		if !slices.Equal(got, want) {
			t.Errorf("for %d bytes: %v, want %v", missing, got, want)
		}
	}
}

// With TMPDIR on XFS, this also covers the blocks that it reserves for an open file.
func TestWrittenCountsLinksOnceAndPreallocationInFull(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "a"))
	for i := 0; i < 20 && err == nil; i++ {
		_, err = f.Write(make([]byte, 1<<20))
	}
	err = errors.Join(err, os.Link(filepath.Join(dir, "a"), filepath.Join(dir, "b")))
	grownMB := written(dir) >> 20
	err = errors.Join(err, unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, 70<<20), f.Close())
	if allocatedMB := written(dir) >> 20; err != nil || grownMB != 20 || allocatedMB != 70 {
		t.Errorf("%d MB written, %d MB with fallocate: %v", grownMB, allocatedMB, err)
	}
}
