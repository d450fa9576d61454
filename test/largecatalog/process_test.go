//go:build largecatalog

package largecatalog

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// stopTimeout is how long a daemon may take to shut down before it is killed.
const stopTimeout = 2 * time.Minute

// process is a running daemon or command.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // of cmd.Wait; set when exited is closed
}

// command ignores the developer's own settings, which may name another cluster.
func command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "RUBATO_") })
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func spawn(cmd *exec.Cmd) (*process, error) {
	err := cmd.Start()
	if err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, exited: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// end sends a signal, and waits until the process has exited.
func (p *process) end(signal syscall.Signal) {
	_ = p.cmd.Process.Signal(signal) // an error means that it has already exited
	select {
	case <-p.exited:
	case <-time.After(stopTimeout):
		p.end(syscall.SIGKILL)
	}
}

func (p *process) cpu() time.Duration { return cpuTime(p.cmd.Process.Pid) }

// cpuTime returns the CPU time of a process so far. Unlike stat, schedstat is not rounded to ticks of 10 ms.
func cpuTime(pid int) (sum time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, thread := range threads {
		text, _ := os.ReadFile(thread) // a thread may have exited
		var ns int64
		_, _ = fmt.Sscan(string(text), &ns)
		sum += time.Duration(ns)
	}
	return sum
}

// rss and peakRSS return bytes, or 0 after the process has exited.
func (p *process) rss() int64     { return p.status("VmRSS:") }
func (p *process) peakRSS() int64 { return p.status("VmHWM:") }

func (p *process) status(field string) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	_, value, _ := strings.Cut(string(text), field)
	var kB int64
	_, _ = fmt.Sscan(value, &kB)
	return kB << 10
}

// wait returns the peak RSS when the process has exited. It takes samples, because the kernel's own record includes the
// memory that the parent had.
func (p *process) wait() (peak int64) {
	for {
		peak = max(peak, p.peakRSS())
		select {
		case <-p.exited:
			return peak
		case <-time.After(10 * time.Millisecond):
		}
	}
}
