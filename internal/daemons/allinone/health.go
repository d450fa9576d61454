package allinone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/rubato-faas/rubato/internal/base/ops"
)

// health is the state of the whole machine, from startup to exit.
type health struct {
	stopping <-chan struct{}
	// parts is nil while the machine waits for its NATS and etcd servers.
	parts atomic.Pointer[[]*part]
	// waiting is the reason for that wait, if it is damaged data.
	waiting atomic.Pointer[string]
}

// ready fails unless all parts run, and those that take calls are ready. Calls do not need a coordinator.
func (h *health) ready() error {
	select {
	case <-h.stopping:
		return errors.New("shutting down")
	default:
	}
	parts := h.parts.Load()
	if reason := h.waiting.Load(); parts == nil && reason != nil {
		return errors.New(*reason)
	}
	if parts == nil {
		return errors.New("waiting for the other servers: the first start needs all, later ones a majority")
	}
	takesCalls := slices.ContainsFunc(*parts, func(p *part) bool { return p.takesCalls })
	for _, p := range *parts {
		in := p.running.Load()
		if in == nil {
			return fmt.Errorf("%s: starting", p.name)
		}
		if in.ready != nil && p.takesCalls == takesCalls {
			if err := in.ready(); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
	}
	return nil
}

// Gather returns the metrics of all daemons, with the label "daemon".
func (h *health) Gather() ([]*dto.MetricFamily, error) {
	var all prometheus.Gatherers
	if parts := h.parts.Load(); parts != nil {
		for _, p := range *parts {
			if in := p.running.Load(); in != nil && in.metrics != nil {
				all = append(all, labeled(in.metrics, &dto.LabelPair{Name: new("daemon"), Value: &p.name}))
			}
		}
	}
	return all.Gather()
}

func labeled(g prometheus.Gatherer, label *dto.LabelPair) prometheus.GathererFunc {
	return func() ([]*dto.MetricFamily, error) {
		families, err := g.Gather()
		for _, f := range families {
			for _, m := range f.Metric {
				m.Label = append(slices.Clip(m.Label), label)
			}
		}
		return families, err
	}
}

// serve serves /healthz, /readyz and /metrics without TLS, until stop is called.
func (h *health) serve(addr string, log *slog.Logger) (stop func(), err error) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("ports.health: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		limits := ops.DefaultLimits()
		limits.Grace = time.Second
		if err := ops.Serve(ctx, ln, ops.Handler(h, h.ready, func() string { return "" }), limits); err != nil {
			log.Warn("the health port has closed", "err", err)
		}
	}()
	return func() { cancel(); <-done }, nil
}
