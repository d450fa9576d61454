package gateway

import (
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/ops"
)

const (
	// maxTracked limits the functions with separate metrics: each has about 60 series. The others are aggregated as
	// function "(other)".
	maxTracked = 500
	// metricsRetention is how long a function without calls keeps its metrics if it was deleted, or if there are more
	// than maxTracked functions.
	metricsRetention = time.Hour
)

// other is the name of the functions beyond maxTracked, and of their tenants. It cannot be a function's.
const other = "(other)"

// functionMetrics counts calls by function. They are in a separate registry, because the names of functions are
// only for operators.
type functionMetrics struct {
	calls, phases, starts *prometheus.CounterVec
	s3Reads, s3Bytes      *prometheus.CounterVec
	seconds               *prometheus.HistogramVec
	running               *prometheus.GaugeVec
	registry              *prometheus.Registry
	handler               http.Handler

	known  atomic.Pointer[map[functionName]*functionCounts] // replaced at each change, so that calls need no lock
	change sync.Mutex
	others *functionCounts // nil until the list was full
}

type functionName struct{ tenant, name string }

// functionCounts has the metrics of one function.
type functionCounts struct {
	outcomes   outcomes
	total, run prometheus.Observer
	phases     [5]prometheus.Counter
	starts     starts
	running    prometheus.Gauge
	s3         func() *s3Counts // creates them, since most functions have no store
	called     atomic.Int64     // time of the last call, in Unix seconds
}

// s3Counts has the metrics of a function's reads through the S3 proxy.
type s3Counts struct{ hits, misses, saved, downloaded prometheus.Counter }

func newFunctionMetrics(zone string) *functionMetrics {
	zones := prometheus.Labels{"zone": zone}
	counter := func(name, help, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: zones},
			[]string{"tenant", "function", label})
	}
	m := &functionMetrics{
		calls: counter("rubato_function_calls_total", "Calls by outcome.", "code"),
		phases: counter("rubato_function_phase_seconds_total", "Time that calls spent in each phase.",
			"phase"),
		starts:  counter("rubato_function_starts_total", "Successful calls by start: cold, prepared or warm.", "start"),
		s3Reads: counter("rubato_function_s3_reads_total", "Reads through the S3 proxy: hit or miss.", "result"),
		s3Bytes: counter("rubato_function_s3_read_bytes_total", "Bytes read through the S3 proxy, from cache or store.",
			"source"),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "rubato_function_seconds", Help: "Time of synchronous calls in total, and run time of all calls.",
			ConstLabels: zones,
			Buckets:     []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 100},
		}, []string{"tenant", "function", "phase"}),
		running: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "rubato_function_in_progress", Help: "Synchronous calls that wait or run.", ConstLabels: zones,
		}, []string{"tenant", "function"}),
	}
	m.registry = prometheus.NewRegistry()
	m.registry.MustRegister(m.calls, m.phases, m.starts, m.seconds, m.running, m.s3Reads, m.s3Bytes)
	m.handler = promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{MaxRequestsInFlight: ops.MaxScrapes})
	m.known.Store(&map[functionName]*functionCounts{})
	return m
}

// counts makes the metrics of a function.
func (m *functionMetrics) counts(f functionName) *functionCounts {
	labels := f.labels()
	c := &functionCounts{
		outcomes: newOutcomes(m.calls.MustCurryWith(labels).WithLabelValues),
		total:    m.seconds.WithLabelValues(f.tenant, f.name, "total"),
		run:      m.seconds.WithLabelValues(f.tenant, f.name, "run"),
		starts:   newStarts(m.starts.MustCurryWith(labels).WithLabelValues),
		running:  m.running.WithLabelValues(f.tenant, f.name),
		s3: sync.OnceValue(func() *s3Counts {
			reads := m.s3Reads.MustCurryWith(labels).WithLabelValues
			bytes := m.s3Bytes.MustCurryWith(labels).WithLabelValues
			return &s3Counts{reads("hit"), reads("miss"), bytes("cache"), bytes("store")}
		}),
	}
	for i, p := range phaseNames {
		c.phases[i] = m.phases.WithLabelValues(f.tenant, f.name, p)
	}
	return c
}

func (f functionName) labels() prometheus.Labels {
	return prometheus.Labels{"tenant": f.tenant, "function": f.name}
}

// of returns the metrics that a call counts for.
func (m *functionMetrics) of(inv *api.Invocation, now time.Time) *functionCounts {
	f := functionName{inv.Tenant, inv.Function}
	c := (*m.known.Load())[f]
	if c == nil {
		c = m.add(f)
	}
	c.called.Store(now.Unix())
	return c
}

func (m *functionMetrics) add(f functionName) *functionCounts {
	m.change.Lock()
	defer m.change.Unlock()
	known := *m.known.Load()
	if c := known[f]; c != nil {
		return c
	}
	if len(known) >= maxTracked {
		if m.others == nil {
			m.others = m.counts(functionName{other, other})
		}
		return m.others
	}
	known = maps.Clone(known)
	known[f] = m.counts(f)
	m.known.Store(&known)
	return known[f]
}

// reconcile updates the tracked functions from the deployed ones. While all fit, those without a call are tracked too,
// so that Prometheus sees their first call as an increase. Otherwise only those with calls are.
func (m *functionMetrics) reconcile(now time.Time, deployed []api.Function) {
	m.change.Lock()
	defer m.change.Unlock()
	known, exists := maps.Clone(*m.known.Load()), map[functionName]bool{}
	if len(deployed) < maxTracked {
		for i := range deployed {
			exists[functionName{deployed[i].Tenant, deployed[i].Name}] = true
		}
	}
	maps.DeleteFunc(known, func(f functionName, c *functionCounts) bool {
		if exists[f] || now.Sub(time.Unix(c.called.Load(), 0)) < metricsRetention {
			return false
		}
		labels := f.labels()
		m.calls.DeletePartialMatch(labels)
		m.phases.DeletePartialMatch(labels)
		m.starts.DeletePartialMatch(labels)
		m.seconds.DeletePartialMatch(labels)
		m.running.DeletePartialMatch(labels)
		m.s3Reads.DeletePartialMatch(labels)
		m.s3Bytes.DeletePartialMatch(labels)
		return true
	})
	for f := range exists {
		if known[f] == nil && len(known) < maxTracked {
			known[f] = m.counts(f)
		}
	}
	for i := range deployed {
		if c := known[functionName{deployed[i].Tenant, deployed[i].Name}]; c != nil && deployed[i].S3 != "" {
			c.s3()
		}
	}
	m.known.Store(&known)
}

// observeSync counts a synchronous call. One that repeats an idempotency key has the response of an earlier call, and
// has not run.
func (c *functionCounts) observeSync(inv *api.Invocation, a *wire.Response, took time.Duration) {
	c.total.Observe(took.Seconds())
	c.outcomes.count(a.Code)
	if inv.IdemKey == "" || a.ID == inv.ID {
		c.observeAttempt(a)
	}
}

// ExecutionCanceled counts the run time of a canceled execution of the function "tenant/name".
func (g *Gateway) ExecutionCanceled(function string, runMs float64) {
	if tenant, name, ok := strings.Cut(function, "/"); ok {
		g.Calls.byFunction.of(&api.Invocation{Tenant: tenant, Function: name}, time.Now()).
			observeAttempt(&wire.Response{Code: api.CodeCanceled, Timing: wire.Timing{RunMs: runMs}})
	}
}

func (c *functionCounts) observeAttempt(a *wire.Response) {
	c.starts.count(a)
	if a.Timing.RunMs > 0 {
		c.run.Observe(a.Timing.RunMs / 1000)
	}
	for i, seconds := range phasesOf(&a.Timing) {
		if seconds > 0 {
			c.phases[i].Add(seconds)
		}
	}
	if u := a.Timing.S3; !u.IsZero() { // a counter panics at a negative number, and these come from a node
		s3 := c.s3()
		s3.hits.Add(float64(max(u.Hits, 0)))
		s3.misses.Add(float64(max(u.Misses, 0)))
		s3.saved.Add(float64(max(u.SavedBytes, 0)))
		s3.downloaded.Add(float64(max(u.DownloadedBytes, 0)))
	}
}

// trackable returns all functions if they fit into the metrics. Otherwise it returns enough of them to show that, and
// the tracked ones.
func (s *Calls) trackable() (deployed []api.Function) {
	for _, f := range s.finder.EachFunction {
		deployed = append(deployed, *f)
		if len(deployed) == maxTracked {
			break
		}
	}
	if len(deployed) < maxTracked {
		return deployed
	}
	for name := range *s.byFunction.known.Load() {
		if f, exists := s.finder.Function(name.tenant + "/" + name.name); exists {
			deployed = append(deployed, f)
		}
	}
	return deployed
}

// serveMetrics serves GET /v1/metrics.
func (s *Calls) serveMetrics(w http.ResponseWriter, r *http.Request, _ Caller) error {
	s.byFunction.reconcile(time.Now(), s.trackable())
	conn := http.NewResponseController(w) // a test's httptest.ResponseRecorder has no deadlines
	_ = conn.SetWriteDeadline(time.Now().Add(s.pacer.Grace))
	s.byFunction.handler.ServeHTTP(w, r)
	_ = conn.SetWriteDeadline(time.Time{})
	return nil
}
