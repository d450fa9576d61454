package process

import (
	"cmp"
	"errors"
	"fmt"
	"iter"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
)

var _ sandbox.MemoryLimited = (*Runtime)(nil)

// CheckCgroup returns why a Runtime in this process could not use cgroups, or nil if it could. It changes nothing. Call
// it before starting other processes, which would share the cgroup.
func CheckCgroup() error { return cgroup.Check() }

// MemoryLimit returns the machine's memory, or the limit of this process's unit or container if that is less.
func MemoryLimit() int64 { return cgroup.MemoryLimit() }

// Cores returns the machine's cores, or the CPU quota of this process's unit or container if that is less.
func Cores() float64 { return cgroup.Cores() }

// AvailableMemory yields the limits of the cgroups that contain all sandboxes, also if the node cannot create any.
func (r *Runtime) AvailableMemory() iter.Seq2[int64, int64] { return cgroup.AvailableMemory() }

// Unenforced returns which limits of functions the kernel does not enforce on this node, and the reason. It returns nil
// if it enforces memory limits, process limits and CPU shares.
func (r *Runtime) Unenforced() error {
	disabled := errors.New("cgroups are disabled")
	tasks, weight := disabled, disabled
	if !r.cfg.Watch {
		tasks, weight = cgroup.Missing()
	}
	if r.isolation.level == api.IsolationNamespaces { // RLIMIT_NPROC applies
		tasks = nil
	}
	var what string
	switch {
	case tasks != nil && weight != nil:
		what = "CPU shares and process limits"
	case tasks != nil:
		what = "process limits"
	case weight != nil:
		what = "CPU shares"
	default:
		return nil
	}
	if r.groups == nil {
		what = "memory limits are only polled, and " + what
	}
	return fmt.Errorf("%s are not enforced: %w", what, cmp.Or(tasks, weight))
}
