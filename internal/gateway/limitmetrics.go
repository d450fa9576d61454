package gateway

import (
	"context"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api/zoneview"
)

// leaderMetrics collects metrics from a view that only the zone's leader has, so sums count everything once.
type leaderMetrics[View any] struct {
	zone   string
	view   func(context.Context) (View, error) // it has a timeout
	report func(out chan<- prometheus.Metric, zone string, v View)
}

// Describe announces no metrics, since they depend on the view.
func (leaderMetrics[View]) Describe(chan<- *prometheus.Desc) {}

// Collect ignores errors: the other metrics are still worth a response.
func (m leaderMetrics[View]) Collect(out chan<- prometheus.Metric) {
	if v, err := m.view(context.Background()); err == nil {
		m.report(out, m.zone, v)
	}
}

// reportLimits reports the first maxTracked functions with a concurrency limit.
func reportLimits(out chan<- prometheus.Metric, _ string, all []zoneview.Limit) {
	for _, l := range all[:min(len(all), maxTracked)] {
		tenant, function, _ := strings.Cut(l.Function, "/")
		labels := prometheus.Labels{"zone": l.Zone, "tenant": tenant, "function": function}
		add := func(name, help string, kind prometheus.ValueType, value float64) {
			if metric, err := prometheus.NewConstMetric(prometheus.NewDesc(name, help, nil, labels), kind, value); err == nil {
				out <- metric
			}
		}
		const gauge = prometheus.GaugeValue
		add("rubato_function_max_running", "The concurrency limit in the zone.", gauge, float64(l.MaxRunning))
		add("rubato_function_limit_running", "Calls that count against the limit.", gauge, float64(l.Running))
		add("rubato_function_limit_waiting", "Calls that wait because of the limit.", gauge, float64(l.Waiting))
		add("rubato_function_throttled_total", "Synchronous calls that the limit rejected.", prometheus.CounterValue,
			float64(l.Throttled))
	}
}
