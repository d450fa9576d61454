//go:build unix

package compile

import (
	"os/exec"
	"syscall"
)

func shell(command string) []string { return []string{"sh", "-c", command} }

// terminateGroup makes a canceled context terminate the program's children, too.
func terminateGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
}
