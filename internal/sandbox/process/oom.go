package process

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/cgroup"
)

// maxOOMScore is the oom_score_adj with which the OOM killer picks a process before all that have a lower one.
const maxOOMScore = "1000"

// inheritedScore is the value that sandboxes inherit from the node.
var inheritedScore = sync.OnceValues(func() ([]byte, error) { return cgroup.ReadFile("/proc/self/oom_score_adj") })

// SetIdle raises oom_score_adj of all processes, or lowers it again. Neither needs privileges: a process may raise it
// for all processes of its user, and lower it to what a privileged one has set last.
func (b *box) SetIdle(idle bool) error {
	b.rt.cpu.setIdle(b, idle)
	value, err := inheritedScore()
	if err != nil {
		return err
	}
	if idle {
		value = []byte(maxOOMScore)
	}
	if b.group.hasExited() { // its PID may have been reused
		return nil
	}
	b.meter.mu.Lock()
	defer b.meter.mu.Unlock()
	pids, err := b.processes()
	if err != nil {
		return err
	}
	var errs []error
	for _, pid := range pids {
		err := os.WriteFile(procFile(pid, "oom_score_adj"), value, 0)
		if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.ESRCH) { // else a child has exited
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
