package process

import (
	"cmp"
	"errors"
	"fmt"
	"os/exec"
	"sync/atomic"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// Limits of functions whose memory is a limit (api.Extras.HoldMemory).
const (
	// overhead is what the kernel may need for a sandbox beyond the function's memory: page tables, stacks, buffers of
	// connections. The kernel charges them, while authors know only their own memory.
	overhead = 4 << 20
	// maxTasks is how many processes and threads a sandbox may have. More cannot be started.
	maxTasks = 1024
	// weightMB is the memory size with the default CPU share. Larger functions get more under contention.
	weightMB = 128
	// maxWeight is the highest share that the kernel accepts.
	maxWeight = 10_000
)

// quota is what the processes of a sandbox may use together.
type quota struct {
	fn    *api.Function
	group *cgroup.Group // nil without cgroups: then the watcher enforces the limit
	// init is the memory of the sandbox's init and of gVisor, in bytes. It is in the group, but does not count against
	// the function.
	init int64
	// excess is how much memory the watcher found above the limit, in bytes. 0: none.
	excess atomic.Int64
	// disk says why the sandbox was killed for what it had written; nil if it was not.
	disk atomic.Pointer[string]
}

func (q *quota) declared() int64 { return int64(q.fn.MemoryMB) << 20 }

// newQuota creates an empty cgroup, if it can.
func (r *Runtime) newQuota(fn *api.Function) *quota {
	q := &quota{fn: fn}
	if r.isolation.isolates(fn) {
		q.init = r.isolation.initBytes + r.gvisor.memory()
	}
	if r.groups == nil {
		return q
	}
	var err error
	if q.group, err = r.groups.New(q.limits()); err != nil {
		r.cfg.Log.Warn("cannot create a cgroup for a sandbox; polling its memory instead", "function", fn.Key(), "err", err)
		q.group = nil
	}
	return q
}

// limits returns the cgroup's limits. Functions without limits get a cgroup too, for accounting and to kill all their
// processes.
func (q *quota) limits() cgroup.Limits {
	if !q.fn.HoldMemory {
		return cgroup.Limits{}
	}
	return cgroup.Limits{
		Memory: q.declared() + overhead + q.init, Tasks: maxTasks,
		Weight: min(max(100, 100*q.fn.MemoryMB/weightMB), maxWeight),
	}
}

func (q *quota) start(cmd *exec.Cmd) error {
	if q.group == nil {
		return cmd.Start()
	}
	return q.group.Start(cmd)
}

// close also kills processes that have left the process group.
func (q *quota) close() error {
	if q.group == nil {
		return nil
	}
	return q.group.Close()
}

// killed reports whether a process was killed for lack of memory. used is what the sandbox used then, in bytes. own is
// true if its own limit was the reason, and not that of the machine or of all sandboxes.
func (q *quota) killed() (used int64, own, ok bool) {
	if n := q.excess.Load(); n > 0 {
		return n, true, true
	}
	if q.group == nil {
		return 0, false, false
	}
	if n, err := q.group.Killed(); err != nil || n == 0 {
		return 0, false, false
	}
	used, err := q.group.Peak()
	used = cmp.Or(used, q.declared()+overhead+q.init) - q.init // an old kernel knows only the limit
	return used, err == nil && q.fn.HoldMemory && used > q.declared() && q.group.Exceeded(), true
}

// attribute returns the error of a call or a start that failed with err, or with the document in res. If the cause was
// a lack of memory, the error says so, whatever the function reported.
func (q *quota) attribute(err error, res *sandbox.Result) error {
	if errors.Is(err, sandbox.ErrNotDelivered) || err == nil && res.FunctionError == nil {
		return err
	}
	if why := q.disk.Load(); why != nil {
		return exceeded(res, "Runtime.OutOfDisk", *why)
	}
	used, own, ok := q.killed()
	switch {
	case !ok, !own && err == nil:
		return err
	case !own:
		return fmt.Errorf("%w: the machine ran out of memory", err)
	}
	return exceeded(res, "Runtime.OutOfMemory",
		fmt.Sprintf("out of memory: used %d of %d MB", (used+1<<19)>>20, q.fn.MemoryMB))
}

// exceeded sets an error document as the result of a call that was killed for exceeding a limit.
func exceeded(res *sandbox.Result, kind, message string) error {
	res.Payload, res.FunctionError = nil, stage.ErrorDocument(kind, message)
	return fmt.Errorf("%w: %s", api.ErrFunction, message)
}
