package testbed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/quota"
	"github.com/rubato-faas/rubato/internal/bench"
)

// setup is the input of Work.
type setup struct {
	Trial
	Binary, MinIO string
	Data          string // see prepareData
	Keep          string // this trial's directory, or empty
	Cgroups       quota.Cgroups
}

// workDir gets a private tmpfs, for all files of the cluster. It also hides the host's named network namespaces.
const workDir = "/run"

// worker runs one trial inside the namespaces.
type worker struct {
	setup
	jobs   []job
	logs   string // a directory
	http   *http.Client
	client *client.Client
	abort  context.CancelCauseFunc
}

// Work reads a trial from Compare, runs it and writes the result. The process must then exit, which stops the cluster.
func Work(ctx context.Context, in io.Reader, out io.Writer) (err error) {
	if err := mountPrivate(); err != nil {
		return err
	}
	w := &worker{}
	if err := json.NewDecoder(in).Decode(&w.setup); err != nil {
		return err
	}
	w.jobs, w.logs = w.plan(), cmp.Or(w.Keep, workDir+"/logs")
	if err := cmp.Or(os.RemoveAll(w.logs), os.MkdirAll(w.logs, 0o755), os.Chdir(workDir)); err != nil {
		return err
	}
	w.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: len(w.jobs)}}
	if w.client, err = client.New([]string{gatewayURL}, client.WithHTTPClient(w.http)); err != nil {
		return err
	}
	ctx, w.abort = context.WithCancelCause(ctx)
	defer w.abort(nil)
	run, err := w.run(ctx)
	if err := cmp.Or(context.Cause(ctx), err); err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(run)
}

// mountPrivate mounts /proc and workDir for the new namespaces.
func mountPrivate() error {
	// In a new PID namespace, /proc is still the host's, where this process has another ID.
	if outer, err := os.Readlink("/proc/self"); err != nil || os.Getppid() != 1 || outer == strconv.Itoa(os.Getpid()) {
		return errors.New("a worker runs only in the namespaces that the benchmark creates for it")
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	syscall.Umask(0o022) // sandboxes run as other users
	return os.NewSyscallError("mount", cmp.Or(
		syscall.Mount("proc", "/proc", "proc", syscall.MS_NOSUID|syscall.MS_NODEV|syscall.MS_NOEXEC, ""),
		syscall.Mount("tmpfs", workDir, "tmpfs", 0, "mode=755")))
}

func (w *worker) run(ctx context.Context) (Run, error) {
	if err := w.build(ctx); err != nil {
		return Run{}, err
	}
	keep, err := w.startKeeping(ctx)
	if err != nil {
		return Run{}, err
	}
	outcomes, used, err := w.load(ctx)
	if err == nil {
		err = keep(outcomes)
	}
	if err != nil {
		return Run{}, err
	}
	run := summarize(w.Trial, outcomes)
	run.Usage, run.Kept = used, w.Keep
	if w.Plan.Policies != nil {
		if run.Verdict, err = w.awaitVerdict(ctx); err != nil {
			return Run{}, err
		}
	}
	if !slices.ContainsFunc(outcomes, func(o outcome) bool { return o.Error == "" }) {
		return Run{}, fmt.Errorf("all jobs failed: %s", run.FirstError)
	}
	return run, nil
}

// awaitVerdict returns the policy trial when it has ended.
func (w *worker) awaitVerdict(ctx context.Context) (*api.Trial, error) {
	for {
		t, err := w.client.Trial(ctx, "")
		if err != nil || t.State != api.TrialRunning {
			return &t, err
		}
		if err := bench.Pause(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}
