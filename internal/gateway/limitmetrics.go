package gateway

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/async"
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

// functionEmitter returns a function that emits a metric of the function "tenant/name".
func functionEmitter(
	out chan<- prometheus.Metric, zone, id string,
) func(name, help string, kind prometheus.ValueType, value float64) {
	tenant, function, _ := strings.Cut(id, "/")
	labels := prometheus.Labels{"zone": zone, "tenant": tenant, "function": function}
	return func(name, help string, kind prometheus.ValueType, value float64) {
		if metric, err := prometheus.NewConstMetric(prometheus.NewDesc(name, help, nil, labels), kind, value); err == nil {
			out <- metric
		}
	}
}

// reportBacklogs reports the maxTracked oldest backlogs, and aggregates the others.
func reportBacklogs(out chan<- prometheus.Metric, zone string, all []async.Backlog) {
	if len(all) > maxTracked {
		slices.SortFunc(all, func(a, b async.Backlog) int { return cmp.Compare(b.Oldest, a.Oldest) })
		rest := async.Backlog{Function: other + "/" + other, Oldest: all[maxTracked].Oldest}
		for _, b := range all[maxTracked:] {
			rest.Calls += b.Calls
			rest.Stalled = max(rest.Stalled, b.Stalled)
		}
		all = append(all[:maxTracked], rest)
	}
	for _, b := range all {
		add := functionEmitter(out, zone, b.Function)
		const gauge = prometheus.GaugeValue
		add("rubato_function_backlog", "Asynchronous calls that are not finished.", gauge, float64(b.Calls))
		add("rubato_function_backlog_oldest_seconds", "Age of the oldest of them.", gauge, b.Oldest.Seconds())
		add("rubato_function_backlog_stalled_seconds", "Time for which calls were due, and none ran.", gauge,
			b.Stalled.Seconds())
	}
}

// reportLimits reports the first maxTracked functions with a concurrency limit.
func reportLimits(out chan<- prometheus.Metric, _ string, all []zoneview.Limit) {
	for _, l := range all[:min(len(all), maxTracked)] {
		add := functionEmitter(out, l.Zone, l.Function)
		const gauge = prometheus.GaugeValue
		add("rubato_function_max_running", "The concurrency limit in the zone.", gauge, float64(l.MaxRunning))
		add("rubato_function_limit_running", "Calls that count against the limit.", gauge, float64(l.Running))
		add("rubato_function_limit_waiting", "Calls that wait because of the limit.", gauge, float64(l.Waiting))
		add("rubato_function_throttled_total", "Synchronous calls that the limit rejected.", prometheus.CounterValue,
			float64(l.Throttled))
	}
}
