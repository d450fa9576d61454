package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// Some settings are detected from a package or an image, unless a flag names them. A version lists those that were
// named (api.Extras.Named). The next deployment repeats their flags, and detects the others again.
// It drops them if they do not apply to the new code, but only if it would fail otherwise: detection can be wrong,
// which is why they were named.

// inheritance is the part of deployOptions that deals with those settings.
type inheritance struct {
	namedBefore []string          // the list of the previous version
	repeated    map[string]string // flags that were set because of it, with their values
	dropped     map[string]string // those that were cleared again
	given       []string          // names of all flags that have a value
	overridden  []string          // entries for variables
	undetected  client.Function   // the settings before detection
}

// detectable returns the values that f has for these flags. A flag that does not apply to f is missing.
func detectable(f *client.Function) map[string]string {
	flags := map[string]string{"arch": f.Arch, "handler": f.Handler}
	if f.Web == nil {
		flags["runtime"] = f.Interpreter
		if f.Package == api.PackageImage {
			flags["web"] = "false"
		}
		return flags
	}
	flags["web"], flags["command"], flags["port"] = "true", f.Web.Command, strconv.Itoa(f.Web.Port)
	return flags
}

// namedEnv precedes, in the list, a variable that the package sets too.
const namedEnv = "env:"

// namedFlags returns the list for the new version f.
func (o *deployOptions) namedFlags(f *client.Function) []string {
	if f.Package == api.PackageFile { // nothing is detected that a flag could change
		return nil
	}
	named := slices.Clone(o.overridden)
	for name := range detectable(f) {
		if slices.Contains(o.given, name) {
			named = append(named, name)
		}
	}
	slices.Sort(named)
	return named
}

// readCode reads or packs the code, and detects the settings that no flag names.
func (o *deployOptions) readCode(cmd *cobra.Command, a []string) error {
	o.undetected, o.dropped = o.named, map[string]string{}
	err := o.detect(cmd, a)
	if err == nil || errors.Is(err, errUsage) && o.dropInherited(cmd, a, startFlags) {
		return nil
	}
	return o.withRepeated(err)
}

func (o *deployOptions) detect(cmd *cobra.Command, a []string) (err error) {
	o.given, o.overridden, o.layerContents = nil, nil, map[string][]byte{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && (f.Value.String() != f.DefValue || f.Name == "web") { // --web=false is a choice, too
			o.given = append(o.given, f.Name)
		}
	})
	o.named.Runtime, o.named.Env = api.Runtime(o.runtime), maps.Clone(o.named.Env)
	o.content, err = o.artifact(cmd, a)
	return err
}

// startFlags say together how code starts. If one was meant for other code, so were the others.
var startFlags = []string{"command", "handler", "port", "runtime", "web"}

// dropInherited clears those of flags that were inherited, and reads the code again. It reports whether there were
// any, and the code can be deployed without them.
func (o *deployOptions) dropInherited(cmd *cobra.Command, a, flags []string) bool {
	o.named, o.dropped = o.undetected, map[string]string{}
	for _, name := range flags {
		if value, ok := o.repeated[name]; ok {
			f := cmd.Flags().Lookup(name)
			_ = f.Value.Set(f.DefValue) // a default is valid
			f.Changed, o.dropped[name] = false, value
		}
	}
	if len(o.dropped) == 0 || o.detect(cmd, a) != nil {
		return false
	}
	maps.DeleteFunc(o.repeated, func(name, _ string) bool { return slices.Contains(flags, name) })
	return true
}

// inapplicable returns the inherited flags that the code contradicts, after it has failed to start. There are none if
// the code merely has a bug.
func (o *deployOptions) inapplicable() []string {
	if o.openedImage != nil {
		return o.inapplicableToImage()
	}
	var flags []string
	if arch := pack.ArchIn(o.content); arch != "" && arch != o.named.Arch {
		flags = []string{"arch"}
	}
	if pack.LacksHandler(o.content, o.repeated["handler"]) || pack.NamesIn(o.content).Lack(o.repeated["command"]) {
		flags = append(flags, startFlags...)
	}
	return flags
}

func (o *deployOptions) inapplicableToImage() []string {
	if command := o.repeated["command"]; command != "" {
		names := pack.Names{}
		if o.openedImage.Files(names.Add) == nil && (names.Lack(command) || names.LackProgram(command)) {
			return startFlags
		}
		return nil
	}
	if o.openedImage.Lambda() == (o.named.Web != nil) {
		return startFlags
	}
	if port, _, _ := o.openedImage.Port(); port != 0 && !o.openedImage.Exposes(o.port) {
		return []string{"port"}
	}
	return nil
}

// dropUnusable removes the inherited settings that the new version f cannot have, and prints all that were dropped.
func (o *deployOptions) dropUnusable(cmd *cobra.Command, f *client.Function) {
	// A bootstrap does not say whether it is a web server, so it stays one, even with a command that was detected.
	if o.named.Web == nil && f.Web != nil && pack.NamesIn(o.content).Lack(f.Web.Command) {
		o.dropped["command"], f.Web.Command = f.Web.Command, ""
	}
	drop := func(flag string, value any, unusable bool) bool {
		if unusable = unusable && !cmd.Flags().Changed(flag); unusable {
			o.dropped[flag] = fmt.Sprint(value)
		}
		return unusable
	}
	wasm, image := f.Runtime == api.RuntimeWasm, f.Package == api.PackageImage
	if drop("web", true, wasm && f.Web != nil && o.named.Web == nil) {
		f.Web, f.SingleServer = nil, false
	}
	if drop("layer", layerNames(f.Layers), wasm && len(f.Layers) > 0) {
		f.Layers = nil
	}
	if drop("concurrency", f.Concurrency, wasm && f.Concurrency > 1) {
		f.Concurrency = 0
	}
	if drop("network", f.Network, wasm && f.Network != "") {
		f.Network = ""
	}
	if drop("calls", strings.Join(f.Calls, ","), wasm && len(f.Calls) > 0) {
		f.Calls = nil
	}
	if drop("s3", f.S3, wasm && f.S3 != "") {
		f.S3 = ""
	}
	if drop("isolation", f.Isolation, f.Isolation != "" && (wasm || image && f.Isolation != api.IsolationNamespaces)) {
		f.Isolation = ""
	}
	now := detectable(f)
	maps.DeleteFunc(o.dropped, func(name, value string) bool { return now[name] == value })
	if len(o.dropped) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "dropped inherited settings that do not apply to the new code:",
			formatFlags(o.dropped))
	}
}

func layerNames(layers []api.Layer) string {
	var names []string
	for _, l := range layers {
		names = append(names, l.Name)
	}
	return strings.Join(names, ",")
}

func formatFlags(flags map[string]string) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		all = append(all, fmt.Sprintf("--%s=%q", name, flags[name]))
	}
	return strings.Join(all, " ")
}

// repeatNamed sets the flags that were named for the previous version, unless the command contradicts them or deploys
// another kind of artifact.
func (o *deployOptions) repeatNamed(cmd *cobra.Command, g *globals, a []string) error {
	kind, ok := o.kind(a)
	if o.reset || !ok {
		return nil
	}
	var before client.Function
	err := g.withClient(cmd, func(ctx context.Context, c *client.Client) (err error) {
		if before, err = c.Function(ctx, a[0]); errors.Is(err, api.ErrNotFound) {
			return nil
		}
		return err
	})
	if o.install.before = before; err != nil || before.Package != kind {
		return err
	}
	o.namedBefore, o.repeated = before.Named, map[string]string{}
	if kind == api.PackageImage && before.Web != nil && before.Web.Command != "" { // it is never detected
		o.namedBefore = append(o.namedBefore, "command")
	}
	given, values := cmd.Flags().Changed, detectable(&before)
	otherKind := o.web || given("command") || given("port")
	if before.Web != nil {
		otherKind = !otherKind && o.handler != "" && !slices.Contains(o.namedBefore, "handler") || given("web") && !o.web
		if o.handler != "" || o.command != "" { // a web server has only one of them
			delete(values, "handler")
			delete(values, "command")
		}
	}
	for _, name := range o.namedBefore {
		value, ok := values[name]
		if !ok || given(name) || otherKind && name != "arch" {
			continue
		}
		if err := cmd.Flags().Set(name, value); err != nil {
			return err
		}
		o.repeated[name] = value
	}
	return nil
}

// kind returns the form that the artifact will have. ok is false for examples, and for files that cannot be read.
func (o *deployOptions) kind(a []string) (kind api.Package, ok bool) {
	if o.example != "" || o.image != "" {
		return api.PackageImage, o.example == ""
	}
	if info, err := os.Stat(a[1]); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return api.PackageZip, err == nil && info.IsDir()
	}
	file, err := os.Open(a[1])
	if err != nil {
		return "", false
	}
	defer func() { _ = file.Close() }()
	head, err := io.ReadAll(io.LimitReader(file, 4))
	if isScript(head) || bytes.Equal(head, []byte("\x7fELF")) || bytes.Equal(head, []byte("\x00asm")) {
		return api.PackageFile, err == nil
	}
	return api.PackageZip, err == nil
}

// setPackageEnv adds the variables that the package sets, except those that the user has set, now or before.
func (o *deployOptions) setPackageEnv(env map[string]string) {
	for k, v := range env {
		if _, given := o.named.Env[k]; given || slices.Contains(o.namedBefore, namedEnv+k) {
			o.overridden = append(o.overridden, namedEnv+k)
		} else {
			o.named.Env[k] = v
		}
	}
}

// withRepeated adds the flags that repeatNamed has set to an error that they may have caused.
func (o *deployOptions) withRepeated(err error) error {
	if len(o.repeated) == 0 {
		return err
	}
	return fmt.Errorf("%w\ninherited from the previous version: %s (clear a setting with an empty value or --reset)",
		err, formatFlags(o.repeated))
}
