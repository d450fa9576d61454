package daemons

import (
	"context"
	"log/slog"

	"github.com/rubato-faas/rubato/internal/base/scope"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// AcquireCgroup moves this process into a systemd scope if its nodes could not use its present cgroup, as in a login
// session. Call it before NewNode, and release before exiting. If it fails, the nodes report the limits that they lack.
func AcquireCgroup(ctx context.Context, log *slog.Logger) (release func()) {
	if process.CheckCgroup() == nil {
		return func() {}
	}
	release, err := scope.Enter(ctx)
	if err != nil {
		log.Info("no systemd scope for the cgroups of functions", "reason", err)
		return func() {}
	}
	return release
}
