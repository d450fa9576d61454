package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/bench"
)

// Files in a trial's directory. jobsFile is written last.
const jobsFile, recordingFile = "jobs.json", "recording.jsonl.gz"

// startKeeping starts the recording, if the trial is to be kept. The caller must call finish after the load.
func (w *worker) startKeeping(ctx context.Context) (finish func([]outcome) error, err error) {
	if w.Keep == "" {
		return func([]outcome) error { return nil }, nil
	}
	file := filepath.Join(w.Keep, recordingFile)
	recorder := command(ctx, w.Binary, "record", "--server", gatewayURL, "--zone", zoneName, "--out", file)
	failed := func(err error) error { return fmt.Errorf("record: %w: %s", err, w.logTail("record")) }
	starting, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	for err = w.start("record", recorder); err == nil && !exists(file); {
		err = bench.Pause(starting, pollInterval)
	}
	if err != nil {
		return nil, failed(err)
	}
	return func(outcomes []outcome) error {
		if err := cmp.Or(w.explain(ctx, outcomes), w.keepView(ctx, "nodes"), w.keepView(ctx, "model")); err != nil {
			return err
		}
		if err := cmp.Or(recorder.Process.Signal(os.Interrupt), recorder.Wait()); err != nil {
			return failed(err)
		}
		return writeJSON(filepath.Join(w.Keep, jobsFile), object{"trial": w.Trial, "jobs": outcomes})
	}, nil
}

// explain adds the scheduler's record to each call that has one.
func (w *worker) explain(ctx context.Context, outcomes []outcome) error {
	for _, o := range outcomes {
		for i, c := range o.Calls {
			if c.ID == "" {
				continue
			}
			err := w.client.Look(ctx, "invocations/"+c.ID+"/explain", &o.Calls[i].Explain)
			if err != nil && !errors.Is(err, api.ErrNotFound) {
				return fmt.Errorf("explain %s: %w", c.ID, err)
			}
		}
	}
	return nil
}

// keepView saves the output of a command of rubato.
func (w *worker) keepView(ctx context.Context, name string) error {
	output, err := command(ctx, w.Binary, name, "--server", gatewayURL, "-o", "json").Output()
	if err != nil {
		return fmt.Errorf("rubato %s: %w", name, err)
	}
	return os.WriteFile(filepath.Join(w.Keep, name+".json"), output, 0o666)
}
