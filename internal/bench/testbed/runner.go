package testbed

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/quota"
)

// method is part of the names of saved results. Increase it when the cluster's settings or the measurement change.
const method = 3

// runner runs trials from the host, and saves their results.
type runner struct {
	Options // with absolute paths
	lock    *os.File
	scratch string
	self    string // a copy of this program
	hash    string // of the daemons' program
	setup   setup
}

// newRunner locks the state directory, and removes what a killed predecessor has left. The caller must call close.
func newRunner(ctx context.Context, o Options) (*runner, error) {
	r := &runner{Options: o}
	err := r.resolvePaths()
	if err == nil {
		err = os.MkdirAll(filepath.Join(r.State, "results"), 0o755)
	}
	if err == nil {
		r.lock, err = os.Open(r.State)
	}
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(r.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another benchmark is using %s: %w", r.State, err), r.lock.Close())
	}
	r.scratch = filepath.Join(r.State, "rubato-scratch")
	if err := r.prepare(ctx); err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

func (r *runner) close() error { return errors.Join(os.RemoveAll(r.scratch), r.lock.Close()) }

func (r *runner) resolvePaths() (err error) {
	if r.State == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return fmt.Errorf("specify --state: %w", err)
		}
		r.State = filepath.Join(cache, "rubato", "testbed")
	}
	if r.MinIO, err = exec.LookPath(r.MinIO); err != nil {
		return err
	}
	if r.Binary, err = exec.LookPath(cmp.Or(r.Binary, ownProgram)); err != nil {
		return err
	}
	for _, path := range []*string{&r.State, &r.Keep, &r.MinIO} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
		if strings.HasPrefix(*path+"/", workDir+"/") {
			return fmt.Errorf("%s: the testbed cannot see the host's %s", *path, workDir)
		}
	}
	return nil
}

// hostCgroups returns the cgroup that belongs to a state directory.
func hostCgroups(state string) (quota.Cgroups, error) {
	return quota.Locate("rubato-testbed-" + shortHash([]byte(state)))
}

const ownProgram = "/proc/self/exe"

func (r *runner) prepare(ctx context.Context) (err error) {
	r.self = filepath.Join(r.scratch, "worker")
	r.setup = setup{Binary: filepath.Join(r.scratch, "rubato"), MinIO: r.MinIO}
	if r.setup.Cgroups, err = hostCgroups(r.State); err != nil {
		return err
	}
	if err := cmp.Or(r.setup.Cgroups.Remove(ctx), os.RemoveAll(r.scratch), os.Mkdir(r.scratch, 0o755)); err != nil {
		return err
	}
	// The originals may be rebuilt during the hours of a comparison.
	digest := sha256.New()
	if err := cmp.Or(copyFile(r.self, ownProgram), copyFile(r.setup.Binary, r.Binary, digest)); err != nil {
		return err
	}
	r.hash = fmt.Sprintf("%x", digest.Sum(nil))
	r.setup.Data, err = prepareData(ctx, r.State, r.scratch)
	return err
}

// copyFile creates an executable copy, and also sends the content to the writers.
func copyFile(to, from string, also ...io.Writer) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.MultiWriter(append(also, out)...), in)
	return errors.Join(err, out.Close())
}

// nameOf returns a file name that changes with the trial's parameters, jobs, functions and daemons.
func (r *runner) nameOf(t *Trial) string {
	all := fmt.Appendln(nil, method, r.hash, filepath.Base(r.setup.Data), *t, t.plan())
	return fmt.Sprintf("%s-%s-%d-%s", t.Scene, t.Policy, t.Seed, shortHash(all))
}

// run returns the saved result of a trial, or measures and saves it.
func (r *runner) run(ctx context.Context, t Trial) (run Run, err error) {
	if !slices.ContainsFunc(t.plan(), func(j job) bool { return j.Measured }) {
		return Run{}, errors.New("no job arrives during the measurement: increase the rate or the duration")
	}
	s, name := r.setup, r.nameOf(&t)
	s.Trial = t
	if r.Keep != "" {
		s.Keep = filepath.Join(r.Keep, name)
	}
	file := filepath.Join(r.State, "results", name+".json")
	saved, err := os.ReadFile(file)
	if err == nil && json.Unmarshal(saved, &run) == nil && r.reusable(&run, s.Keep) {
		run.Resumed = true
		return run, nil
	}
	output, err := r.launch(ctx, &s)
	if err != nil {
		return Run{}, err
	}
	run = Run{}
	if err := json.Unmarshal(output, &run); err != nil {
		return Run{}, err
	}
	return run, durable.Write(file, output)
}

// reusable reports whether a saved run can replace one whose calls are to be kept in a directory, or nowhere.
func (r *runner) reusable(saved *Run, keep string) bool {
	if r.Fresh || r.RedoInvalid && disturbed(saved) {
		return false
	}
	return keep == "" || keep == saved.Kept && exists(filepath.Join(keep, jobsFile))
}

// launch runs Work in new namespaces and cgroups, and returns its output.
func (r *runner) launch(ctx context.Context, s *setup) (_ []byte, err error) {
	input, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Cgroups.Remove(ctx)) }()
	if err := s.Cgroups.Create(s.Quotas); err != nil {
		return nil, fmt.Errorf("create cgroups: %w", err)
	}
	cmd := command(ctx, s.Cgroups.Inside(quota.Unlimited, append([]string{r.self}, r.WorkArgs...)...)...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		Setsid:     true, Pdeathsig: syscall.SIGKILL,
	}
	output, err := cmd.Output()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return output, nil
	case ctx.Err() != nil:
		return nil, errors.New("interrupted; run the command again to resume")
	case exited:
		return nil, errors.New(cmp.Or(strings.TrimPrefix(strings.TrimSpace(string(exit.Stderr)), "rubato: "), exit.Error()))
	}
	return nil, fmt.Errorf("create namespaces: %w", err)
}
