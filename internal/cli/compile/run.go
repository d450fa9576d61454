package compile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	// killDelay is how long a program has to exit after it is terminated, and to close its output after it has exited.
	killDelay = 5 * time.Second
	// maxErrorLines is how much of a failed program's output an error has, and maxOutputBytes how much is kept.
	maxErrorLines  = 40
	maxOutputBytes = 64 << 10
)

// environment returns the user's, without Rubato's variables, which can have a token.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(strings.ToUpper(v), "RUBATO_")
	})
}

// tail keeps the last maxOutputBytes of a program's output.
type tail struct{ text []byte }

func (t *tail) Write(p []byte) (int, error) {
	if t.text = append(t.text, p...); len(t.text) > 2*maxOutputBytes {
		t.text = slices.Delete(t.text, 0, len(t.text)-maxOutputBytes)
	}
	return len(p), nil
}

// run runs a program in the copy. Its error begins with what, and has the end of the output.
func (w *workspace) run(ctx context.Context, what, dir string, env []string, args ...string) error {
	var output tail
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay, cmd.Stdout, cmd.Stderr = dir, killDelay, &output, &output
	// Git must not find a repository above the cache, such as one of the home directory: scripts install hooks.
	fixed := []string{"PWD=" + dir, "NO_COLOR=1", "GIT_CEILING_DIRECTORIES=" + w.dir}
	cmd.Env = slices.Concat(environment(), w.Env, fixed, env)
	terminateGroup(cmd)
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", what, context.Cause(ctx))
	case errors.Is(err, exec.ErrNotFound):
		return fmt.Errorf("--build needs %s, which is not in PATH", args[0])
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // it has left a daemon, as Gradle does
		return nil
	}
	lines := strings.Split(strings.TrimSpace(strings.ReplaceAll(string(output.text), "\r\n", "\n")), "\n")
	return fmt.Errorf("%s: %w:\n  %s", what, err, strings.Join(lines[max(0, len(lines)-maxErrorLines):], "\n  "))
}
