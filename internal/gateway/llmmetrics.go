package gateway

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// reportServers has no gauges for the model servers of drained and lost nodes: the former may be switched off on
// purpose, and nothing is known of the latter.
func reportServers(out chan<- prometheus.Metric, zone string, v zoneview.ModelServers) {
	emit := func(kind prometheus.ValueType, name, help string, labels prometheus.Labels, value float64) {
		labels["zone"] = zone
		desc := prometheus.NewDesc(name, help, nil, labels)
		if metric, err := prometheus.NewConstMetric(desc, kind, value); err == nil {
			out <- metric
		}
	}
	gauge := func(name, help string, labels prometheus.Labels, value float64) {
		emit(prometheus.GaugeValue, name, help, labels, value)
	}
	waiting := map[string]int{} // also 0, so that a model's series has no gaps
	for i := range v.Servers {
		s := &v.Servers[i]
		for _, u := range s.Usage {
			labels := prometheus.Labels{"server": s.Node, "tenant": u.Tenant, "model": u.Model}
			emit(prometheus.CounterValue, "rubato_llm_input_tokens_total", "Input tokens.", labels, float64(u.InputTokens))
			emit(prometheus.CounterValue, "rubato_llm_output_tokens_total", "Output tokens.", labels, float64(u.OutputTokens))
		}
		if s.State == zoneview.NodeDrained || s.State == zoneview.NodeLost {
			continue
		}
		up, loaded, ejected := 1.0, 0.0, 0.0
		if s.Down != "" {
			up = 0
		}
		for _, model := range s.Models {
			if waiting[model.Name] = 0; model.State == zoneview.ModelLoaded {
				loaded++
			}
			if model.EjectedForMs > 0 {
				ejected++
			}
		}
		const mib = 1 << 20
		server := prometheus.Labels{"server": s.Node}
		gauge("rubato_llm_server_up", "1 while the model server responds.", server, up)
		gauge("rubato_llm_server_loaded_models", "Models that are loaded.", server, loaded)
		gauge("rubato_llm_server_ejected_models", "Models whose calls avoid the server after failures.", server, ejected)
		gauge("rubato_llm_server_running", "Running calls.", server, float64(s.Running))
		gauge("rubato_llm_server_tokens_per_second", "Estimated output of the running calls.", server, s.TokensPerS)
		if s.MemoryBasis != api.MemoryUnknown {
			gauge("rubato_llm_server_memory_total_bytes", "Memory for models.", server, mib*float64(s.MemoryMB))
		}
		gauge("rubato_llm_server_memory_used_bytes", "Memory of the models that are loaded or loading.", server,
			mib*float64(s.MemoryUsedMB))
	}
	for _, q := range v.Queues {
		waiting[q.Model] = q.Waiting
	}
	type series struct{ model, function string }
	queues := map[series]int{}
	for i, model := range slices.Sorted(maps.Keys(waiting)) {
		s := series{other, other}
		if i < maxTracked {
			s = series{model, api.ModelFunction(model)}
		}
		queues[s] += waiting[model]
	}
	for s, calls := range queues { // the registry sorts them
		gauge("rubato_llm_model_waiting", "Calls that wait for a server.",
			prometheus.Labels{"model": s.model, "function": s.function}, float64(calls))
	}
}
