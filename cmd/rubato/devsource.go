package main

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// devBuild is a function as dev has last packed it.
type devBuild struct {
	*build
	inputs   string // its settings, and the versions of its files
	spec     client.Function
	controls api.Controls
	rejected bool // it did not start
}

// settingFlag collects a flag of "rubato deploy" as the key of an application's file.
type settingFlag struct {
	of *pflag.Flag
	to *[]manifest.Setting
}

func (f settingFlag) String() string { return "" }
func (f settingFlag) Type() string   { return f.of.Value.Type() }

func (f settingFlag) Set(value string) error {
	*f.to = append(*f.to, manifest.Setting{Key: f.of.Name, Values: []string{value}})
	return nil
}

// addSettingFlags adds the flags of deploy that describe a function. Help leaves them to that command.
func (d *developer) addSettingFlags(cmd *cobra.Command) {
	newDeploy(d.g).Flags().VisitAll(func(f *pflag.Flag) {
		if !slices.Contains([]string{"example", "image", "reset"}, f.Name) {
			own := cmd.Flags().VarPF(settingFlag{f, &d.settings}, f.Name, "", f.Usage)
			own.NoOptDefVal, own.Hidden = f.NoOptDefVal, true
		}
	})
}

// locate decides whether the path is an application, and then sets d.file, or the code of one function.
func (d *developer) locate() error {
	info, err := os.Stat(d.path)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(d.path, appFile)); err == nil {
		d.file = filepath.Join(d.path, appFile)
	} else if ext := filepath.Ext(d.path); !info.IsDir() && (ext == ".yaml" || ext == ".yml") {
		d.file = d.path
	}
	switch {
	case slices.Contains(d.variables.files, stdio):
		return usage("--var-file: want a file, because it is read again after each change")
	case d.file == "" && len(d.variables.args)+len(d.variables.files) > 0:
		return usage("--var and --var-file need an %s (--env sets an environment variable)", appFile)
	case d.file != "" && d.name != "":
		return usage("--name: %s names its functions", d.file)
	case d.file != "" && len(d.settings) > 0:
		return usage("--%s: set it in %s, as a key of a function", d.settings[0].Key, d.file)
	case d.file != "":
		return nil
	case d.name != "":
		return asUsage(api.CheckFunction(d.name))
	}
	path, err := filepath.Abs(d.path)
	if !info.IsDir() {
		path = strings.TrimSuffix(path, filepath.Ext(path))
	}
	d.name = functionName(path)
	return err
}

var notInNameRE = regexp.MustCompile(`[^a-z0-9_]+`)

// functionName derives a valid name from the last element of a path.
func functionName(path string) string {
	name := notInNameRE.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), api.MaxNameLen)], "-_"), "app")
}

// load reads the application, and packs the functions that have changed. Errors in the file are left in it.
func (d *developer) load() (*manifest.File, error) {
	if d.file != "" {
		return d.loadApplication()
	}
	// Without a name, the application does not own the function, so a later app.yaml can adopt it.
	settings := append(slices.Clone(d.settings), manifest.Setting{Key: manifest.Path, Values: []string{d.path}})
	fn := &manifest.Function{Entry: manifest.Entry{Name: d.name, Settings: settings}}
	file := &manifest.File{Functions: []*manifest.Function{fn}}
	d.buildChanged(d.cmd.Context(), d.g, ".", nil, file, fn)
	file.Check()
	return file, nil
}

func (d *developer) loadApplication() (*manifest.File, error) {
	for _, path := range append([]string{d.file}, d.variables.files...) {
		d.watcher.Version(path)
	}
	if _, err := os.Stat(d.file); err != nil { // read would suggest a flag of apply
		return nil, err
	}
	file, err := d.read(d.buildChanged)
	if err != nil {
		return nil, err
	}
	for _, s := range file.Schedules {
		if name := s.Value("payload-file"); name != "" {
			d.watcher.Version(located(filepath.Dir(d.file), "payload-file", name))
		}
	}
	return file, nil
}

// buildChanged is newBuild, unless the function's settings and files are those of its last build.
func (d *developer) buildChanged(
	ctx context.Context, g *globals, dir string, omit []fs.FileInfo, file *manifest.File, fn *manifest.Function,
) *build {
	inputs := d.watchInputs(dir, &fn.Entry)
	if last := d.packed[fn.Name]; last != nil && last.inputs == inputs && !fn.Broken {
		fn.Spec, fn.Controls = last.spec, last.controls
		return last.build
	} else if last != nil {
		last.close()
	}
	b := newBuild(ctx, g, dir, omit, file, fn)
	if fn.Broken { // the next build must report the error again
		inputs = ""
	}
	d.packed[fn.Name] = &devBuild{build: b, inputs: inputs, spec: fn.Spec, controls: fn.Controls}
	return b
}

// watchInputs watches the files that an entry's settings name. The result changes with either.
func (d *developer) watchInputs(dir string, e *manifest.Entry) string {
	var inputs strings.Builder
	for _, s := range e.Settings {
		fmt.Fprintf(&inputs, "%s %q ", s.Key, s.Values)
		for _, value := range nonEmpty(s.Values) {
			path := located(dir, s.Key, value)
			if s.Key == "image" && filepath.IsAbs(path) { // not in a registry
				if _, err := os.Stat(path); err != nil {
					path, _, _ = strings.Cut(path, ":") // PATH:TAG
				}
			} else if !slices.Contains([]string{manifest.Path, "layer", "env-file"}, s.Key) {
				continue
			}
			fmt.Fprintln(&inputs, d.watcher.Version(path))
		}
	}
	return inputs.String()
}
