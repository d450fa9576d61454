package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/wasm"
)

// InvokeOptions configure the invoke benchmark.
type InvokeOptions struct {
	// Functions is the directory with the built example functions. It may be empty.
	Functions string
	// Calls is the number of sequential calls that measure latency. Callers is the number of concurrent callers that
	// measure throughput for the duration Saturate.
	Calls    int
	Callers  int
	Saturate time.Duration
	// Web measures a web server as a function too, also on separate daemons, and behind HAProxy and Caddy.
	Web bool
	// Server is the gateway of an existing cluster, with its Token and TLS. If it is empty, "rubato up" is started.
	Server, Token string
	TLS           *tls.Config
	Log           *slog.Logger
	Progress      Progress
}

// DefaultInvokeOptions returns options for a run of about a minute.
func DefaultInvokeOptions() InvokeOptions {
	return InvokeOptions{Calls: 4000, Callers: 64, Saturate: 6 * time.Second, Log: slog.New(slog.DiscardHandler),
		Progress: NoProgress}
}

// route is one endpoint to call, with its measurements.
type route struct {
	name               string
	request            *http.Request
	serial, concurrent tally
	serialOnly         bool // it is measured with one caller only
	// platform are the processes between caller and function, if they are measured. cpuSeconds is what they have used
	// for the concurrent calls.
	platform   []*child
	cpuSeconds float64
}

// cpuSoFar returns the CPU time of the platform, without that of its sandboxes.
func (w *route) cpuSoFar() (seconds float64, _ error) {
	for _, x := range w.platform {
		u, err := usageOf(x.cmd.Process.Pid)
		if err != nil {
			return 0, err
		}
		seconds += u.seconds
	}
	return seconds, nil
}

// invokeRounds is the number of rounds that interleave the routes, because the machine's speed varies.
const invokeRounds = 4

// Invoke measures Rubato's overhead per call. It calls functions that do nothing, and a web server without a cluster:
// with one caller, and with many. The program that calls it must be rubato: it runs itself for the cluster and for that
// server.
func Invoke(ctx context.Context, o InvokeOptions) (r *Report, err error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	t, err := newTarget(&o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.close(ctx)) }()
	o.Progress(0, 1+invokeRounds, "starting functions")
	if err := t.prepare(ctx); err != nil {
		return nil, fmt.Errorf("bench invoke: %w", err)
	}
	for round := range 1 + invokeRounds {
		for _, w := range t.routes {
			o.Progress(round, 1+invokeRounds, w.name)
			if err := o.measure(ctx, w, round == 0); err != nil {
				return nil, fmt.Errorf("bench invoke (%s): %w", w.name, err)
			}
		}
	}
	direct, err := directNoop(ctx, filepath.Join(t.dir, "direct"), o)
	if err != nil {
		return nil, fmt.Errorf("bench invoke: %w", err)
	}
	return o.report(t, direct)
}

// measure runs one round of a route. The first is a warm-up, in which sandboxes start and the predictor learns.
func (o *InvokeOptions) measure(ctx context.Context, w *route, first bool) error {
	serial, err := callConcurrently(ctx, w.request, o.TLS, 1, func(made int) bool { return made*invokeRounds < o.Calls })
	if !first {
		w.serial.add(&serial)
	}
	if err != nil || w.serialOnly {
		return err
	}
	length := o.Saturate / invokeRounds
	// As load grows, sandboxes start one after another.
	if first && !slices.Contains([]string{"bare_server", "haproxy", "caddy"}, w.name) {
		length = 2 * o.Saturate
	}
	before, err := w.cpuSoFar()
	if err != nil {
		return err
	}
	end := time.Now().Add(length)
	more := func(made int) bool { return made == 0 || time.Now().Before(end) }
	concurrent, err := callConcurrently(ctx, w.request, o.TLS, o.Callers, more)
	after, usageErr := w.cpuSoFar()
	if !first {
		w.concurrent.add(&concurrent)
		w.cpuSeconds += after - before
	}
	return errors.Join(err, usageErr)
}

func (o *InvokeOptions) report(t *target, direct []float64) (*Report, error) {
	r := &Report{Bench: "invoke", Env: Environment(), Notes: t.notes}
	p50 := map[string]float64{}
	for _, w := range t.routes {
		if len(w.serial.times) == 0 {
			return nil, fmt.Errorf("bench invoke (%s): %w: all calls were rejected", w.name, api.ErrOverloaded)
		}
		p50[w.name] = stats.Quantile(w.serial.times, .5)
		perS := float64(len(w.concurrent.times)) / w.concurrent.seconds
		switch w.name {
		case "wasm": // its names are those of the first release
			r.Add("door_p50_ms", p50[w.name], "ms")
			r.Add("door_p99_ms", stats.Quantile(w.serial.times, .99), "ms")
			r.Add("above_bare_server_p50_ms", p50[w.name]-p50["bare_server"], "ms")
			r.Add("direct_p50_ms", stats.Quantile(direct, .5), "ms")
			r.Add("added_p50_ms", p50[w.name]-stats.Quantile(direct, .5), "ms")
			r.Add("added_p99_ms", stats.Quantile(w.serial.times, .99)-stats.Quantile(direct, .99), "ms")
			r.Add("saturation_per_s", perS, "1/s")
			r.Add("saturated_p50_ms", stats.Quantile(w.concurrent.times, .5), "ms")
			r.Add("saturated_p99_ms", stats.Quantile(w.concurrent.times, .99), "ms")
		case "lambda_route":
			r.Add("lambda_route_added_p50_ms", p50[w.name]-p50["wasm"], "ms")
		default:
			r.Add(w.name+"_p50_ms", p50[w.name], "ms")
			r.Add(w.name+"_per_s", perS, "1/s")
			r.Add(w.name+"_saturated_p99_ms", stats.Quantile(w.concurrent.times, .99), "ms")
			if calls := len(w.concurrent.times); w.platform != nil && calls > 0 {
				r.Add(w.name+"_cpu_us", 1e6*w.cpuSeconds/float64(calls), "us")
			}
		}
		if cold := w.serial.cold + w.concurrent.cold; cold > 0 {
			r.Note("%s: %d of the calls had a cold start", w.name, cold)
		}
		if throttled := w.serial.throttled + w.concurrent.throttled; throttled > 0 {
			r.Note("%s: %d calls were throttled (429) and are not counted", w.name, throttled)
		}
	}
	r.Notes = append(r.Notes,
		"door, saturation: a WASM function through the gateway; direct: the same in its runtime; added: the difference",
		fmt.Sprintf("per_s and saturated: with %d callers; bare_server: a minimal Go web server on this "+
			"machine", o.Callers))
	if o.Web {
		r.Note("cpu: per call of the saturation run, without caller and server; web_daemons: scheduler, node and NATS " +
			"as separate processes")
	}
	return r, nil
}

// directNoop times direct calls of the function in the WASM runtime.
func directNoop(ctx context.Context, dir string, o InvokeOptions) ([]float64, error) {
	cfg := wasm.DefaultConfig()
	cfg.Dir, cfg.Log = dir, o.Log
	rt, err := wasm.New(cfg)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rt.Close() }()
	fn := &api.Function{Tenant: "default", Name: "noop", Version: 1, Runtime: api.RuntimeWasm,
		Artifact: strings.Repeat("0", 64), MemoryMB: 32, Timeout: time.Minute}
	path := filepath.Join(dir, "noop.wasm")
	if err := writeArtifact(path, "noop", o.Functions); err != nil {
		return nil, err
	}
	if err := rt.Prepare(ctx, fn, path); err != nil {
		return nil, err
	}
	sb, err := rt.Start(ctx, fn, path, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sb.Close() }()
	ctx, cancel := context.WithCancel(ctx) // cancellable, as on a node
	defer cancel()
	var out []float64
	for i := range o.Calls + 200 {
		t := time.Now()
		if _, err := sb.Invoke(ctx, &sandbox.Call{ID: "direct", Deadline: t.Add(time.Minute)}); err != nil {
			return nil, err
		}
		if i >= 200 {
			out = append(out, msSince(t))
		}
	}
	return out, nil
}
