package setting

import (
	"maps"
	"slices"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// Some settings are detected in a package or an image, unless a user names them. A version lists those that were named
// (api.Extras.Named). The next deployment repeats them, and detects the others again. It forgets them if they do not
// apply to the new code, but only if it would fail otherwise: detection can be wrong, which is why they were named.

// StartKeys say together how code starts. If one was meant for other code, so were the others.
var StartKeys = []string{"command", "handler", "port", "runtime", "web"}

// namedEnv precedes, in the list, a variable that the package sets too.
const namedEnv = "env:"

// detectable returns the values that f has for these flags. A flag that does not apply to f is missing.
func detectable(f *api.Function) Flags {
	flags := Flags{"arch": f.Needs.Arch, "handler": f.Handler}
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

// named returns the list for the new version f. overridden are its entries for variables.
func (p *Patch) named(f *api.Function, overridden []string) []string {
	if f.Package == api.PackageFile { // nothing is detected that a flag could change
		return nil
	}
	named := overridden
	for key := range detectable(f) {
		if p.Has(key) && (isSet(row(key).input(p)) || key == "web") { // --web=false is a choice, too
			named = append(named, key)
		}
	}
	slices.Sort(named)
	return named
}

// Repeat returns the patch with the settings that were named for the previous version, unless it contradicts them or
// deploys another kind of package. Detect the code with the result.
func (p *Patch) Repeat(previous *api.Function, kind api.Package) *Patch {
	next := p.Clone()
	if p.Reset || previous == nil || previous.Package != kind {
		return next
	}
	named, values := slices.Clone(previous.Named), detectable(previous)
	if kind == api.PackageImage && values["command"] != "" { // it is never detected
		named = append(named, "command")
	}
	otherKind := p.Web || p.Has("command") || p.Has("port")
	if previous.Web != nil {
		otherKind = !otherKind && p.Handler != "" && !slices.Contains(named, "handler") || p.Has("web") && !p.Web
		if p.Handler != "" || p.Command != "" { // a web server has only one of them
			delete(values, "handler")
			delete(values, "command")
		}
	}
	next.repeated = Flags{}
	for _, key := range named {
		if value, ok := values[key]; ok && !p.Has(key) && (!otherKind || key == "arch") {
			_ = next.Parse(key, value) // detectable has formatted it
			next.repeated[key] = value
		}
	}
	return next
}

// Repeated returns what Repeat has added.
func (p *Patch) Repeated() Flags { return p.repeated }

// Forget returns the patch without those of keys that Repeat has added, or nil if there are none.
func (p *Patch) Forget(keys []string) *Patch {
	next, forgotten := p.Clone(), Flags{}
	for _, key := range keys {
		if value, ok := p.repeated[key]; ok {
			row(key).input(next).SetZero()
			delete(next.given, key)
			delete(next.repeated, key)
			forgotten[key] = value
		}
	}
	if len(forgotten) == 0 {
		return nil
	}
	maps.Copy(forgotten, p.forgotten)
	next.forgotten = forgotten
	return next
}
