package dev

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/build"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// Project is what the loop deploys.
type Project struct {
	// Path is an application's file, its directory, or the code of one function.
	Path string
	// Name and Settings are for that one function.
	Name     string
	Settings []manifest.Setting
	// Source has the variables of an application. Locate sets its File.
	Source deploy.Source
	Prune  bool
}

// Locate decides whether the path is an application or the code of one function, and rejects flags for the other.
func (p *Project) Locate() error {
	info, err := os.Stat(p.Path)
	if err != nil {
		return err
	}
	s := &p.Source
	if _, err := os.Lstat(filepath.Join(p.Path, deploy.AppFile)); err == nil {
		s.File = filepath.Join(p.Path, deploy.AppFile)
	} else if ext := filepath.Ext(p.Path); !info.IsDir() && (ext == ".yaml" || ext == ".yml") {
		s.File = p.Path
	}
	switch {
	case slices.Contains(s.VarFiles, input.Stdio):
		return input.Usage("--var-file: want a file, because it is read again after each change")
	case s.File == "" && len(s.Vars)+len(s.VarFiles) > 0:
		return input.Usage("--var and --var-file need an %s (--env sets an environment variable)", deploy.AppFile)
	case s.File != "" && p.Name != "":
		return input.Usage("--name: %s names its functions", s.File)
	case s.File != "" && len(p.Settings) > 0:
		return input.Usage("--%s: set it in %s, as a key of a function", p.Settings[0].Key, s.File)
	case s.File != "":
		return nil
	case p.Name != "":
		if err := api.CheckFunction(p.Name); err != nil {
			return input.Usage("%w", err)
		}
		return nil
	}
	path, err := filepath.Abs(p.Path)
	if !info.IsDir() {
		path = strings.TrimSuffix(path, filepath.Ext(path))
	}
	p.Name = FunctionName(path)
	return err
}

var notInNameRE = regexp.MustCompile(`[^a-z0-9_]+`)

// FunctionName derives a valid name from the last element of a path.
func FunctionName(path string) string {
	name := notInNameRE.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), api.MaxNameLen)], "-_"), "app")
}

// packed is a function as it was last packed.
type packed struct {
	*deploy.Package
	inputs   string // its settings, and the versions of its files
	spec     client.Function
	controls api.Controls
	rejected bool // it did not start
}

// load reads the application, and packs the functions that have changed. Errors in the file are left in it.
func (l *loop) load(ctx context.Context) (*manifest.File, error) {
	if l.Source.File != "" {
		return l.loadApplication(ctx)
	}
	// Without a name, the application does not own the function, so a later app.yaml can adopt it.
	settings := append(slices.Clone(l.Settings), manifest.Setting{Key: manifest.Path, Values: []string{l.Path}})
	fn := &manifest.Function{Name: l.Name, Settings: settings}
	file := &manifest.File{Functions: []*manifest.Function{fn}}
	l.packChanged(ctx, deploy.Location{Dir: ".", PrefersWorkerd: true}, file, fn)
	file.Check()
	return file, nil
}

func (l *loop) loadApplication(ctx context.Context) (*manifest.File, error) {
	for _, path := range append([]string{l.Source.File}, l.Source.VarFiles...) {
		l.watcher.Version(path)
	}
	file, err := l.Deployer.Read(ctx, l.Source, l.packChanged)
	if err != nil {
		return nil, err
	}
	file.OptionalBrokers = true // the functions can be developed without them
	at := deploy.Location{Dir: filepath.Dir(l.Source.File)}
	for _, s := range file.Schedules {
		if name := s.Value(manifest.PayloadFile); name != "" {
			l.watcher.Version(at.Locate(manifest.PayloadFile, name))
		}
	}
	return file, nil
}

// packChanged packs a function, unless its settings and files are those of its last build.
func (l *loop) packChanged(
	ctx context.Context, at deploy.Location, file *manifest.File, fn *manifest.Function,
) *deploy.Package {
	inputs := l.watchInputs(at, &fn.Entry)
	if last := l.packed[fn.Name]; last != nil && last.inputs == inputs && !fn.Broken {
		fn.Spec, fn.Controls = last.spec, last.controls
		return last.Package
	} else if last != nil {
		last.Close()
	}
	p := l.Deployer.Pack(ctx, at, file, fn)
	if fn.Broken { // the next build must report the error again
		inputs = ""
	}
	l.packed[fn.Name] = &packed{Package: p, inputs: inputs, spec: fn.Spec, controls: fn.Controls}
	return p
}

// watchInputs watches the files that the build of an entry reads. The result changes with them, and with its settings.
func (l *loop) watchInputs(at deploy.Location, e *manifest.Entry) string {
	var inputs strings.Builder
	for _, s := range e.Settings {
		fmt.Fprintf(&inputs, "%s %q ", s.Key, s.Values)
	}
	for _, files := range build.Inputs(at.Patch(e, func(manifest.Setting, string, error) {})) { // Pack reports errors
		fmt.Fprintln(&inputs, l.watcher.VersionOf(files))
	}
	return inputs.String()
}
