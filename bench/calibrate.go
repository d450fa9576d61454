package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/stats"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/process"
)

// remoteOverLocal determines the link speed. With it, the function with the least work per byte takes about this many
// times longer if its input is on another machine; all others take less. The largest ratio measured in real clouds is
// 3.5.
const remoteOverLocal = 2.6

// referenceSecondsPerByte is the time per byte of wordcount, the function that uses most of the host's time, with one
// instance on every core. It is from the machine for which the arrival rates were chosen. All cores must work: only
// then does it show if they are shared, or are two threads of one core.
const referenceSecondsPerByte = 7.5e-9

// calibration adapts the demo to the machine: the speed of the nodes' links, and a factor for the arrival rates. So a
// slow machine is as busy as a fast one, and queueing for the host's cores does not hide the other effects.
type calibration struct{ linkMbps, rate float64 }

// calibrate measures the time per byte of each function with inputs, with nothing else running. The fastest function
// determines the link speed, and wordcount determines the rate.
func calibrate(ctx context.Context, o DemoOptions, loads []*Load) (c calibration, err error) {
	dir, err := os.MkdirTemp("", "rubato-calibrate-*")
	if err != nil {
		return c, err
	}
	c.rate = 1
	defer func() { _ = os.RemoveAll(dir) }()
	for _, l := range loads {
		if len(l.Objects) == 0 {
			continue
		}
		artifact := filepath.Join(dir, "artifact-"+l.Function)
		if err := writeArtifact(artifact, l.Example, o.Functions); err != nil {
			return c, err
		}
		perByte, err := secondsPerByte(ctx, filepath.Join(dir, l.Function), artifact, l, o)
		if err != nil {
			return c, fmt.Errorf("demo measure %s: %w", l.Function, err)
		}
		o.Log.Debug("measured", "function", l.Function, "ns_per_byte", perByte*1e9)
		c.linkMbps = max(c.linkMbps, 8/1e6/((remoteOverLocal-1)*perByte))
		if l.Example == "wordcount" {
			if perByte, err = busyPerByte(ctx, dir, artifact, l, o); err != nil {
				return c, fmt.Errorf("demo measure %s: %w", l.Function, err)
			}
			o.Log.Debug("measured on all cores", "function", l.Function, "ns_per_byte", perByte*1e9)
			c.rate = min(1, referenceSecondsPerByte/perByte)
		}
	}
	return c, nil
}

// writeArtifact writes an example function to a file.
func writeArtifact(file, example, dir string) error {
	art, _, err := artifactOf(example, dir)
	if err != nil {
		return err
	}
	return os.WriteFile(file, art, 0o600)
}

// busyPerByte returns the mean of secondsPerByte with one sandbox on every core.
func busyPerByte(ctx context.Context, dir, artifact string, l *Load, o DemoOptions) (float64, error) {
	n := runtime.NumCPU()
	took, errs := make([]float64, n), make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			took[i], errs[i] = secondsPerByte(ctx, filepath.Join(dir, fmt.Sprintf("busy-%d", i)), artifact, l, o)
		})
	}
	wg.Wait()
	return stats.Mean(took), errors.Join(errs...)
}

// secondsPerByte returns the fastest of five warm runs with one of the function's objects.
func secondsPerByte(ctx context.Context, dir, artifact string, l *Load, o DemoOptions) (float64, error) {
	cfg := process.DefaultConfig()
	cfg.Dir, cfg.Log = dir, o.Log
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	rt, err := process.New(cfg)
	if err != nil {
		return 0, err
	}
	defer func() { _ = rt.Close() }()
	fn := &api.Function{Tenant: "demo", Name: l.Function, Version: 1, Runtime: api.RuntimeProcess,
		Artifact: strings.Repeat("0", 64), MemoryMB: l.MemoryMB, Timeout: time.Minute}
	if err := rt.Prepare(ctx, fn, artifact); err != nil {
		return 0, err
	}
	sb, err := rt.Start(ctx, fn, artifact, nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = sb.Close() }()
	data := l.Objects[len(l.Objects)/2].Data
	path := filepath.Join(dir, "input")
	if err := os.WriteFile(path, data, 0o400); err != nil {
		return 0, err
	}
	payload := ""
	if l.Payload != nil {
		payload = l.Payload(rand.New(rand.NewPCG(1, 1)))
	}
	best := time.Duration(1<<63 - 1)
	for i := range 6 {
		began := time.Now()
		res, err := sb.Invoke(ctx, &sandbox.Call{
			ID: fmt.Sprintf("calibrate-%d", i), Payload: []byte(payload),
			Inputs:   []sandbox.Input{{Name: "00-input", Path: path}},
			Deadline: began.Add(time.Minute), ARN: "arn:rubato:function:demo:" + l.Function,
		})
		if err != nil {
			return 0, err
		}
		if res.FunctionError != nil {
			return 0, fmt.Errorf("%w: %s", api.ErrFunction, res.FunctionError)
		}
		if i > 0 {
			best = min(best, time.Since(began))
		}
	}
	return best.Seconds() / float64(len(data)), nil
}
