package servers

import (
	"context"
	"log/slog"
	"testing"
)

// An interrupted first start leaves a directory from which etcd can start.
func TestStartAfterInterruptedStart(t *testing.T) {
	t.Parallel()
	cfg, log := Loopback(t.TempDir()), slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if s, err := Start(ctx, cfg, log); err == nil {
		s.Stop()
	}
	s, err := Start(t.Context(), cfg, log)
	if err != nil {
		t.Fatal(err)
	}
	s.Stop()
}
