// Package process runs functions as Linux processes: executables, zips with a program or source code, and container
// images. A function is either a web server or a client of the AWS Lambda Runtime API, like any binary built with
// aws-lambda-go; package runtimes is that client for source code. noded uses this package through the interfaces of
// package sandbox. The package starts, isolates and limits the processes, and leaves the rest to runtimeapi, webproxy,
// imagestore, warmpool and netns in sandbox/internal.
//
// A call's inputs are files in the directory $RUBATO_INPUTS. The function also finds the directory and the file names
// in its client context, as custom.rubato_inputs and custom.rubato_input_names (separated by commas).
//
// A sandbox is a process group that is terminated as a whole (SIGTERM, then SIGKILL), with a small environment.
// Isolated functions see only their own files and processes, and have no privileges. Where the node cannot create
// namespaces, Landlock restricts them to their files. Other functions run as the node's user, see its files, and can
// write to their inputs (hard links to the node's copies). They also use the node's network, while isolated functions
// have a private one: see package outbound.
//
// With Config.GVisor, functions run in gVisor inside their namespaces, and those without isolation do not start.
//
// The memory of functions with HoldMemory is limited: by cgroups where the node may create them, and otherwise by
// polling their processes a few times a second.
//
// Sizes are in bytes. A Runtime is safe for concurrent use. For a sandbox see package sandbox. Linux only.
package process

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/imagestore"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/outbound"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/warmpool"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
)

// Config sets where sandboxes are, and their limits.
type Config struct {
	// Dir is the node's directory for this runtime. Executables are in bin/, unpacked files in pkg/, what interpreters
	// have compiled in cache/, and each sandbox has a directory in run/. New empties all of them.
	Dir string
	// Log receives what no caller sees, such as errors while cleaning up.
	Log *slog.Logger
	// StopGrace is the time between SIGTERM and SIGKILL when a sandbox is closed (default 1 s).
	// Until then it uses its memory.
	StopGrace time.Duration
	// Closed are addresses that functions with a private network cannot reach: HOST:PORT of the cluster's servers,
	// and ranges in CIDR notation.
	Closed []string
	// Restrictions may be nil. The runtime does not reject the functions that they forbid, not even if it is
	// BelowFloor: package nodeagent does.
	Restrictions *api.Restrictions
	// AcceleratorDevices are the device files and directories that an isolated function gets, writable, if it asks for an
	// accelerator: absolute paths or patterns (default: all GPUs). Those that do not exist are ignored.
	AcceleratorDevices []string
	// AcceleratorFiles are the driver's files, which an image gets read-only with those devices: paths or patterns.
	AcceleratorFiles []string
	// SharedPaths are files and directories that isolated functions can read, besides the node's programs: absolute
	// paths or patterns. Images do not get them. Those that do not exist are ignored.
	SharedPaths []string
	// GVisor is the path or name of runsc. If set, all functions run in gVisor, and New fails if they cannot.
	GVisor string
	// Watch makes the node poll processes to limit their memory, even if it could use cgroups.
	Watch bool
	// Env has variables for all sandboxes, as NAME=VALUE. A function can replace them.
	Env []string
}

// DefaultConfig returns the values for production. Dir and Log have no default.
func DefaultConfig() Config {
	return Config{StopGrace: time.Second, AcceleratorDevices: []string{"/dev/dri", "/dev/kfd", "/dev/nvidia*"}}
}

// Validate reports all errors.
func (c Config) Validate() error {
	var v api.Validator
	v.Add(CheckPaths("accelerator_devices", c.AcceleratorDevices), CheckPaths("shared_paths", c.SharedPaths))
	v.Add(CheckPaths("accelerator_files", c.AcceleratorFiles))
	v.Require(c.Dir != "", "no directory")
	v.Require(c.Log != nil, "no logger")
	v.Require(c.StopGrace >= 0 && c.StopGrace <= time.Minute, "stop grace %v: want 0-1m", c.StopGrace)
	return v.Err()
}

// Runtime makes process sandboxes.
type Runtime struct {
	cfg    Config
	serial atomic.Uint64      // numbers the sandboxes' directories
	copies singleflight.Group // puts each executable into bin/ once, by digest
	trash  stage.Trash

	groups  *cgroup.Parent // nil if there are none
	watcher watcher
	cpu     cpuAccounts
	store   *imagestore.Store
	pool    *warmpool.Pool[prestarted]

	isolation *isolation
	gvisor    *gvisor
	outbound  *outbound.Host
}

var (
	_ sandbox.Runtime      = (*Runtime)(nil)
	_ sandbox.Capabilities = (*Runtime)(nil)
	_ sandbox.LinkStarter  = (*Runtime)(nil)
)

// New returns a runtime that uses the directory cfg.Dir. It removes old executables, since a power failure can
// have damaged them.
func New(cfg Config) (*Runtime, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("process new: %w", err)
	}
	abs, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("process new: %w", err)
	}
	cfg.Dir = abs
	r := &Runtime{cfg: cfg, outbound: outbound.NewHost(cfg.Closed, cfg.Log), pool: warmpool.New[prestarted](cfg.Log)}
	r.trash.Log = cfg.Log
	r.cpu.fair = cfg.Restrictions != nil && cfg.Restrictions.FairCPU
	err = errors.Join(
		killLeftovers(r.runDir()), stage.Remove(r.runDir()), stage.Remove(r.cacheDir("")),
		os.RemoveAll(r.executable("")), os.MkdirAll(r.runDir(), 0o755), os.MkdirAll(r.executable(""), 0o755),
		runtimes.Write(r.runtimesDir()))
	if err == nil {
		r.store, err = imagestore.New(filepath.Join(cfg.Dir, "pkg"), cfg.Log)
	}
	if err != nil {
		return nil, fmt.Errorf("process new: %w", err)
	}
	if err := runtimes.Problem(); err != nil {
		cfg.Log.Warn("the node starts without an installed interpreter", "reason", err)
	}
	r.openGroups()
	r.isolation, err = findIsolation()
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	if r.isolation.why != nil {
		cfg.Log.Info("this machine limits the isolation of functions", "isolation", r.isolation.level,
			"reason", r.isolation.why)
	}
	if err := r.isolation.imageErr; err != nil && !errors.Is(err, r.isolation.why) {
		cfg.Log.Warn("this machine cannot run images", "reason", err)
	}
	if err := r.openGVisor(); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: gvisor: %w", api.ErrInvalid, err), r.Close())
	}
	return r, nil
}

// openGroups checks whether the kernel can limit the memory of functions.
func (r *Runtime) openGroups() {
	if r.cfg.Watch {
		return
	}
	name := sha256.Sum256([]byte(r.cfg.Dir)) // several nodes can be in one cgroup
	var err error
	if r.groups, err = cgroup.Open(hex.EncodeToString(name[:6])); err != nil {
		r.cfg.Log.Info("no cgroups: the node polls processes to enforce memory limits", "reason", err)
		return
	}
	if err := r.groups.Clean(); err != nil {
		r.cfg.Log.Warn("cannot remove old cgroups", "err", err)
	}
}

// killLeftovers kills processes in sandboxes of a node that was killed. Only a sandbox's first process dies with the
// node. The others are found by the directory of their inputs, which functions cannot replace.
func killLeftovers(runDir string) error {
	all, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		return err
	}
	for _, file := range all {
		env, err := os.ReadFile(file) // fails for processes of other users, and for those that have exited
		if err != nil || !bytes.Contains(append([]byte{0}, env...), []byte("\x00RUBATO_INPUTS="+runDir+"/")) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err != nil {
			return err
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("kill process %d of an old sandbox: %w", pid, err)
		}
	}
	return nil
}

func (r *Runtime) runDir() string                  { return filepath.Join(r.cfg.Dir, "run") }
func (r *Runtime) cacheDir(digest string) string   { return filepath.Join(r.cfg.Dir, "cache", digest) }
func (r *Runtime) runtimesDir() string             { return filepath.Join(r.cfg.Dir, "runtimes") }
func (r *Runtime) executable(digest string) string { return filepath.Join(r.cfg.Dir, "bin", digest) }

// Prepare makes an executable file from the artifact, or unpacks it, once for each digest. It also unpacks the layers,
// once for each list of them.
func (r *Runtime) Prepare(ctx context.Context, fn *api.Function, artifact string) error {
	p, err := r.open(ctx, fn, artifact)
	if err != nil {
		return fmt.Errorf("process prepare %s: %w", fn.Key(), err)
	}
	r.store.Release(&p.Files)
	return nil
}

// prepare makes an executable file. It is a link, or a copy if linking fails or the artifact has the wrong mode: the
// mode belongs to the file, and the node's copy must not change.
func (r *Runtime) prepare(ctx context.Context, fn *api.Function, artifact string) error {
	to := r.executable(fn.Artifact)
	if _, err := os.Stat(to); err == nil {
		return nil
	}
	if err := sandbox.StopError(ctx); err != nil {
		return err
	}
	_, err, _ := r.copies.Do(fn.Artifact, func() (any, error) {
		st, err := os.Stat(artifact)
		if err != nil {
			return nil, err
		}
		if st.Mode().Perm() == 0o555 {
			if err := os.Link(artifact, to); err == nil || errors.Is(err, os.ErrExist) {
				return nil, nil
			}
		}
		return nil, stage.CopyExecutable(artifact, to)
	})
	return err
}

// Start starts the function, and returns when it polls for its first call or accepts connections. The error wraps
// sandbox.ErrCrashed if the process exited, or reported that it cannot start.
func (r *Runtime) Start(ctx context.Context, fn *api.Function, artifact string,
	out sandbox.Output) (sandbox.Sandbox, error) {
	return r.StartWith(ctx, fn, artifact, out, sandbox.Links{})
}

// StartWith is Start with links. Only a private network has a proxy for an S3 store.
func (r *Runtime) StartWith(ctx context.Context, fn *api.Function, artifact string, out sandbox.Output,
	links sandbox.Links) (sandbox.Sandbox, error) {
	if r.gvisor != nil && !r.isolation.isolates(fn) { // it would run outside of gVisor
		return nil, fmt.Errorf("%w: this node runs functions in gVisor, which needs isolation", api.ErrUnavailable)
	}
	p, err := r.open(ctx, fn, artifact)
	if err != nil {
		return nil, fmt.Errorf("process prepare %s: %w", fn.Key(), err)
	}
	b := r.takePrestarted(fn, p)
	if b != nil {
		b.handleCalls(links.Calls)
		r.cpu.add(b)
		err = b.assign(ctx, out)
	} else if err = r.isolation.allows(fn); err == nil {
		if b, err = newBox(r, fn, p, r.accessTo(ctx, links.Store, fn, p, out)); err == nil {
			b.handleCalls(links.Calls)
			r.cpu.add(b)
			err = b.run(ctx, out)
		}
	}
	if b == nil {
		r.store.Release(&p.Files)
		return nil, fmt.Errorf("process start %s: %w", fn.Key(), err)
	}
	sb, kind, awaitStart := sandbox.Sandbox(b), "function", b.awaitPoll
	if fn.Web != nil {
		w := newWebServer(b)
		sb, kind, awaitStart = w, "web server", w.awaitListen
	} else if fn.CallsPerSandbox() > 1 {
		sb = &concurrentHandler{concurrent{box: b}}
	}
	if err == nil {
		r.watcher.add(b)
		err = awaitStart(ctx)
	}
	if err := b.quota.attribute(err, &sandbox.Result{}); err != nil {
		return nil, fmt.Errorf("the %s did not start: %w", kind, errors.Join(err, sb.Close()))
	}
	r.prestart(fn)
	return sb, nil
}

// Forget removes the executable or the unpacked files of digest. Processes that already run continue.
func (r *Runtime) Forget(digest string) {
	if stage.CheckDigest(digest) != nil {
		return
	}
	r.store.Forget(digest)
	r.trash.Put(r.executable(digest))
	r.trash.Put(r.cacheDir(digest))
}

// ForgetTenant implements sandbox.TenantForgetter.
func (r *Runtime) ForgetTenant(tenant string) {
	artifacts, _ := os.ReadDir(r.cacheDir("")) // it is missing until a function has run
	for _, artifact := range artifacts {
		caches, _ := os.ReadDir(r.cacheDir(artifact.Name())) // or has just been removed
		for _, cache := range caches {
			if owner, _, _ := strings.Cut(cache.Name(), "+"); owner == tenant { // see box.cache
				r.trash.Put(filepath.Join(r.cacheDir(artifact.Name()), cache.Name()))
			}
		}
	}
}

// Isolation returns the best isolation of this node, with ",cgroup" if the kernel limits the memory of functions,
// and then ",gvisor" if they run in gVisor.
func (r *Runtime) Isolation() string {
	if r.gvisor != nil {
		return r.isolation.level + ",cgroup,gvisor"
	}
	if r.groups != nil {
		return r.isolation.level + ",cgroup"
	}
	return r.isolation.level
}

// Unprotected returns what functions on this node share, and the reason. It returns nil if the node can give them
// namespaces and a private network.
func (r *Runtime) Unprotected() error {
	switch i := r.isolation; {
	case i.level == api.IsolationProcess:
		return fmt.Errorf("functions are not isolated from each other, and have all access of the node's user; "+
			"images cannot run: %w", i.why)
	case i.level == api.IsolationLandlock:
		return fmt.Errorf("functions are not isolated from each other, except for their files: they share the node's "+
			"network; images cannot run: %w", i.why)
	case i.outboundErr != nil:
		return fmt.Errorf("functions share the network of their node: %w", i.outboundErr)
	}
	return nil
}

// DenyModelServers replaces the addresses of model servers, each HOST:PORT, that functions with a private network do
// not reach. It also applies to running sandboxes and their open connections.
func (r *Runtime) DenyModelServers(addresses []string) { r.outbound.DenyModelServers(addresses) }

// Capabilities returns api.RunsZip, this node's interpreters and their versions, and how it can isolate functions.
func (r *Runtime) Capabilities() []string {
	found := slices.Collect(maps.Keys(runtimes.Found()))
	for name, version := range runtimes.Versions() {
		found = append(found, api.VersionLabel(name, version))
	}
	slices.Sort(found)
	return slices.Concat([]string{api.RunsZip, api.RunsWeb, api.RunsCalls}, found, r.isolation.capabilities())
}

// Close terminates the pre-started interpreters, and removes unused unpacked files and what interpreters have compiled.
// It also waits a few seconds for the delivery of what closed sandboxes have sent.
func (r *Runtime) Close() error {
	defer r.trash.Wait()
	defer r.trash.Put(r.cacheDir(""))
	defer r.store.Close()
	defer r.outbound.Close()
	return r.pool.Close()
}
