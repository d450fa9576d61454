package imagestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// Files are the unpacked files of one function. They stay on disk at least until Store.Release.
type Files struct {
	Root string // the directory with its zip, or empty
	Opt  string // the directory with its Lambda layers, or empty
	// Image is set for a container image, instead of Root and Opt. ImageLayers are directories in Store.Dir, the top
	// layer first.
	Image       *Image
	ImageLayers []string

	held []*entry
}

// Image is what a sandbox needs of a container image's configuration.
type Image struct {
	Env        []string
	Entrypoint []string
	Cmd        []string
	WorkingDir string
	StopSignal string
	User       string
	Volumes    map[string]struct{}
}

// Access is how a function's sandboxes get its files.
type Access struct {
	// ImageUser owns the files of an image; 0 is the node's user.
	ImageUser int
	// ReadOnly promises that sandboxes can modify neither the content nor the modes or times of a package's files.
	ReadOnly bool
	// OptMount is where sandboxes see Files.Opt. It is empty if they see the node's paths.
	OptMount string
}

// Modes of a package's directories. Without a read-only mount, the mode keeps sandboxes from writing there. It also
// keeps the node's user from deleting the data directory, so it is used only where it is needed.
const (
	mountedDirMode fs.FileMode = 0o755
	exposedDirMode fs.FileMode = 0o555
)

// Open unpacks what fn needs and the store does not have yet. The layers are beside the artifact, see sandbox.Runtime.
func (s *Store) Open(ctx context.Context, fn *api.Function, artifact string, a Access) (Files, error) {
	f, err := s.open(ctx, fn, artifact, a)
	if err == nil && fn.Web != nil && f.Root != "" {
		if err := s.advanceModTimes(fn, f.Root); err != nil {
			s.log.Warn("cannot update the modification times of a package", "function", fn.Key(), "err", err)
		}
	}
	return f, err
}

func (s *Store) open(ctx context.Context, fn *api.Function, artifact string, a Access) (f Files, err error) {
	if err := stage.CheckDigest(fn.Artifact); err != nil {
		return f, err
	}
	var digests, layers []string
	for _, l := range fn.Layers {
		if err := stage.CheckDigest(l.Artifact); err != nil {
			return f, fmt.Errorf("layer: %w", err)
		}
		digests = append(digests, l.Artifact)
		layers = append(layers, filepath.Join(filepath.Dir(artifact), "layers", l.Artifact))
	}
	defer func() {
		if err != nil {
			s.Release(&f)
		}
	}()
	if fn.Package == api.PackageImage {
		if f.Image, err = readConfig(artifact); err != nil {
			return f, err
		}
		for i, l := range slices.Backward(fn.Layers) {
			dir, err := s.acquire(ctx, &f, "layer "+l.Artifact, fn.Artifact, func(ctx context.Context, root *os.Root) error {
				return unpackLayer(ctx, root, layers[i], a.ImageUser)
			})
			if err != nil {
				return f, fmt.Errorf("layer %s: %w", l.Name, err)
			}
			f.ImageLayers = append(f.ImageLayers, filepath.Base(dir))
		}
		f.ImageLayers = visibleLayers(s.dir, f.ImageLayers)
		return f, nil
	}
	mode := exposedDirMode
	if a.ReadOnly {
		mode = mountedDirMode
	}
	unzipped := func(content string, zips ...string) (string, error) {
		content += " " + mode.String()
		return s.acquire(ctx, &f, content, fn.Artifact, func(ctx context.Context, root *os.Root) error {
			return unzip(ctx, root, zips, mode, nil)
		})
	}
	if len(layers) > 0 {
		if f.Opt, err = unzipped("layers "+strings.Join(digests, " "), layers...); err != nil {
			return f, fmt.Errorf("layers: %w", err)
		}
	}
	if fn.Package != api.PackageZip {
		return f, nil
	}
	if link := modulesLink(fn, f.Opt, a); link != "" {
		content := fmt.Sprintf("%s %v with %s", fn.Artifact, mode, link)
		f.Root, err = s.acquire(ctx, &f, content, fn.Artifact, func(ctx context.Context, root *os.Root) error {
			if err := unzip(ctx, root, []string{artifact}, mode, nil); err != nil {
				return err
			}
			return linkModules(root, link, mode)
		})
		return f, err
	}
	if a.ReadOnly {
		if p, previous := s.claim(fn); p != nil {
			f.Root, err = s.acquirePrivate(ctx, &f, fn, artifact, p, previous)
			return f, err
		}
	}
	f.Root, err = unzipped(fn.Artifact, artifact)
	return f, err
}

// modulesLink returns the path from a package to the npm packages of its api.InstalledLayer, or "" if there are none.
func modulesLink(fn *api.Function, opt string, a Access) string {
	const modules = "nodejs/node_modules"
	if fn.Interpreter == "" || !slices.ContainsFunc(fn.Layers, api.Layer.Installed) {
		return ""
	}
	if _, err := os.Stat(filepath.Join(opt, modules)); err != nil {
		return ""
	}
	return filepath.Join(cmp.Or(a.OptMount, "../"+filepath.Base(opt)), modules)
}

// linkModules adds the link node_modules to an unpacked package, unless that name exists. mode is that of root.
func linkModules(root *os.Root, target string, mode fs.FileMode) error {
	if _, err := root.Lstat("node_modules"); err == nil {
		return nil
	}
	return errors.Join(root.Chmod(".", mountedDirMode), root.Symlink(target, "node_modules"), root.Chmod(".", mode))
}

func readConfig(file string) (*Image, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var doc struct{ Config Image }
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("%w: the image's configuration: %w", api.ErrInvalid, err)
	}
	return &doc.Config, nil
}
