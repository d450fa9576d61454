package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/base/freeport"
)

// ProxiesOptions configure the comparison with load balancers.
type ProxiesOptions struct {
	// Only selects workloads of ProxyWorkloads; empty means all but the spike.
	Only []string
	// Duration is the measured time of each run. A warm-up of half as long, at most 15 s, comes first.
	Duration time.Duration
	// Each workload runs Seeds times on new systems, with the seeds from Seed on.
	Seed  uint64
	Seeds int
	// Rate multiplies the arrival rates.
	Rate     float64
	Progress Progress
}

// DefaultProxiesOptions returns options for a run of four to five minutes.
func DefaultProxiesOptions() ProxiesOptions {
	return ProxiesOptions{Duration: 33 * time.Second, Seed: 1, Seeds: 1, Rate: 1, Progress: NoProgress}
}

// webWorkload is a web application with six replicas, and the proxies that Rubato is compared with.
type webWorkload struct {
	name, about string
	speeds      []float64 // the fastest first, which "balance first" needs
	traffic
	rivals []proxy
	// failing makes the first replica respond with 500 to all requests that are measured.
	failing bool
}

// Each replica has replicaWorkers workers, and state for replicaCustomers customers. Loading another takes stateLoadMs.
const replicaWorkers, replicaCustomers, stateLoadMs = 3, 50, 150

func webWorkloads() []webWorkload {
	equal, unequal := []float64{1, 1, 1, 1, 1, 1}, []float64{2, 2, 1, 1, .5, .5}
	routes := []trafficRoute{{"/item", 60, 10}, {"/search", 33, 60}, {"/report", 7, 1000}}
	return []webWorkload{{
		"routes", "routes of 10, 60 and 1,000 ms at load 0.85", equal,
		traffic{perS: 160, routes: routes, spread: .3}, []proxy{leastConn, nginxLeastConn, leastConnTuned}, false,
	}, {
		"unequal", "the same routes on replicas with speeds from 2 to 0.5, at load 0.6", unequal,
		traffic{perS: 130, routes: routes, spread: .3}, []proxy{leastConn, nginxLeastConn, fastestFirst}, false,
	}, {
		"state", "20 ms, plus 150 ms to load one of 240 customers; 50 fit in a replica", equal,
		traffic{perS: 150, routes: []trafficRoute{{"/cart", 1, 20}}, spread: .3, customers: 240, skew: .8},
		[]proxy{leastConn, nginxHash, boundedHash(300)}, false,
	}, {
		"all", "routes, unequal replicas and customer state together", unequal,
		traffic{perS: 90, routes: routes, spread: .3, customers: 240, skew: .8},
		[]proxy{nginxLeastConn, nginxHash, boundedHash(125), boundedHash(200)}, false,
	}, {
		"failing", "60 ms at load 0.4; one replica fails all requests", equal,
		traffic{perS: 120, routes: []trafficRoute{{"/search", 1, 60}}, spread: .3}, []proxy{leastConn, passiveChecks}, true,
	}, {
		spikeName, "", equal,
		traffic{perS: spikeLoad * spikeCapacity, routes: []trafficRoute{{"/report", 1, spikeRunMs}}, spread: .3},
		[]proxy{abortOnClose, shortQueue}, false,
	}}
}

// ProxyWorkloads returns the names of the workloads of Proxies.
func ProxyWorkloads() (names []string) {
	for _, w := range webWorkloads() {
		names = append(names, w.name)
	}
	return names
}

// ProxiesResult is the document that `rubato bench proxies -o json` prints.
type ProxiesResult struct {
	Report
	Workloads []Comparison `json:"workloads"`
	Spike     []SpikeRow   `json:"spike,omitempty"`
	busy      []string     // the workloads during which the host was too busy
}

// WriteText prints a chart for each workload.
func (r *ProxiesResult) WriteText(w io.Writer) error {
	out := bufio.NewWriter(w) // Flush returns the first error
	for i := range r.Workloads {
		r.Workloads[i].writeChart(out, showAll)
		fmt.Fprintln(out)
	}
	if r.Spike != nil {
		writeSpike(out, r.Spike)
	}
	fmt.Fprintln(out, strings.Join(r.Notes, "\n"))
	return out.Flush()
}

// Proxies sends the same requests, at the same time, to a web application behind Rubato and behind those of HAProxy and
// nginx that are installed. This program must be rubato: it runs it for the daemons and the replicas.
func Proxies(ctx context.Context, o ProxiesOptions) (*ProxiesResult, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := &ProxiesResult{Bench: "proxies", Env: Environment()}
	programs, err := findProxies(&r.Report)
	if err != nil {
		return nil, err
	}
	workloads := slices.DeleteFunc(webWorkloads(), func(w webWorkload) bool {
		return (len(o.Only) > 0 || w.name == spikeName) && !slices.Contains(o.Only, w.name)
	})
	for i, w := range workloads {
		w.perS *= o.Rate
		w.rivals = slices.DeleteFunc(w.rivals, func(p proxy) bool { return programs[p.program] == "" })
		names := []string{ours}
		for _, p := range w.rivals {
			names = append(names, p.name())
		}
		if w.name == spikeName {
			for _, name := range append([]string{"offered, without retries"}, names...) {
				r.Spike = append(r.Spike, SpikeRow{Name: name})
			}
		}
		calls, busiest := make([][]Call, len(names)), 0.0
		for s := range o.Seeds {
			const steps = 1000 // of the progress bar, for each run
			t := webTrial{webWorkload: &w, programs: programs, progress: func(share float64) {
				o.Progress((i*o.Seeds+s)*steps+int(share*steps), len(workloads)*o.Seeds*steps, w.name)
			}}
			rng := rand.New(rand.NewPCG(o.Seed+uint64(s), 0))
			cpu, err := t.run(ctx, func(c *Client) {
				if w.name == spikeName {
					t.runSpike(ctx, c, rng, &o, r.Spike)
					return
				}
				for k, got := range t.runSteady(ctx, c, rng, o.Duration) {
					calls[k] = append(calls[k], got...)
				}
			})
			if err != nil {
				return nil, fmt.Errorf("bench proxies (%s): %w", w.name, err)
			}
			busiest = max(busiest, cpu.Share())
		}
		if w.name == spikeName {
			r.Add(w.name+".capacity", spikeCapacity, "1/s")
			r.addHostCPU(w.name, busiest)
			continue
		}
		c := compare(w.name, w.about, names, calls)
		for k := range w.rivals {
			c.Contenders[1+k].Tuned = w.rivals[k].tuned()
		}
		r.add(c, busiest)
	}
	if len(r.Workloads) == 0 {
		return r, nil
	}
	r.Note("Bars are mean latencies. Replicas wait instead of computing, and have %d workers each.", replicaWorkers)
	r.Note("All systems know capacity and hardware; only proxies with priorities are told about routes.")
	return r, nil
}

func (r *ProxiesResult) add(c Comparison, hostCPU float64) {
	r.Workloads = append(r.Workloads, c)
	r.Add(c.Name+".mean", c.Contenders[0].MeanMs, "ms")
	r.addHostCPU(c.Name, hostCPU)
	if c.Rival != "" {
		r.Add(c.Name+".over_best_rival", 1+c.Difference, "ratio")
	}
}

func (r *ProxiesResult) addHostCPU(name string, hostCPU float64) {
	r.Add(name+".host_cpu", hostCPU, "share")
	if hostCPU > MaxHostCPU {
		r.busy = append(r.busy, name)
		r.Note("Too busy: this machine's cores were %.0f %% busy during %s, so those results are not valid.", 100*hostCPU,
			name)
	}
}

// findProxies returns the paths of the proxies that are installed, by name.
func findProxies(r *Report) (map[string]string, error) {
	found := map[string]string{}
	for _, name := range []string{"haproxy", "nginx"} {
		path, err := exec.LookPath(name)
		if err != nil { // on Debian, this directory is not in a user's PATH
			path, err = exec.LookPath("/usr/sbin/" + name)
		}
		if err != nil {
			r.Note("%s is not installed, and is left out.", name)
			continue
		}
		found[name] = path
	}
	if len(found) == 0 {
		return nil, errors.New("neither haproxy nor nginx is installed: install one or both")
	}
	return found, nil
}

// webTrial is one run of a workload. Each system has its own replicas.
type webTrial struct {
	*webWorkload
	*processes
	programs map[string]string
	progress func(share float64)
	app      standin.Config
}

// maxWarmUp is how long a live comparison runs before it measures. Rubato starts untrained, and all caches empty.
const maxWarmUp = 15 * time.Second

// run starts all systems, and calls load with a client whose gateways are Rubato and then each rival.
func (t *webTrial) run(ctx context.Context, load func(*Client)) (_ HostCPU, err error) {
	t.progress(0)
	client := &Client{hc: newHTTPClient()}
	if t.processes, err = newProcesses(client.hc); err != nil {
		return HostCPU{}, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()
	if client.gateways, err = t.startAll(ctx); err != nil {
		return HostCPU{}, err
	}
	before := ReadCPU()
	load(client)
	return before.Since(), context.Cause(ctx)
}

// runSteady returns the measured calls of each system.
func (t *webTrial) runSteady(ctx context.Context, client *Client, rng *rand.Rand, length time.Duration) [][]Call {
	warmUp := min(length/2, maxWarmUp)
	arrivals := mirror(rng, t.draw(rng, []*Load{{Function: "app"}}, 0, warmUp+length), len(client.gateways))
	if t.failing {
		// If the write fails, no system has a failed request, which the report shows.
		fault := time.AfterFunc(warmUp, func() { _ = os.WriteFile(t.machineFile(0), []byte("failing"), 0o644) })
		defer fault.Stop()
	}
	calls := client.Replay(ctx, arrivals, func(done int) { t.progress(float64(done) / float64(len(arrivals))) })
	if ctx.Err() != nil {
		return nil
	}
	return byGateway(calls, len(client.gateways), warmUp)
}

// startAll returns the URL of each system.
func (t *webTrial) startAll(ctx context.Context) ([]string, error) {
	t.app = standin.Config{
		Workers: replicaWorkers, Customers: replicaCustomers, LoadMs: stateLoadMs, Speeds: map[string]float64{},
		MayFail: t.failing,
	}
	for i, speed := range t.speeds {
		if err := os.WriteFile(t.machineFile(i), nil, 0o644); err != nil {
			return nil, err
		}
		t.app.Speeds[t.machineFile(i)] = speed
	}
	url, err := t.startRubato(ctx)
	urls := []string{url}
	for i := 0; i < len(t.rivals) && err == nil; i++ {
		url, err = t.startProxy(ctx, &t.rivals[i], fmt.Sprint(t.rivals[i].program, i))
		urls = append(urls, url)
	}
	return urls, err
}

// machineFile is the file that identifies a replica's machine: see standin.Config.Speeds.
func (t *webTrial) machineFile(i int) string { return filepath.Join(t.dir, fmt.Sprint("machine", i)) }

// startRubato starts separate daemons with their defaults. Each node has the slots and the memory for one replica.
// Its slots are the replica's workers, and so a limit.
func (t *webTrial) startRubato(ctx context.Context) (url string, err error) {
	if err = t.startServers(ctx, slog.New(slog.DiscardHandler)); err != nil {
		return "", err
	}
	if _, err := t.coordinator(ctx); err != nil {
		return "", err
	}
	leader, err := t.scheduler(ctx, "z", "z-s1")
	if err != nil {
		return "", err
	}
	const memoryMB = 128
	for i, speed := range t.speeds {
		name := fmt.Sprint("z-n", i+1)
		if _, err := t.daemon(ctx, "node", name, fmt.Sprintf(
			"node: {zone: z, name: %s, dir: %q, node: {slots: %d, express: false, memory_mb: %d, class: speed-%.0f}}\n"+
				"shared_paths: [%q]",
			name, filepath.Join(t.dir, name), replicaWorkers, memoryMB, 10*speed, t.machineFile(i))); err != nil {
			return "", err
		}
	}
	settings := map[string]any{
		"runtime": api.RuntimeProcess, "web": struct{}{}, "memory_mb": memoryMB, "concurrency": replicaWorkers,
		"min_warm": len(t.speeds), "env": map[string]string{standin.Variable: t.app.Encode()},
	}
	if t.customers > 0 {
		settings["affinity_from"] = "header:" + standin.CustomerHeader
	}
	client := &Client{hc: t.hc, gateways: []string{leader.url}}
	nodesAre := func(state string, is func(zoneview.Node) bool) error {
		return leader.await(ctx, startTimeout, func() error {
			var nodes []zoneview.Node
			err := client.get(ctx, 0, "", "/v1/nodes", &nodes)
			if n := len(nodes) - len(slices.DeleteFunc(nodes, is)); err == nil && n < len(t.speeds) {
				err = fmt.Errorf("only %d nodes %s", n, state)
			}
			return err
		})
	}
	if err := nodesAre("are live", func(n zoneview.Node) bool { return n.Live }); err != nil {
		return "", err
	}
	if err := deploy(ctx, t.hc, leader.url, "", "app", functions.StandInScript(), settings); err != nil {
		return "", err
	}
	if err := get(ctx, t.hc, leader.url+"/function/app/"); err != nil { // the error says why a replica cannot start
		return "", err
	}
	return leader.url, nodesAre("have a replica", func(n zoneview.Node) bool {
		return n.MemUsedMB > 0 && n.Running == 0
	})
}

func (t *webTrial) startProxy(ctx context.Context, p *proxy, name string) (url string, err error) {
	var replicas []replica
	for i, speed := range t.speeds {
		address, err := freeport.Address()
		if err != nil {
			return "", err
		}
		app := t.app
		app.Speeds = map[string]float64{t.machineFile(i): speed}
		env := []string{"PORT=" + address[strings.LastIndex(address, ":")+1:], standin.Variable + "=" + app.Encode()}
		x, err := t.start(fmt.Sprint(name, "-replica", i), env, functions.StandInArgs()...)
		if err == nil {
			err = x.await(ctx, startTimeout, func() error { return get(ctx, t.hc, "http://"+address) })
		}
		if err != nil {
			return "", err
		}
		replicas = append(replicas, replica{address, speed})
	}
	listen, err := freeport.Address()
	if err != nil {
		return "", err
	}
	dir, file := filepath.Join(t.dir, name), filepath.Join(t.dir, name+".conf")
	text, args := p.command(file, dir, listen, replicas, t.routes)
	if err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		return "", err
	}
	x, err := t.startProgram(name, t.programs[p.program], nil, args...)
	if err != nil {
		return "", err
	}
	url = "http://" + listen
	return url, x.await(ctx, startTimeout, func() error { return get(ctx, t.hc, url) })
}
