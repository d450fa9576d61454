package install

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// pip, npm and Yarn have no option that keeps all indirect dependencies from running code. These scripts do that from
// inside the package manager's process. uv and pnpm need none.
var (
	//go:embed guard.py
	pipGuard []byte
	//go:embed guard.cjs
	npmGuard []byte
)

// pipDebugRE matches the directory that contains pip, and its interpreter, in the output of "pip debug".
var pipDebugRE = regexp.MustCompile(
	`(?m)^pip version: pip \S+ from (.+)[/\\]pip \(python (?s:.*?)^sys\.executable: (.+)$`)

// guardPip writes the guard to work, and returns the command that replaces pip in dir. machine is the target's
// architecture, as wheels name it.
func guardPip(ctx context.Context, pip []string, machine, dir, work string) ([]string, error) {
	out, err := run(ctx, dir, pipEnv, append(pip, "debug")...) // in some distributions, it fails after these lines
	found := pipDebugRE.FindStringSubmatch(out)
	if found == nil {
		return nil, cmp.Or(err, fmt.Errorf(`"%s debug" does not name its interpreter: use another pip, or uv`,
			strings.Join(pip, " ")))
	}
	file := filepath.Join(work, "guard.py")
	return []string{found[2], file, found[1], machine}, os.WriteFile(file, pipGuard, 0o600)
}

// nodeBlockedRE matches the errors for a dependency that guardNode rejects.
var nodeBlockedRE = regexp.MustCompile(`\b(?:ENEEDSCRIPTS|EALLOWGIT|a dependency needs to run)\b`)

// explainBlocked adds advice to the error of a package manager whose output shows that guardNode has stopped it.
func explainBlocked(out string, err error) error {
	if err == nil || !nodeBlockedRE.MatchString(out) {
		return err
	}
	return fmt.Errorf("%w\na Git repository or a directory is built from source, which runs its code on this "+
		"machine: allow that with --install-scripts", err)
}

// guardNode writes the guard to work, and returns the environment that makes npm and Yarn load it.
func guardNode(work string) ([]string, error) {
	file := filepath.Join(work, "guard.cjs")
	escaped := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(file)
	env := []string{`NODE_OPTIONS=--require "` + escaped + `" ` + os.Getenv("NODE_OPTIONS"), "npm_config_allow_git=none"}
	return env, os.WriteFile(file, npmGuard, 0o600)
}
