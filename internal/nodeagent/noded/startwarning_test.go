package noded

import (
	"testing"

	"github.com/rubato-faas/rubato/internal/sandbox"
)

type sandboxOfSize struct {
	sandbox.Sandbox
	sandbox.Metered
	usedMB int64
}

func (s sandboxOfSize) Usage() (sandbox.Usage, error) {
	return sandbox.Usage{Memory: s.usedMB << 20}, nil
}

func TestOnlyLittleFreeMemoryIsWorthAWarning(t *testing.T) {
	for _, c := range []struct {
		usedMB  int64
		limitMB int
		warns   bool
	}{{20, 128, false}, {106, 128, true}, {806, 1024, false}, {1000, 1024, true}} {
		got := startWarning(sandboxOfSize{usedMB: c.usedMB}, c.limitMB)
		if (got != "") != c.warns {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
