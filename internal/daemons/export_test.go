package daemons

import (
	"context"
	"log/slog"
	"maps"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// Metrics are those of the replica, which listens nowhere in an embedded cluster.
func (g *Global) Metrics() prometheus.Gatherer { return g.reg }

// SourceMetrics is what a scheduler adds to /v1/metrics.
func SourceMetrics(statuses func(string) []api.SourceStatus) prometheus.Collector {
	return tenantMetrics(statuses, maps.All(map[string]*api.Rollout{"t/f": {}}), "z",
		func() zoned.Stats { return zoned.Stats{} })
}

// TracerOf returns the tracer that a scheduler gives its gateway, and what sends the last spans.
func TracerOf(ctx context.Context, scheduler string, log *slog.Logger) (tracer trace.Tracer, stop func()) {
	t := newTraces(ctx, scheduler, log)
	return t.tracer(), t.stop
}

// StatePaths are the paths that a scheduler serves beside its gateway.
var StatePaths = statePaths
