package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/rubato-faas/rubato/internal/base/stats"
)

// maxIdleCPU is the share of the host's CPU time above which other programs must have run beside the HTTP calls.
const maxIdleCPU = 0.5

// EventsResult is the document that `rubato bench events -o json` prints. Its Results are the medians of the rounds.
type EventsResult struct {
	Report
	Brokers []*BrokerComparison `json:"brokers"`
}

// BrokerComparison is the outcome for one broker.
type BrokerComparison struct {
	Kind string `json:"kind"`
	// Broker says which server it was.
	Broker string `json:"broker"`
	// Messages is the size of a backlog.
	Messages int      `json:"messages"`
	Series   []Series `json:"series"`
}

// Series is one quantity, with its value in each round.
type Series struct {
	Name   string    `json:"name"`
	Unit   string    `json:"unit"`
	Aim    string    `json:"aim,omitempty"`
	Rounds []float64 `json:"rounds"`
}

// add appends a round to each series. Sides are compared within the round, where the host's speed differs least.
func (c *BrokerComparison) add(r *eventRound) {
	put := func(name string, value float64, unit, aim string) {
		i := slices.IndexFunc(c.Series, func(s Series) bool { return s.Name == name })
		if i < 0 {
			i, c.Series = len(c.Series), append(c.Series, Series{Name: name, Unit: unit, Aim: aim})
		}
		c.Series[i].Rounds = append(c.Series[i].Rounds, value)
	}
	put("backlog.plain_per_s", r.plain.perS, "1/s", "")
	put("backlog.source_per_s", r.source.perS, "1/s", "")
	put("backlog.source_of_plain", 100*r.source.perS/r.plain.perS, "%", "")
	put("backlog.source_batch", r.source.batch, "messages", "")
	put("backlog.source_cpu_us", r.source.cpuUs, "us", "")
	put("backlog.source_repeats", float64(r.source.repeats), "messages", "")
	latency := func(name string, share float64, aim string) {
		plain, source := stats.Quantile(r.plain.latencies, share), stats.Quantile(r.source.latencies, share)
		put("latency.plain_"+name+"_ms", plain, "ms", "")
		put("latency.source_"+name+"_ms", source, "ms", "")
		put("latency.added_"+name+"_ms", source-plain, "ms", aim)
	}
	latency("p50", .5, "at most 5")
	latency("p99", .99, "")
	http := func(name string, h *httpRun) {
		put("http."+name+".p50_ms", stats.Quantile(h.times, .5), "ms", "")
		put("http."+name+".p99_ms", stats.Quantile(h.times, .99), "ms", "")
		put("http."+name+".host_cpu", 100*h.cpu.Share(), "%", "")
	}
	slower := func(h *httpRun) float64 {
		return 100 * (stats.Quantile(h.times, .5)/stats.Quantile(r.alone.times, .5) - 1)
	}
	http("alone", &r.alone)
	http("beside_waiting", &r.besideWaiting)
	put("http.beside_waiting.p50_slower", slower(&r.besideWaiting), "%", "at most 10")
	put("http.beside_waiting.messages_per_s", r.besideWaiting.messagesPerS, "1/s", "")
	http("beside_empty", &r.besideEmpty)
	put("http.beside_empty.p50_slower", slower(&r.besideEmpty), "%", "")
}

func (r *EventsResult) add(c *BrokerComparison) {
	r.Brokers = append(r.Brokers, c)
	for _, s := range c.Series {
		r.Add(c.Kind+"."+s.Name, stats.Median(s.Rounds), s.Unit)
		if s.Name == "http.alone.host_cpu" && slices.Max(s.Rounds) > 100*maxIdleCPU {
			r.Note("NOT VALID: the machine's cores were %.0f %% busy without a backlog during %s.", slices.Max(s.Rounds), c.Kind)
		}
	}
}

func (r *EventsResult) explain() {
	r.Note("Every message arrived, and each key's first deliveries were in order.")
	r.Note("backlog: %d-byte messages with %d keys; plain: the client library alone; source: an empty function",
		messageBytes, eventKeys)
	r.Note("cpu: of rubato up per message, without its sandboxes; latency: from publish to handler, one message per %v",
		publishInterval)
	r.Note("http: calls of a no-op function, alone and beside a backlog for the empty function or one that waits %v, "+
		"%d calls at a time", waitPerBatch, maxWaiting)
	r.Note("host_cpu: all cores of this machine, which the cluster shares with the load generator and a local broker")
}

// WriteText prints a table for each broker.
func (r *EventsResult) WriteText(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) // Flush returns the first error
	for _, c := range r.Brokers {
		fmt.Fprintf(tw, "%s (%s), backlogs of %d messages\n", c.Kind, c.Broker, c.Messages)
		fmt.Fprintln(tw, "\tmedian\tlowest\thighest\tunit\taim")
		for _, s := range c.Series {
			fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", s.Name, rounded(stats.Median(s.Rounds)),
				rounded(slices.Min(s.Rounds)), rounded(slices.Max(s.Rounds)), s.Unit, s.Aim)
		}
		fmt.Fprintln(tw)
	}
	fmt.Fprintln(tw, strings.Join(r.Notes, "\n"))
	return tw.Flush()
}
