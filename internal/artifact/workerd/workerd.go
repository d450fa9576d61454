// Package workerd lays out the package of a Cloudflare Worker that runs on Cloudflare's own runtime, workerd. Its input
// is what Wrangler would upload. Its output is an ordinary web server with a start command, so that daemons of any
// release can run it. It runs no program: package compile runs Wrangler, and package install makes the layer that has
// workerd. It is safe for concurrent use.
//
// The package has these files:
//
//	rubato-workerd.sh      adds the function's variables to the configuration, and starts workerd
//	config.capnp           the configuration of workerd
//	front.mjs, assets.mjs  a second Worker, which does the work of Cloudflare's network in front of the first
//	site.json              the list of static assets, and their rules
//	modules/N              the Worker's modules
//	assets/SHA256          the contents of static assets
package workerd

import (
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rubato-faas/rubato/api"
)

const (
	// Name is the value of --runtime. No version stores it, since older daemons reject unknown runtimes.
	Name = "workerd"
	// Command starts the package. Gateways recognize a Worker by the word workerd in it. Deployed versions are
	// recognized by all of it, so it must not change.
	Command = api.WorkerdCommand
	// Revision must grow when Write makes another package of the same project, so that cached builds are made again.
	Revision = 2
	// MemoryMB is the default limit: Cloudflare's 128 MB for a Worker, and as much for the runtime.
	MemoryMB = 256
)

//go:embed files
var files embed.FS

// Runs reports whether a version, which may be nil, has a package of this kind.
func Runs(f *api.Function) bool { return f != nil && f.Web != nil && f.Web.Command == Command }

// Project has what Wrangler's upload does not say. Its paths are absolute.
type Project struct {
	// Main is the Worker's first module. It is empty for a static site.
	Main string
	// Assets is nil without static assets.
	Assets *Assets
	// Secrets are the names in secrets.required.
	Secrets []string
	// NewestDate is the latest compatibility date that the project's workerd supports.
	NewestDate string
}

// Write makes the package in the empty directory dir. body is the output of "wrangler deploy --outfile".
func Write(dir string, p *Project, body []byte) (warnings []string, err error) {
	u, err := parseUpload(body)
	if err != nil {
		return nil, fmt.Errorf("read Wrangler's output: %w", err)
	}
	if p.Main == "" {
		u.modules = nil // Wrangler may add a placeholder
	}
	if err := u.check(p.Secrets); err != nil {
		return nil, err
	}
	s := newSite(p.Assets, u)
	if u.CompatibilityDate > p.NewestDate {
		s.warnf("the project's workerd supports no compatibility date after %s, so that replaces %s: update wrangler",
			p.NewestDate, u.CompatibilityDate)
		u.CompatibilityDate = p.NewestDate
	}
	if err := writeFixedFiles(dir); err != nil {
		return nil, err
	}
	if p.Assets != nil {
		if err := s.addAssets(filepath.Join(dir, "assets"), p); err != nil {
			return nil, err
		}
	}
	list, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	generated := map[string][]byte{"site.json": list, "config.capnp": u.config()}
	for i, m := range u.modules {
		generated[moduleFile(i)] = m.content
	}
	for name, content := range generated {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return nil, err
		}
	}
	return s.warnings, nil
}

// writeFixedFiles writes what all packages have.
func writeFixedFiles(dir string) error {
	fixed, err := fs.Sub(files, "files")
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, fixed); err != nil {
		return err
	}
	for _, name := range []string{"modules", "assets"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			return err
		}
	}
	// workerd needs the directory, and a zip has no empty ones.
	return os.WriteFile(filepath.Join(dir, "assets", "placeholder"), nil, 0o600)
}
