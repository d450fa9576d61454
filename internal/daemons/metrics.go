package daemons

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// metrics emits the metrics of one scrape, all with the same labels. docs/reference/metrics.md describes them.
type metrics struct {
	out    chan<- prometheus.Metric
	labels prometheus.Labels
}

// scraper is a prometheus.Collector that describes no metrics in advance.
type scraper func(chan<- prometheus.Metric)

func (scraper) Describe(chan<- *prometheus.Desc)       {}
func (s scraper) Collect(out chan<- prometheus.Metric) { s(out) }

// register makes each scrape of reg call collect.
func register(reg *prometheus.Registry, labels prometheus.Labels, collect func(metrics)) {
	reg.MustRegister(scraper(func(out chan<- prometheus.Metric) { collect(metrics{out, labels}) }))
}

func (m metrics) emit(kind prometheus.ValueType, name, help string, value float64) {
	m.out <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, m.labels), kind, value)
}

func (m metrics) gauge(name, help string, value float64) {
	m.emit(prometheus.GaugeValue, name, help, value)
}

func (m metrics) counter(name, help string, n uint64) {
	m.emit(prometheus.CounterValue, name, help, float64(n))
}

// flag emits a gauge that is 0 or 1.
func (m metrics) flag(name, help string, on bool) {
	value := 0.0
	if on {
		value = 1
	}
	m.gauge(name, help, value)
}

func (z *Zone) collect(m metrics) {
	_, _, leads := z.Daemon.Leader()
	m.flag("rubato_zone_leader", "1 on the scheduler that leads its zone.", leads)
	gone, silent := z.Daemon.Replaced()
	for reason, n := range map[string]uint64{"gone": gone, "silent": silent} { // the registry sorts them
		m.with("reason", reason).counter("rubato_zone_leaders_replaced_total",
			"Failed leaders that this standby has replaced.", n)
	}
	m.emit(prometheus.CounterValue, "rubato_zone_loop_busy_seconds_total", "Time that the serial loop has worked.",
		z.Daemon.LoopBusy().Seconds())
	m.counter("rubato_zone_shed_total", "Calls rejected because the leader's loop could not take them in time.",
		z.Daemon.Sessions.Shed())
	version := 0.0
	if f := z.Daemon.Predictor.Forest(); f != nil {
		version = float64(f.Version())
	}
	m.gauge("rubato_model_version", "Version of the shared model in use; 0 for none.", version)
	m.model(z.Daemon.Predictor.Stats())
	f := z.Daemon.Stats()
	m.calls(&f)
	m.breakers(&f)
	if f.Results.Age > 0 || f.Results.Tenant != "" { // a standby has no statistics
		m.gauge("rubato_zone_idempotency_retention_seconds",
			"Age at which results of calls with an idempotency key are evicted; 600 unless the cache is full.",
			f.Results.Age.Seconds())
	}
	if f.KnowsBacklog {
		m.gauge("rubato_zone_async_backlog", "Asynchronous calls that are not finished.", float64(f.Backlog))
	}
	if f.Demand != nil {
		for class, n := range f.Demand.WantedNodes {
			m.with("class", class).gauge("rubato_zone_wanted_nodes", "Fully used nodes that the demand needs.", n)
		}
	}
	m.failingNodes(z.Daemon.FailingNodes())
	m.schedules(z.Daemon.Ticker.Stats())
	m.gauge("rubato_zone_secrets_without_key", "Stored secrets whose key this scheduler lacks.",
		float64(z.secretsReport().WithoutKey()))
}

// maxFailingNodes limits the series of rubato_zone_node_failing_functions.
const maxFailingNodes = 100

func (m metrics) failingNodes(functions map[string]int) {
	nodes := slices.Sorted(maps.Keys(functions))
	for _, node := range nodes[:min(len(nodes), maxFailingNodes)] {
		m.with("node", node).gauge("rubato_zone_node_failing_functions",
			"Function versions that fail on a node, and succeed on others.", float64(functions[node]))
	}
}

func (m metrics) schedules(n int, ticks map[string]uint64) {
	m.gauge("rubato_zone_schedules", "Schedules that this scheduler fires; 0 on a standby.", float64(n))
	for outcome, n := range ticks { // the registry sorts them
		m.with("outcome", outcome).counter("rubato_schedule_ticks_total", "Ticks of schedules, by outcome.", n)
	}
}

func (m metrics) followUps(c *asyncq.Counters) {
	m.counter("rubato_async_retries_total", "Retries of asynchronous calls after function errors.", c.Retries.Load())
	m.counter("rubato_async_destination_calls_total", "Calls queued for destinations.", c.Destinations.Load())
	m.counter("rubato_dead_letters_total", "Dead letters stored.", c.DeadLetters.Load())
	m.counter("rubato_dead_letters_dropped_total", "Failed calls that could not be kept.", c.Dropped.Load())
}

func (m metrics) model(s learner.Stats) {
	m.gauge("rubato_model_error", "Mean absolute error of the forest, in ln ms, on samples before it learns from them.",
		s.MAEForest)
	m.gauge("rubato_model_averages_error", "Error of averages on the same samples, in ln ms.", s.MAEAverages)
	m.flag("rubato_model_guarded", "1 while the predictor uses averages because the forest is worse.", s.Guarded)
	m.gauge("rubato_model_trees_own", "Locally trained trees in use.", float64(s.Own))
	m.gauge("rubato_model_trees_foreign", "Trees of the shared model in use.", float64(s.Foreign))
	m.gauge("rubato_model_grid_epoch", "Version of the grid that sorts feature values into bins.", float64(s.Grid))
	m.gauge("rubato_model_regrow_samples", "Samples after which one tree is replaced.", float64(s.Regrow))
	m.counter("rubato_model_samples_total", "Samples that the predictor has learned from.", s.Usable)
	m.counter("rubato_model_drifts_total", "Sudden drifts that the predictor has detected.", s.Drifts)
	m.counter("rubato_bound_delayed_total", "Delayed calls with a bound.", s.DelayedCalls)
	m.counter("rubato_bound_delayed_misses_total", "Delayed calls that took longer than their bound.", s.DelayedMisses)
	m.counter("rubato_bound_immediate_total", "Calls with a bound that were not delayed.", s.ImmediateCalls)
	m.counter("rubato_bound_immediate_misses_total", "Calls that were not delayed and took longer than their bound.",
		s.ImmediateMisses)
}

func (m metrics) calls(f *zoned.Stats) {
	const mib = 1 << 20
	m.gauge("rubato_zone_slots", "Slots of all live nodes.", float64(f.Slots))
	m.gauge("rubato_zone_busy", "Slots in use.", float64(f.Busy))
	m.gauge("rubato_zone_waiting", "Calls that wait, delayed or queued.", float64(f.Load.Queued+f.Load.Delayed))
	m.gauge("rubato_zone_running", "Calls that run.", float64(f.Used.Running))
	m.gauge("rubato_zone_slots_taken", "Slots that running calls take; one that computes half of the time takes 0.5.",
		f.Used.SlotsTaken)
	m.gauge("rubato_zone_memory_total_bytes", "Memory for sandboxes on all live nodes.", mib*float64(f.Used.MemMB))
	m.gauge("rubato_zone_memory_used_bytes", "Memory accounted to sandboxes, including idle ones.",
		mib*float64(f.Used.MemUsedMB))
	m.gauge("rubato_zone_memory_promised_bytes", "Memory that the functions of running calls declare.",
		mib*float64(f.Used.PromisedMB))
	m.counter("rubato_zone_calls_total", "Accepted calls.", f.Accepted)
	m.counter("rubato_zone_refused_total", "Rejected calls.", f.Rejected)
	m.counter("rubato_zone_delayed_total", "Calls that waited for a better node although a slot was free.",
		f.Counters.Delayed)
	m.counter("rubato_zone_queued_total", "Calls that found no free slot.", f.Counters.Queued)
	m.counter("rubato_zone_idle_declined_total", "Decisions that left a free slot idle to wait for a better node.",
		f.IdleDeclined)
	m.counter("rubato_zone_forwarded_total", "Calls forwarded to another zone.", f.ForwardedOut)
	m.counter("rubato_zone_forwarded_home_total", "Calls sent to their function's home zone.", f.ForwardedHome)
	m.counter("rubato_zone_missed_total", "Calls completed after their deadline.", f.Missed)
	m.counter("rubato_zone_hopeless_total", "Calls rejected because no node could meet their deadline.", f.Hopeless)
	m.counter("rubato_zone_retries_total", "Calls run again after their node failed.", f.Retries)
	m.counter("rubato_zone_resent_total", "Messages to nodes that were lost and sent again.", f.Resent)
	m.counter("rubato_zone_express_total", "Short calls that ran beside longer ones, above the slots.", f.Express)
	m.counter("rubato_zone_hedged_total", "Slow idempotent calls that were also sent to a second node.", f.Hedged)
	m.counter("rubato_zone_hedge_wins_total", "Hedged calls that the second node completed first.", f.HedgeWins)
	m.counter("rubato_zone_prewarmed_total", "Sandboxes started without a call.", f.Prewarmed)
	m.counter("rubato_zone_prewarmed_ahead_total", "Sandboxes started ahead of a predicted or scheduled call.",
		f.PrewarmedAhead)
	m.counter("rubato_zone_prewarmed_ahead_used_total", "Sandboxes started ahead that a call used.", f.PrewarmsUsed)
	m.counter("rubato_zone_nodes_lost_total", "Nodes that stopped sending heartbeats.", f.NodesLost)
	m.counter("rubato_zone_nodes_ignored_total", "Heartbeats ignored because the zone has too many nodes.",
		f.NodesIgnored)
}

// breakers emits the metrics of the circuit breakers, and those of the modes canary and shadow.
func (m metrics) breakers(f *zoned.Stats) {
	m.flag("rubato_zone_waiting_guarded", "1 while a circuit breaker has stopped delays.", f.Waiting.Stopped)
	m.gauge("rubato_zone_waiting_ratio", "Time of delayed calls over that without delay; below 1 is a gain.",
		f.Waiting.Ratio)
	m.flag("rubato_zone_forest_distrusted", "1 while decisions use averages because the forest is worse.", f.Forest.Lost)
	m.counter("rubato_zone_waiting_stopped_total", "Times that delays were stopped because they made calls slower.",
		f.WaitingStopped)
	m.counter("rubato_zone_waiting_resumed_total", "Times that delays were allowed again.", f.WaitingResumed)
	m.counter("rubato_zone_forest_dropped_total", "Times that decisions changed from the forest to averages.",
		f.ForestDropped)
	m.counter("rubato_zone_forest_restored_total", "Times that decisions changed back to the forest.", f.ForestRestored)
	m.counter("rubato_zone_shadowed_total", "Calls that the fallback decided and the policy was only asked about.",
		f.Shadowed)
	m.counter("rubato_zone_shadow_delayed_total", "Shadowed calls that the policy would have delayed.", f.ShadowDelayed)
	m.counter("rubato_zone_shadow_elsewhere_total", "Shadowed calls that the policy would have sent to another node.",
		f.ShadowElsewhere)
}

func (g *Global) collect(m metrics) {
	m.flag("rubato_global_leader", "1 on the coordinator that leads the others.", g.Daemon.Leads())
	var revision float64
	if err := g.Daemon.Log().ReadStale(func(c *catalog.Catalog) { revision = float64(c.Revision()) }); err != nil {
		revision = -1
	}
	m.gauge("rubato_global_revision", "Revision of the function catalog on this coordinator.", revision)
	g.collectFleet(m)
}

func (c *connection) collect(m metrics) {
	m.gauge("rubato_streams_closed", "Streams in which NATS no longer stores this daemon's messages.",
		float64(len(c.js.closed())))
}
