package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
)

// stdinTimeout limits how long an open standard input may send nothing. After that, the call has no payload. Some
// programs, like ssh, leave standard input open without ever writing to it. The limit is long enough for most pipes
// from one call to another.
const stdinTimeout = 5 * time.Second

// stdinPollInterval is how often a wait for standard input checks for an interrupt.
const stdinPollInterval = 100 * time.Millisecond

// piped reports whether to read standard input although the user did not ask for it. It is true for a pipe that sends
// something, and for a file that no program has read from yet: a shell that reads its script or a list from a file has
// a later position. It is false for terminals, /dev/null and a closed input.
func piped(ctx context.Context, f *os.File, timeout time.Duration, stderr io.Writer) (bool, error) {
	st, err := f.Stat()
	if err != nil {
		return false, nil // closed
	}
	switch mode := st.Mode(); {
	case mode.IsRegular():
		at, err := f.Seek(0, io.SeekCurrent)
		return err == nil && at == 0, nil
	case mode&(fs.ModeNamedPipe|fs.ModeSocket) != 0:
		some, err := readable(ctx, f, timeout)
		if err == nil && !some {
			fmt.Fprintf(stderr, `no data on standard input for %v: calling without a payload (use "-" to wait for `+
				"one, or </dev/null to skip the wait)\n", timeout)
		}
		return some, err
	}
	return false, nil
}

// sharedInput is for people who call functions in a shell loop that reads from a pipe.
const sharedInput = "the payload consumed the rest of the parent process's standard input; in a loop that reads from " +
	"it, use invoke </dev/null"

// readBy reports whether the standard input of a process is the same pipe as f. Only Linux can tell.
func readBy(pid int, f *os.File) bool {
	ours, err := f.Stat()
	if err != nil || ours.Mode()&fs.ModeNamedPipe == 0 {
		return false
	}
	theirs, err := os.Stat(fmt.Sprintf("/proc/%d/fd/0", pid))
	return err == nil && os.SameFile(ours, theirs)
}

// readable waits until f has data or has ended.
func readable(ctx context.Context, f *os.File, timeout time.Duration) (bool, error) {
	for until := time.Now().Add(timeout); ; {
		left := min(time.Until(until), stdinPollInterval)
		some, err := console.Readable(f, left)
		switch {
		case ctx.Err() != nil:
			return false, context.Cause(ctx)
		case err != nil:
			return false, fmt.Errorf("wait for standard input: %w", err)
		case some:
			return true, nil
		case left <= 0:
			return false, nil
		}
	}
}

// takeStdout returns standard output for a command that writes a file to it. What the command prints afterwards, such
// as its summary, goes to standard error.
func takeStdout(cmd *cobra.Command) io.Writer {
	stdout := cmd.OutOrStdout()
	cmd.SetOut(cmd.ErrOrStderr())
	return stdout
}
