package setting

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Code is what was detected in a function's code, given the Options of its patch.
type Code struct {
	// Function has the name, the Detected settings, the variables that the package sets, and the layers of an image. Its
	// other settings are defaults for a first version.
	api.Function
	// Portable means a script or a WASM module, which does not say which architecture it needs.
	Portable bool
	// Lacks reports whether a start command names a file that the package does not have. nil means that it never does.
	Lacks func(command string) bool
}

// Resolve returns the version that a patch and new code make of the previous one, which is nil for a new function. It
// also returns the inherited settings that do not apply to the new code. It changes none of its arguments.
func Resolve(previous *api.Function, p *Patch, code *Code) (f api.Function, dropped Flags, err error) {
	var app string
	if previous != nil {
		app = previous.App // also after a reset, because it is not the user's setting
	}
	if dropped = (Flags{}); previous == nil || p.Reset {
		previous, f = &api.Function{}, first(code)
	} else {
		f = inherit(previous, p, code, dropped)
	}
	f = p.Apply(f)
	f.Name, f.App = code.Name, app
	if p.Has("concurrency") { // 0 asks for the default
		f.Concurrency = cmp.Or(f.Concurrency, code.Concurrency)
	}
	if f.Package == api.PackageImage {
		f.Layers = code.Layers
	}
	for _, s := range Versioned {
		if s.Fits != nil && s.in(&f) && !p.Has(s.Key) && !s.Fits(&f) {
			dropped[s.Key] = s.text(&f, ",")
			s.Clear(&f, nil)
		}
	}
	maps.Copy(dropped, p.forgotten)
	now := detectable(&f)
	maps.DeleteFunc(dropped, func(key, value string) bool { return now[key] == value })

	var overridden []string
	f.Env, overridden = environment(previous, p, code)
	f.Named = p.named(&f, overridden)
	f.Secrets, err = p.MergeSecrets(previous.Secrets)
	maps.DeleteFunc(f.Env, func(variable, _ string) bool { return f.Secrets[variable] != "" })
	return f, dropped, err
}

// first returns the code's settings, and the table's defaults for the others.
func first(code *Code) api.Function {
	f := code.Clone()
	for _, s := range Versioned {
		if !s.in(&f) {
			s.Clear(&f, nil)
		}
	}
	return f
}

// inherit returns the previous version with the new code, and adds what it drops to dropped.
func inherit(previous *api.Function, p *Patch, code *Code, dropped Flags) api.Function {
	f := previous.Clone()
	for _, s := range Versioned {
		if s.Inherit == Detected {
			s.copy(&f, &code.Function)
		}
	}
	wasImage, isImage := previous.Package == api.PackageImage, f.Package == api.PackageImage
	if wasImage {
		f.Layers = nil
	}
	if code.Portable && f.Runtime == previous.Runtime && !p.Has("arch") {
		f.Needs.Arch = previous.Needs.Arch
	}
	if previous.Web != nil && !isImage {
		f.Web = inheritWeb(previous, p, code, dropped)
	}
	forks := previous.Forks() && f.Forks() // a handler forks only on request, not because it was a web server
	if !forks && f.Web == nil && (f.Interpreter != "" || previous.Web != nil && isImage) {
		f.Concurrency = 0
	}
	return f
}

// inheritWeb is for a zip or a file that replaces a web server. A program does not say whether it is one, so it stays
// one. A handler does not.
func inheritWeb(previous *api.Function, p *Patch, code *Code, dropped Flags) *api.Web {
	var web api.Web
	switch {
	case code.Web != nil:
		web = *code.Web
	case code.Handler != "" || p.Has("web"):
		return nil
	case code.Runtime == api.RuntimeWasm:
		dropped["web"] = "true"
		return nil
	default:
		web = *previous.Web
	}
	if web.Port == 0 && !p.Has("port") && previous.Package != api.PackageImage { // only an image's port is detected
		web.Port = previous.Web.Port
	}
	if code.Package == api.PackageFile { // a program starts by itself
		web.Command = ""
	} else if code.Web == nil && code.Lacks != nil && code.Lacks(web.Command) {
		dropped["command"], web.Command = web.Command, ""
	}
	return &web
}

// environment adds the package's variables and the user's to the previous ones. Those that the user has set, now or
// before, override the package's; it also returns their entries for api.Extras.Named.
func environment(previous *api.Function, p *Patch, code *Code) (env map[string]string, overridden []string) {
	env = map[string]string{}
	maps.Copy(env, previous.Env)
	for name, value := range code.Env {
		_, given := p.Variables[name]
		if given || previous.Package == code.Package && slices.Contains(previous.Named, namedEnv+name) {
			overridden = append(overridden, namedEnv+name)
		} else {
			env[name] = value
		}
	}
	maps.Copy(env, p.Variables)
	return env, overridden
}

// MergeSecrets returns the inherited secrets with the patch's changes, or nil if there are none.
func (p *Patch) MergeSecrets(inherited map[string]string) (map[string]string, error) {
	secrets := map[string]string{}
	maps.Copy(secrets, inherited)
	for _, arg := range p.Secrets {
		switch variable, name, named := strings.Cut(arg, "="); {
		case arg == "":
			clear(secrets)
		case variable == "" || name != "" && api.CheckResourceName(api.KindSecret, name) != nil:
			// The error does not quote what follows "=": it may be a value.
			return nil, fmt.Errorf(`--secret %s=...: want VARIABLE, or VARIABLE=NAME with a name from "rubato secrets"`,
				variable)
		case named && name == "":
			delete(secrets, variable)
		default:
			secrets[variable] = cmp.Or(name, variable)
		}
	}
	for _, variable := range slices.Sorted(maps.Keys(p.Variables)) {
		if name, ok := secrets[variable]; ok {
			return nil, fmt.Errorf("variable %s gets the secret %s, and a value from --env or --env-file: remove the "+
				"value, or remove the secret with --secret %[1]s=", variable, name)
		}
	}
	if len(secrets) == 0 {
		return nil, nil
	}
	return secrets, nil
}
