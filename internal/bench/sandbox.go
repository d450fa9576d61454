package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/wasm"
)

// SandboxOptions configure the sandbox benchmark.
type SandboxOptions struct {
	// Starts is how often each function is started, in each way.
	Starts   int
	Progress Progress

	largeFiles int // modules of the large package
}

// DefaultSandboxOptions returns options for a run of about two minutes.
func DefaultSandboxOptions() SandboxOptions {
	return SandboxOptions{Starts: 20, Progress: NoProgress, largeFiles: largeFiles}
}

const betweenStarts = 300 * time.Millisecond

// warmCalls is how many calls each sandbox gets, the first of which does not count.
const warmCalls = 21

// sandboxes are the functions that the benchmark starts. All return their payload, or nothing.
var sandboxes = []struct{ name, file, source string }{
	{"program", "", ""}, // this binary, which can act as an example function
	{"python3", "app.py", "def handler(event, context):\n    return event\n"},
	{"nodejs", "app.js", "exports.handler = async event => event;\n"},
	{"wasm", "", ""},
}

// Sandbox measures how long sandboxes take to start and to respond, and how many fit into a GiB.
//
//   - cold: the code is on the node, but not unpacked or compiled
//   - prepared: the code is unpacked or compiled
//   - changed: cold, but the node has run the previous version, which differs in one line
//   - warm: a call of a running sandbox
func Sandbox(ctx context.Context, o SandboxOptions) (r *Report, err error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "rubato-bench-*")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	pc, wc := process.DefaultConfig(), wasm.DefaultConfig()
	pc.Dir, pc.Log = filepath.Join(dir, "node", "process"), slog.New(slog.DiscardHandler)
	wc.Dir, wc.Log = filepath.Join(dir, "node", "wasm"), pc.Log
	p, err := process.New(pc)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	w, err := wasm.New(wc)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	r = &Report{Bench: "sandbox", Env: Environment()}
	r.Env["isolation"] = p.Isolation()
	total := len(sandboxes) * 3
	for i, s := range sandboxes {
		fn, file, err := sandboxFunction(dir, s.name, s.file, s.source)
		if err != nil {
			return nil, err
		}
		if fn.Runtime == api.RuntimeWasm {
			o.Progress(3*i, total, s.name)
			if err := o.measure(ctx, r, s.name, w, fn, file); err != nil {
				return nil, err
			}
			continue
		}
		if fn.Interpreter != "" && !slices.Contains(p.Capabilities(), fn.Interpreter) {
			r.Notes = append(r.Notes, "this machine has no "+s.name)
			continue
		}
		for k, isolated := range []bool{true, false} {
			name := s.name
			if !isolated {
				name += ".not_isolated"
			}
			o.Progress(3*i+k, total, name)
			fn.Isolated = isolated
			if err := o.measure(ctx, r, name, p, fn, file); err != nil {
				return nil, err
			}
		}
		if fn.Interpreter != "" {
			o.Progress(3*i+2, total, s.name+".large")
			if err := o.measureLarge(ctx, r, p, dir, fn.Interpreter); err != nil {
				return nil, err
			}
		}
	}
	return r, nil
}

// sandboxFunction returns one of the functions, and writes its artifact to dir.
func sandboxFunction(dir, name, source, text string) (*api.Function, string, error) {
	fn := &api.Function{
		Tenant: "default", Name: name, Version: 1, Runtime: api.RuntimeProcess, MemoryMB: 128, Timeout: time.Minute,
	}
	file := filepath.Join(dir, name)
	if source == "" {
		example := map[string]string{"program": "upper", "wasm": "noop"}[name]
		if err := writeArtifact(file, example, ""); err != nil {
			return nil, "", err
		}
		if name == "wasm" {
			fn.Runtime = api.RuntimeWasm
		}
	} else {
		path := filepath.Join(dir, source)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return nil, "", err
		}
		a, err := pack.Open(path, "", "")
		if err != nil {
			return nil, "", err
		}
		fn.Package, fn.Interpreter, fn.Handler = api.PackageZip, a.Interpreter, a.Handler
		if err := os.WriteFile(file, a.Content, 0o444); err != nil {
			return nil, "", err
		}
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, "", err
	}
	fn.Artifact, fn.ArtifactBytes = api.SHA256(b), int64(len(b))
	return fn, file, fn.Validate()
}

// startSandbox prepares and starts fn, and returns how long that took.
func startSandbox(ctx context.Context, rt sandbox.Runtime, fn *api.Function, file string) (s sandbox.Sandbox,
	ms float64, err error) {
	began := time.Now()
	if err = rt.Prepare(ctx, fn, file); err == nil {
		s, err = rt.Start(ctx, fn, file, nil)
	}
	return s, msSince(began), err
}

// measure starts fn repeatedly, and adds the medians to r.
func (o *SandboxOptions) measure(ctx context.Context, r *Report, name string, rt sandbox.Runtime, fn *api.Function,
	file string) error {
	defer rt.Forget(fn.Artifact) // only root could remove its read-only directories otherwise
	var cold, prepared, warm, bytes []float64
	for i := range 2 * o.Starts {
		if i%2 == 0 {
			rt.Forget(fn.Artifact)
		}
		s, took, err := startSandbox(ctx, rt, fn, file)
		if err != nil {
			return fmt.Errorf("bench sandbox: %s: %w", name, err)
		}
		if i%2 == 0 {
			cold = append(cold, took)
		} else {
			prepared = append(prepared, took)
		}
		for k := range warmCalls {
			began := time.Now()
			_, err = s.Invoke(ctx, &sandbox.Call{ID: "bench", Payload: []byte("{}"), Deadline: began.Add(time.Minute)})
			if err != nil {
				return errors.Join(fmt.Errorf("bench sandbox: %s: %w", name, err), s.Close())
			}
			if k > 0 {
				warm = append(warm, msSince(began))
			}
		}
		if m, ok := s.(sandbox.Metered); ok {
			u, err := m.Usage()
			if err != nil {
				return errors.Join(err, s.Close())
			}
			bytes = append(bytes, float64(u.Memory))
		}
		if err := s.Close(); err != nil {
			return err
		}
		// Cold starts are seldom back to back, and the node uses the pause to prepare for the next one.
		if err := Pause(ctx, betweenStarts); err != nil {
			return err
		}
	}
	r.Add(name+".cold_ms", stats.Quantile(cold, .5), "ms")
	r.Add(name+".prepared_ms", stats.Quantile(prepared, .5), "ms")
	r.Add(name+".warm_ms", stats.Quantile(warm, .5), "ms")
	if used := stats.Quantile(bytes, .5); used > 0 {
		r.Add(name+".per_gib", (1<<30)/used, "sandboxes")
	}
	return nil
}
