package process_test

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

func TestUnenforcedLimitsAreReported(t *testing.T) {
	t.Parallel()
	for _, watch := range []bool{false, true} {
		r := newRuntime(t, func(c *process.Config) { c.Watch = watch })
		err := r.Unenforced()
		polled := err != nil && strings.HasPrefix(err.Error(), "memory limits are only polled, and CPU shares")
		if polled == strings.HasSuffix(r.Isolation(), ",cgroup") {
			t.Errorf("isolation %s: %v", r.Isolation(), err)
		}
	}
}
