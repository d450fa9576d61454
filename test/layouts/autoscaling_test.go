//go:build autoscaling

package layouts

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// The rule of Kubernetes' HorizontalPodAutoscaler for an AverageValue. Its default times are 15 s, 15 s and 300 s.
const (
	target, tolerance                          = 0.6, 0.1
	syncPeriod, scaleUpPeriod, scaleDownWindow = 3 * time.Second, 15 * time.Second, 20 * time.Second
	minNodes, maxNodes                         = 1, 12
)

// The load is peakFactor times as high from peakFrom to peakUntil.
const (
	peakFrom, peakUntil, loadEnds = 30 * time.Second, 100 * time.Second, 185 * time.Second
	peakFactor                    = 5
	poolNodeMB                    = 1024
)

// workload is calls that sleep for 1 s on average.
type workload struct {
	name                           string
	functions, memoryMB, ballastMB int
	perSecond                      float64 // outside the peak
	nodeFlags                      []string
	callsPerNode                   float64
}

var workloads = []workload{
	{"waiting", 1, 64, 0, 3.2, []string{"--slots", "8", "--by_use=false"}, 8},
	{"memory", 3, 256, 40, 1.6, []string{"--slots", "8"}, poolNodeMB / 256},
}

// peakNodes is what an operator who knows the peak would provide, with the scaler's headroom.
func (w workload) peakNodes() int {
	return int(math.Ceil(peakFactor * w.perSecond / w.callsPerNode / target))
}

// docs/evidence/measurements.md describes the method.
func TestPoolFollowsLoad(t *testing.T) {
	needtest.Programs(t, "prometheus", "python3")
	for _, w := range workloads {
		t.Run(w.name+"/fixed", func(t *testing.T) {
			t.Parallel()
			newPool(t, w, w.peakNodes()).play(func(nodes int) int { return nodes })
		})
		t.Run(w.name+"/scaled", func(t *testing.T) {
			t.Parallel()
			p := newPool(t, w, minNodes)
			s := newScaler(p.hub)
			sizes := p.play(s.decide)
			t.Logf("the query's values: %.1f", s.values)
			if most := slices.Max(sizes); most < w.peakNodes()-1 || most > 2*w.peakNodes() {
				t.Errorf("the pool grew to %d nodes for a peak that needs %d", most, w.peakNodes())
			}
			if last := sizes[len(sizes)-1]; last > minNodes+1 {
				t.Errorf("%d nodes remain after the peak", last)
			}
			if reversals(sizes) != 1 {
				t.Errorf("the pool should grow once and shrink once: %v", sizes)
			}
		})
	}
}

// reversals counts the changes of direction. Neighbors in sizes differ.
func reversals(sizes []int) (n int) {
	for i := 2; i < len(sizes); i++ {
		if (sizes[i]-sizes[i-1])*(sizes[i-1]-sizes[i-2]) < 0 {
			n++
		}
	}
	return n
}

// scaler applies the autoscaler's rule to the manual's query.
type scaler struct {
	hub                *machine
	server, query      string
	values             []float64
	sizes, recommended []int // one for each syncPeriod
}

func newScaler(hub *machine) *scaler {
	t := hub.t
	page, err := os.ReadFile("../../docs/guides/autoscaling.md")
	must(t, err)
	block := regexp.MustCompile("(?s)```promql\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the manual has no query")
	}
	hub.write("prometheus.yml", fmt.Sprintf(`scrape_configs:
- {job_name: rubato, scrape_interval: 2s, scheme: https, tls_config: {ca_file: c/admin/ca.pem},
   static_configs: [{targets: ["%s:7070"]}]}`, hub.address))
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb",
		"--web.listen-address="+hub.address+":9090", "--log.level=error")
	cmd.Dir = hub.dir
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	s := &scaler{hub: hub, server: "http://" + hub.address + ":9090", query: string(block[1])}
	poller.NoError(t, "the query has a value", func() error {
		_, err := s.read()
		return err
	})
	return s
}

func (s *scaler) read() (float64, error) {
	r, err := s.hub.send(s.server, "GET", "/api/v1/query?query="+url.QueryEscape(s.query), http.Header{}, nil)
	if err != nil {
		return 0, err
	}
	var body struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	if json.Unmarshal(r.body, &body) != nil || len(body.Data.Result) != 1 {
		return 0, fmt.Errorf("want one series, got %s", r)
	}
	return strconv.ParseFloat(fmt.Sprint(body.Data.Result[0].Value[1]), 64)
}

func (s *scaler) decide(nodes int) int {
	value, err := s.read()
	if err != nil {
		s.hub.t.Error(err)
		return nodes
	}
	wanted := nodes
	if math.Abs(value/target/float64(nodes)-1) > tolerance {
		wanted = min(max(int(math.Ceil(value/target)), minNodes), maxNodes)
	}
	s.values = append(s.values, value)
	s.sizes = append(s.sizes, nodes)
	s.recommended = append(s.recommended, wanted)
	within := func(all []int, d time.Duration) []int { return all[max(len(all)-int((d-1)/syncPeriod)-1, 0):] }
	if wanted > nodes {
		before := within(s.sizes, scaleUpPeriod)[0]
		return min(wanted, max(2*before, before+4, nodes))
	}
	return min(nodes, slices.Max(within(s.recommended, scaleDownWindow)))
}

// pool is a cluster whose nodes come and go.
type pool struct {
	workload
	hub     *machine
	nodes   []*machine
	pending sync.WaitGroup // calls, and nodes that shut down

	mu        sync.Mutex
	nodeTime  time.Duration
	latencies []time.Duration
	rejected  int // with 429, before the first node left
	failed    []string
	hasShrunk bool
}

func newPool(t *testing.T, w workload, nodes int) *pool {
	p := &pool{workload: w, hub: newCluster(t).machines["hub"]}
	p.hub.do("init add --out c --pool main")
	p.hub.launch("--roles", "scheduler")
	p.hub.see("GET /v1/nodes", "")
	p.resize(nodes)
	p.hub.see("nodes", fmt.Sprintf("(?s)( live .*){%d}", nodes))
	p.hub.write("sleeper/handler.py", fmt.Sprintf(`import time

ballast: bytes = b"x" * (%d << 20)
time.sleep(0.5)

def handler(event: dict[str, float], context: object) -> None:
    time.sleep(event["s"])
`, w.ballastMB))
	for i := range w.functions {
		p.hub.do(fmt.Sprintf("deploy f%d sleeper --memory %d", i, w.memoryMB))
	}
	p.hub.see("GET /metrics", "rubato_zone_wanted_nodes")
	return p
}

// resize starts nodes with empty disks, or terminates the oldest ones, which have the most warm sandboxes.
func (p *pool) resize(nodes int) {
	for len(p.nodes) < nodes {
		m := p.hub.newMachine(fmt.Sprint("node", len(p.hub.machines)))
		must(m.t, os.CopyFS(m.dir+"/c/"+m.name, os.DirFS(m.dir+"/c/pool-main")))
		m.launch(append([]string{
			"--name", m.name, "--address", m.address, "--class", "workers", "--memory_mb", strconv.Itoa(poolNodeMB),
			"--node.node.hand_over", "10s", // a pool's default, which a node with a name does not get
		}, p.nodeFlags...)...)
		p.nodes = append(p.nodes, m)
	}
	for len(p.nodes) > nodes {
		m, began := p.nodes[0], time.Now()
		p.nodes = p.nodes[1:]
		p.locked(func() { p.hasShrunk = true })
		must(m.t, m.process.Process.Signal(syscall.SIGTERM))
		p.pending.Go(func() {
			if err := m.process.Wait(); err != nil {
				m.t.Errorf("%s: %v", m.name, err)
			}
			p.locked(func() { p.nodeTime += time.Since(began) })
		})
	}
}

func (p *pool) locked(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

// play sends the load while decide sizes the pool. It reports the results, and returns the pool's successive sizes.
func (p *pool) play(decide func(nodes int) int) []int {
	t, sizes := p.hub.t, []int{len(p.nodes)}
	began, ticks := time.Now(), time.Tick(syncPeriod)
	p.pending.Go(func() { p.sendLoad(began) })
	for last := began; last.Sub(began) < loadEnds; {
		now := <-ticks
		p.locked(func() { p.nodeTime += time.Duration(len(p.nodes)) * now.Sub(last) })
		last = now
		p.resize(decide(len(p.nodes)))
		sizes = append(sizes, len(p.nodes))
	}
	p.pending.Wait()
	t.Logf("nodes every %v: %v", syncPeriod, sizes)
	sizes = slices.Compact(sizes)
	if len(p.failed) > 0 {
		t.Errorf("%d calls failed; the first: %s", len(p.failed), p.failed[0])
	}
	if n := len(p.latencies); n > 0 {
		slices.Sort(p.latencies)
		t.Logf("%.0f node-seconds; latency p50 %d ms, p90 %d ms, p99 %d ms; %d ok, %d rejected, %d failed; %d reversals",
			p.nodeTime.Seconds(), p.latencies[n/2].Milliseconds(), p.latencies[n*9/10].Milliseconds(),
			p.latencies[n*99/100].Milliseconds(), n, p.rejected, len(p.failed), reversals(sizes))
	}
	p.resize(0)
	p.pending.Wait()
	return sizes
}

// sendLoad begins the same calls in each pool of a workload, whether or not earlier ones have completed.
func (p *pool) sendLoad(began time.Time) {
	rng := rand.New(rand.NewPCG(1, 1))
	for at := time.Duration(0); at < loadEnds; {
		due := began.Add(at)
		<-time.After(time.Until(due))
		call := fmt.Sprintf("/v1/functions/f%d/invoke", rng.IntN(p.functions))
		payload := fmt.Appendf(nil, `{"s": %.3f}`, 0.5+rng.Float64())
		p.pending.Go(func() {
			r, err := p.hub.send(p.hub.server, "POST", call, http.Header{}, payload)
			p.locked(func() {
				switch {
				case err == nil && r.status == http.StatusOK:
					p.latencies = append(p.latencies, time.Since(due))
				case r.status == http.StatusTooManyRequests && !p.hasShrunk:
					p.rejected++
				default:
					p.failed = append(p.failed, fmt.Sprint(due.Sub(began), r, err))
				}
			})
		})
		rate := p.perSecond
		if at >= peakFrom && at < peakUntil {
			rate *= peakFactor
		}
		at += time.Duration(rng.ExpFloat64() / rate * float64(time.Second))
	}
}
