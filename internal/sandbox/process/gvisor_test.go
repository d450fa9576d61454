package process_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// rejectsGVisor checks that there is no runtime with this setting, and why.
func rejectsGVisor(t *testing.T, runsc string, watch bool, want string) {
	t.Helper()
	cfg := process.DefaultConfig()
	cfg.Dir, cfg.Log, cfg.GVisor, cfg.Watch = t.TempDir(), slog.New(slog.DiscardHandler), runsc, watch
	if _, err := process.New(cfg); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %v; want %q", runsc, err, want)
	}
}

func TestGVisorNeedsRunscAndCgroups(t *testing.T) {
	t.Parallel()
	rejectsGVisor(t, "no-such-runsc", false, "install runsc")
	rejectsGVisor(t, "sh", true, "needs cgroups")
}
