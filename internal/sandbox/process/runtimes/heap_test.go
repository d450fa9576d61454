package runtimes

import (
	"strings"
	"testing"
)

func TestOnlySmallFunctionsOnNewNodeGetSmallerSemiSpaces(t *testing.T) {
	for _, c := range []struct {
		version  string
		memoryMB int
		want     string
	}{
		{"26", 128, "--max-old-space-size=128 --max-semi-space-size=16"},
		{"24", 256, "--max-old-space-size=256 --max-semi-space-size=32"},
		{"26", 512, "--max-old-space-size=512"},
		{"22", 128, "--max-old-space-size=128"},
		{"", 128, "--max-old-space-size=128"},
	} {
		got := strings.Join(heapFlags(c.version, c.memoryMB), " ")
		if got != c.want {
			t.Errorf("Node.js %q with %d MB: %s, want %s", c.version, c.memoryMB, got, c.want)
		}
	}
}
