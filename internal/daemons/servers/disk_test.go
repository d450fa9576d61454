package servers

import (
	"errors"
	"fmt"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestWritesAreRejectedWithoutAMajorityThatHasSpace(t *testing.T) {
	fine, low, full := Disk{Machine: "a"}, Disk{Machine: "b", Space: SpaceLow}, Disk{Machine: "c", Space: SpaceFull}
	down := Disk{Machine: "d", Down: true}
	for _, c := range []struct {
		disks []Disk
		level Space
		names string // empty if writes are accepted
	}{
		{[]Disk{fine}, SpaceLow, ""},
		{[]Disk{low}, SpaceLow, "b"},
		{[]Disk{low}, SpaceFull, ""},
		{[]Disk{fine, fine, full}, SpaceLow, ""},
		{[]Disk{fine, low, full}, SpaceLow, "b and c"},
		{[]Disk{fine, low, full}, SpaceFull, ""},
		{[]Disk{fine, down, full}, SpaceFull, "c"},
		{[]Disk{fine, down, down}, SpaceLow, ""}, // the cause is not space
	} {
		err := Disks(func() []Disk { return c.disks }).Check(c.level)
		if c.names == "" && err != nil ||
			c.names != "" && (!errors.Is(err, api.ErrNoSpace) || err.Error() != fmt.Sprint(api.ErrNoSpace, " on ", c.names)) {
			t.Errorf("%+v at level %d: %v; want machines %q", c.disks, c.level, err, c.names)
		}
	}
}

func TestLimitsOfALargeDiskAreAbsolute(t *testing.T) {
	if got, want := limitsOf(4<<40), (limits{low: 1 << 30, full: 16 << 20, reserve: 64 << 20}); got != want {
		t.Errorf("%+v; want %+v", got, want)
	}
	if got := limitsOf(0).space(0); got != SpaceEnough {
		t.Errorf("a file system without a size has level %d", got)
	}
}
