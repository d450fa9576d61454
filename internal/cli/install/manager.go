package install

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
)

// Manager returns the package manager of a Node.js project: "npm", "pnpm" or "yarn".
func (p *Project) Manager() string {
	switch root := p.workspace(nodeMember).root; {
	case exists(filepath.Join(root, "package-lock.json")):
	case exists(filepath.Join(root, "pnpm-lock.yaml")):
		return "pnpm"
	case exists(filepath.Join(root, "yarn.lock")):
		return "yarn"
	}
	return "npm"
}

// InstallForBuild installs all dependencies of a Node.js project in place, for this machine. The project must be a
// copy, with its Inputs. scripts allows dependencies and hooks to run code.
func (p *Project) InstallForBuild(ctx context.Context, scripts bool, progress io.Writer) error {
	fmt.Fprintln(progress, "installing the dependencies for the build ...")
	args := []string{p.Manager(), "install", "--ignore-scripts=" + strconv.FormatBool(!scripts)}
	if args[0] == "pnpm" && !scripts {
		args = append(args, "--ignore-pnpmfile")
	}
	_, err := run(ctx, p.dir, []string{"NODE_ENV=development", "YARN_IGNORE_PATH=1"}, args...)
	return err
}
