package testbed

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"
)

const (
	// systemPath is the PATH of the testbed. Sandboxes see the system's Python packages, but no virtual environment.
	systemPath = "/usr/sbin:/usr/bin:/sbin:/bin"
	python     = "/usr/bin/python3"
	// maxQuotedBytes limits the output of a process in an error.
	maxQuotedBytes = 1500
	pollInterval   = 25 * time.Millisecond
)

// command prepares a process that inherits no settings, proxies or credentials.
func command(ctx context.Context, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = []string{"PATH=" + systemPath, "HOME=" + workDir}
	return cmd
}

// execute runs a process. If it fails, the error quotes its output.
func execute(cmd *exec.Cmd) error {
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Path), err, tail(output))
	}
	return nil
}

func tail(output []byte) []byte { return bytes.TrimSpace(output[max(0, len(output)-maxQuotedBytes):]) }
