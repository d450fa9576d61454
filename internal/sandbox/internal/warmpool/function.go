package warmpool

import (
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Placeholder stands in for a function like fn while an interpreter waits for one. It has no artifact, and neither a
// name nor a handler: the empty _HANDLER tells the runtime to ask for its function.
func Placeholder(fn *api.Function) *api.Function {
	p := &api.Function{
		Runtime: api.RuntimeProcess,
		Package: api.PackageZip, Interpreter: fn.Interpreter, Isolated: true,
	}
	if fn.Web != nil {
		p.Web = &api.Web{}
	}
	if fn.Interpreter == "nodejs" { // it sizes its heap at its start, by an argument and by the limit of its cgroup
		p.MemoryMB, p.HoldMemory = fn.MemoryMB, fn.HoldMemory
	}
	return p
}

// Fits reports whether an interpreter that was started for placeholder has started as it would have for fn.
func Fits(placeholder, fn *api.Function) bool {
	want := Placeholder(fn)
	return placeholder.MemoryMB == want.MemoryMB && placeholder.HoldMemory == want.HoldMemory
}

// Eligible reports whether fn's settings allow a pre-started interpreter, which has the default variables and mounts.
// fn.Env must include the secrets.
func Eligible(fn *api.Function) bool {
	for name, value := range fn.Env {
		if !assignable(name, value) {
			return false
		}
	}
	interpreted := fn.Interpreter != "" && (fn.Web == nil || isOpenLambda(fn))
	return interpreted && len(fn.Layers) == 0 && fn.Needs.Accelerator == "" && fn.S3 == ""
}

// isOpenLambda reports whether a web server is the one that Rubato runs for a function f(event). Other servers spend
// their start on importing a framework, so a pre-started interpreter would save them little.
func isOpenLambda(fn *api.Function) bool {
	return fn.Interpreter == "python3" && strings.HasSuffix(fn.Handler, ".f") && fn.Web.Command == "" && fn.Web.Port == 0
}

// Kind is the same for all functions that can share a pre-started interpreter.
func Kind(fn *api.Function) string {
	if fn.Web != nil {
		return fn.Interpreter + " server"
	}
	return fn.Interpreter
}
