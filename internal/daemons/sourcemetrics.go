package daemons

import (
	"iter"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// sourceStates are those that a zone's leader reports.
var sourceStates = [...]api.SourceState{
	api.SourceStarting, api.SourceRunning, api.SourcePaused, api.SourceSuspended, api.SourceDisconnected,
	api.SourceBackoff, api.SourceBlocked,
}

// tenantMetrics collects the state of each source and rollout, and the unplaceable calls. Its labels have tenants'
// text, so it belongs to /v1/metrics, which needs a token.
func tenantMetrics(
	statuses func(tenant string) []api.SourceStatus, rollouts iter.Seq2[string, *api.Rollout],
	zone string, stats func() zoned.Stats,
) prometheus.Collector {
	return scraper(func(out chan<- prometheus.Metric) {
		for id, r := range rollouts {
			tenant, function, _ := strings.Cut(id, "/")
			metrics{out, prometheus.Labels{"tenant": tenant, "function": function}}.flag("rubato_rollout_stalled",
				"1 if the rollout's wave has lasted an hour beyond its bake time.", r.Stalled(time.Now()))
		}
		if d := stats().Demand; d != nil {
			for needs, n := range d.Unplaceable {
				metrics{out, prometheus.Labels{"zone": zone}}.with("needs", needs).gauge("rubato_zone_unplaceable_calls",
					"Attempts of about the last minute that no node could run.", n)
			}
		}
		for _, s := range statuses("") {
			metrics{out, prometheus.Labels{"zone": s.Zone, "tenant": s.Tenant, "source": s.Name}}.source(&s)
		}
	})
}

func (m metrics) source(s *api.SourceStatus) {
	for _, state := range sourceStates {
		m.with("state", string(state)).flag("rubato_source_state", "1 for the state that the source is in.", s.State == state)
	}
	if s.Lag >= 0 {
		m.gauge("rubato_source_lag_messages", "Messages that wait or are in progress.", float64(s.Lag))
	}
	m.counter("rubato_source_delivered_messages_total", "Messages that the function has handled.", s.Delivered)
	m.counter("rubato_source_failed_calls_total", "Calls that failed for some or all of their messages.", s.FailedCalls)
	m.counter("rubato_source_dead_letters_total", "Messages that became dead letters.", s.DeadLetters)
	m.gauge("rubato_source_failing_keys", "Keys that wait for the retry of a message.", float64(s.FailingKeys))
	m.gauge("rubato_source_last_loss_timestamp_seconds", "When a loss of messages at the broker was noticed, or 0.",
		float64(s.LastLossMs)/1000)
	m.gauge("rubato_source_last_certain_loss_timestamp_seconds", "When a certain loss of messages was noticed, or 0.",
		float64(s.LastCertainLossMs)/1000)
	m.gauge("rubato_source_spool_bytes", "Size of the spooled MQTT messages.", float64(s.SpoolBytes))
	m.flag("rubato_source_spool_full", "1 while the MQTT broker has to queue or drop further messages.", s.SpoolFull)
}
