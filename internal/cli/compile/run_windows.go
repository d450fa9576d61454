package compile

import (
	"os/exec"
	"syscall"
)

func shell(command string) []string { return []string{"cmd", "/S", "/C", command} }

// terminateGroup leaves that to the console, which sends Ctrl-C to all its programs. It passes a command to cmd as it
// is, because cmd does not understand Go's quoting.
func terminateGroup(cmd *exec.Cmd) {
	if cmd.Args[0] == "cmd" {
		cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + cmd.Args[len(cmd.Args)-1] + `"`}
	}
}
