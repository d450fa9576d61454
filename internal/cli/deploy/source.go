package deploy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/image"
	"github.com/rubato-faas/rubato/internal/cli/build"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/setting"
)

// AppFile is the file that describes an application, unless the user names another one.
const AppFile = "app.yaml"

// Source names an application's file, and the values of its variables.
type Source struct {
	// File can also be its directory, or standard input.
	File string
	// Default means that the user has not named it.
	Default bool
	// Vars are NAME=VALUE, and override those in VarFiles.
	Vars, VarFiles []string
}

// Location is where the code of an application's functions is.
type Location struct {
	// Dir is what paths are relative to.
	Dir string
	// Omit are the application's own files. If they were packed, each change of a schedule would change the code of a
	// function with "path: .".
	Omit []fs.FileInfo
	// PrefersWorkerd is that of build.Deps. It is for functions that no file describes.
	PrefersWorkerd bool
}

// Locate resolves the value of a key, if that names a file. "-" is a file, too: several functions cannot share standard
// input.
func (l Location) Locate(key, value string) string {
	switch s := setting.Find(key); {
	case key == "image":
		return image.RelativeTo(l.Dir, value)
	case key != manifest.PayloadFile && !s.File, value == "", filepath.IsAbs(value):
		return value
	}
	if value = filepath.Join(l.Dir, value); value == input.Stdio {
		return "./" + input.Stdio
	}
	return value
}

// Patch returns the valid settings of a function, and calls reject for each other value.
func (l Location) Patch(e *manifest.Entry, reject func(s manifest.Setting, value string, err error)) *setting.Patch {
	patch := &setting.Patch{}
	for _, s := range e.Settings {
		for _, value := range s.Values {
			if err := patch.Parse(s.Key, l.Locate(s.Key, value)); err != nil {
				reject(s, value, err)
			}
		}
	}
	return patch
}

// Package is a function of an application, ready for its upload.
type Package struct {
	// Build is nil if the function's settings are invalid.
	Build *build.Build
	// Notes are held back, because they matter only if a plan deploys the function.
	Notes   []build.Note
	NoCheck bool
}

// Close releases the build.
func (p *Package) Close() {
	if p.Build != nil {
		p.Build.Close()
	}
}

// PackFunc is Deployer.Pack, or a cache of it.
type PackFunc func(context.Context, Location, *manifest.File, *manifest.Function) *Package

// Read parses an application's file, and calls pack for each function. Errors in the file are left in it.
func (d *Deployer) Read(ctx context.Context, s Source, pack PackFunc) (*manifest.File, error) {
	name := s.File
	if info, err := os.Stat(name); err == nil && info.IsDir() && name != input.Stdio {
		name = filepath.Join(name, AppFile)
	}
	variables, err := s.variables(d.Stdin)
	if err != nil {
		return nil, err
	}
	content, err := input.File(d.Stdin, name, manifest.MaxBytes)
	if errors.Is(err, os.ErrNotExist) && s.Default {
		return nil, input.Usage("no %s in this directory: name a file with -f (see rubato apply --help)", AppFile)
	} else if err != nil {
		return nil, err
	}
	at := Location{Dir: filepath.Dir(name)}
	for _, path := range append([]string{name}, s.VarFiles...) {
		at.Omit = append(at.Omit, input.Identify(d.Stdin, path)...)
	}
	if name == input.Stdio {
		name = "stdin"
	}
	file, contents := manifest.Parse(name, content, variables), map[string][]byte{}
	for _, fn := range file.Functions {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if p := pack(ctx, at, file, fn); p.Build != nil {
			p.Build.Share(contents)
		}
	}
	for _, s := range file.Schedules {
		path := at.Locate(manifest.PayloadFile, s.Value(manifest.PayloadFile))
		if s.Spec.Payload, err = input.Payload(nil, s.Spec.Payload, path); err != nil {
			file.Reject(&s.Entry, s.LineOf(manifest.PayloadFile, "payload"), "%s", input.Message(err))
		}
	}
	file.Check()
	return file, nil
}

// variables returns their values. A later one replaces an earlier one.
func (s *Source) variables(stdin io.Reader) (map[string]manifest.Value, error) {
	if s.File == input.Stdio && slices.Contains(s.VarFiles, input.Stdio) {
		return nil, input.Usage("only one of --file and --var-file can read standard input")
	}
	values := map[string]manifest.Value{}
	add := func(source string, files, args []string) error {
		found, err := input.Variables("--var", stdin, files, args)
		for name, text := range found {
			values[name] = manifest.Value{Text: text, Source: source}
		}
		return err
	}
	for _, path := range s.VarFiles {
		if err := add("--var-file "+path, []string{path}, nil); err != nil {
			return nil, err
		}
	}
	return values, add("--var", nil, s.Vars)
}

// Pack is Function with --reset, up to the upload. It sets fn.Spec and fn.Controls, and reports errors to file.
func (d *Deployer) Pack(ctx context.Context, at Location, file *manifest.File, fn *manifest.Function) *Package {
	patch := at.Patch(&fn.Entry, func(s manifest.Setting, value string, err error) {
		file.Reject(&fn.Entry, s.Line, "%s %.80q: %v", s.Key, value, err)
	})
	fn.Controls = patch.Controls(api.Controls{}) // File.Check validates them
	var err error
	if fn.Spec.Secrets, err = patch.MergeSecrets(nil); err != nil { // a plan checks them, also for a broken function
		file.Reject(&fn.Entry, fn.LineOf("secret"), "%v", err)
	}
	p := &Package{NoCheck: patch.NoCheck}
	if fn.Broken {
		return p
	}
	if err := d.build(ctx, p, at, patch, fn); err != nil {
		keys := []string{manifest.Path, "image", "example"}
		if e, ok := errors.AsType[*build.Error](err); ok {
			keys = slices.Insert(keys, 0, e.Key)
		}
		file.Reject(&fn.Entry, fn.LineOf(keys...), "%s", input.Message(err))
	}
	return p
}

// build sets fn.Spec to the version that the gateway will store.
func (d *Deployer) build(
	ctx context.Context, p *Package, at Location, patch *setting.Patch, fn *manifest.Function,
) (err error) {
	p.Build, err = build.New(fn.Name, patch, build.Deps{
		Progress: d.Stderr, Platforms: d.platforms, Deployed: d.deployed, Example: d.Example, Omit: at.Omit,
		Notify: func(n build.Note) { p.Notes = append(p.Notes, n) }, PrefersWorkerd: at.PrefersWorkerd,
	})
	if err != nil {
		return err
	}
	if err := p.Build.Prepare(ctx, nil); err != nil {
		return err
	}
	f, err := p.Build.Resolve(nil)
	f.Needs.Arch = cmp.Or(f.Needs.Arch, p.Build.ProgramArch())
	fn.Spec = manifest.Spec(&f)
	fn.Spec.WithMaxRunning = fn.Controls.MaxRunning
	if patch.Has(setting.Anywhere.Key) { // never false: a site that is added during an apply must not stop it halfway
		fn.Spec.Decided = new(true)
	}
	return err
}
