package daemons

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
)

// Metrics are those of the replica, which listens nowhere in an embedded cluster.
func (g *Global) Metrics() prometheus.Gatherer { return g.reg }

// SourceMetrics is what a scheduler adds to /v1/metrics.
var SourceMetrics = sourceMetrics

// TracerOf returns the tracer that a scheduler gives its gateway, and what sends the last spans.
func TracerOf(ctx context.Context, scheduler string, log *slog.Logger) (tracer trace.Tracer, stop func()) {
	t := newTraces(ctx, scheduler, log)
	return t.tracer(), t.stop
}

// StatePaths are the paths that a scheduler serves beside its gateway.
var StatePaths = statePaths
