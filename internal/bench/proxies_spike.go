package bench

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// spikeName is the workload that measures successes instead of latency. It runs only if it is named.
	spikeName = "spike"
	// Six replicas complete spikeCapacity requests of spikeRunMs per second.
	spikeRunMs    = 1000
	spikeCapacity = 6 * replicaWorkers * 1000 / spikeRunMs
	// The arrival rates without retries, relative to the capacity.
	usualLoad, spikeLoad = .75, 3
	// A caller hangs up after callerPatience, and makes up to callerAttempts. Its pauses are random, below a limit that
	// doubles from callerBackoff.
	callerPatience, callerAttempts, callerBackoff = 4 * time.Second, 3, time.Second
	// maxRecovery limits how long the run continues after the spike.
	maxRecovery = 30 * time.Second
)

// SpikeRow has the requests per second that succeeded behind a system, or were offered to each.
type SpikeRow struct {
	Name string `json:"name"`
	// LatePerS covers the second half of the spike, and AfterPerS the last third of the time after it.
	LatePerS  float64 `json:"late_per_s"`
	AfterPerS float64 `json:"after_per_s"`
}

// spikePhases has the times at which the spike begins and ends, and the run stops.
type spikePhases struct{ begin, end, stop time.Duration }

// count adds an event with this weight to the rate of the period that contains it.
func (p spikePhases) count(row *SpikeRow, at time.Duration, weight float64) {
	late, after := (p.end-p.begin)/2, (p.stop-p.end)/3
	switch {
	case at >= p.end-late && at < p.end:
		row.LatePerS += weight / late.Seconds()
	case at >= p.stop-after && at < p.stop:
		row.AfterPerS += weight / after.Seconds()
	}
}

// runSpike adds the calls of one of several seeds to rows: the offered load first, and then each system.
func (t *webTrial) runSpike(ctx context.Context, c *Client, rng *rand.Rand, o *ProxiesOptions, rows []SpikeRow) {
	p := spikePhases{begin: min(o.Duration/2, maxWarmUp)}
	p.end = p.begin + o.Duration/2
	p.stop = p.end + min(o.Duration, maxRecovery)
	weight := 1 / float64(o.Seeds)
	var arrivals []Arrival
	for _, a := range t.draw(rng, []*Load{{Function: "app"}}, 0, p.stop) {
		inSpike := a.At >= p.begin && a.At < p.end
		if inSpike || rng.Float64() < usualLoad/spikeLoad {
			arrivals = append(arrivals, a)
			p.count(&rows[0], a.At, weight)
		}
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, p.stop)
	defer cancel()
	var mu sync.Mutex
	var callers sync.WaitGroup
	defer callers.Wait()
	for _, a := range mirror(rng, arrivals, len(c.gateways)) {
		if Pause(ctx, a.At-time.Since(began)) != nil {
			return
		}
		t.progress(float64(a.At) / float64(p.stop))
		callers.Go(func() {
			succeeded := c.sendImpatiently(ctx, &a)
			mu.Lock()
			defer mu.Unlock()
			if succeeded {
				p.count(&rows[1+a.zone], time.Since(began), weight)
			}
		})
	}
}

// sendImpatiently hangs up and retries, without telling the server its deadline. It reports whether it succeeded.
func (c *Client) sendImpatiently(ctx context.Context, a *Arrival) bool {
	jitter := rand.New(rand.NewPCG(uint64(a.At), 0)) // the same for all systems
	for i := range callerAttempts {
		attempt, cancel := context.WithTimeout(ctx, callerPatience)
		call := c.Send(attempt, a)
		cancel()
		if call.OK {
			return true
		}
		_ = Pause(ctx, time.Duration(jitter.Int64N(int64(callerBackoff<<i)))) // if ctx is done, the next attempt fails
	}
	return false
}

// writeSpike prints the rows as a table. Write errors stay in w.
func writeSpike(w io.Writer, rows []SpikeRow) {
	fmt.Fprintf(w, "%s: successes per second, at a capacity of %d; callers hang up after %v, and make %d attempts\n",
		spikeName, spikeCapacity, callerPatience, callerAttempts)
	fmt.Fprintf(w, "  %-40s %17s %11s\n", "", "late in the spike", "afterwards")
	for _, row := range rows {
		fmt.Fprintf(w, "  %-40s %17.1f %11.1f\n", row.Name, row.LatePerS, row.AfterPerS)
	}
	fmt.Fprint(w, "  Only the queue timeout was chosen with knowledge of the callers' patience.\n\n")
}
