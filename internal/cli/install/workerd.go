package install

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// Workerd is the release of Cloudflare's runtime that a project's Wrangler depends on.
type Workerd struct {
	Version string
	// Programs are the paths of those executables for Linux that the project has installed, by architecture.
	Programs map[string]string
}

// workerdPackages are Cloudflare's npm packages with the executable, by architecture.
var workerdPackages = map[string]string{
	"amd64": "@cloudflare/workerd-linux-64",
	"arm64": "@cloudflare/workerd-linux-arm64",
}

var workerdVersionRE = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

// Layer returns a layer with the executable in its bin. Compressing that takes seconds, so all projects with the same
// version share one entry of the cache.
func (w *Workerd) Layer(ctx context.Context, arch string, cache Cache, progress io.Writer) (*Layer, error) {
	if workerdPackages[arch] == "" || !workerdVersionRE.MatchString(w.Version) {
		return nil, fmt.Errorf("there is no workerd %q for the architecture %s", w.Version, arch)
	}
	key := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, cacheFormat, "workerd", w.Version, arch)))
	if l := cache.get(key); l != nil {
		return l, nil
	}
	fmt.Fprintf(progress, "packing workerd %s for %s ...\n", w.Version, arch)
	return cache.fill(key, func(work string) (*Layer, error) {
		program, err := w.program(ctx, arch, work)
		if err != nil {
			return nil, err
		}
		content, err := pack.Program(program, "bin/workerd")
		return &Layer{Content: content, Native: true}, err
	})
}

// program returns the executable's path. If the nodes have another platform than this machine, it installs the package
// in the directory work.
func (w *Workerd) program(ctx context.Context, arch, work string) (string, error) {
	if installed := w.Programs[arch]; installed != "" {
		return installed, nil
	}
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := os.WriteFile(filepath.Join(work, "package.json"), []byte("{}"), 0o600); err != nil {
		return "", err
	}
	// Without --force, npm rejects a package for another platform.
	_, err := run(ctx, work, nil, npm, "install", "--force", "--ignore-scripts", "--no-audit", "--no-fund",
		"--loglevel=error", "--prefix", ".", workerdPackages[arch]+"@"+w.Version)
	if err != nil {
		return "", fmt.Errorf("install workerd for the nodes: %w", err)
	}
	return filepath.Join(work, "node_modules", workerdPackages[arch], "bin", "workerd"), nil
}
