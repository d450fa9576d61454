package api

// A nested call is one that a function makes, to a function in its Extras.Calls.
const (
	// CallsURLVariable is the environment variable with the URL for nested calls.
	CallsURLVariable = "RUBATO_CALLS_URL"
	// MaxCallees limits Extras.Calls.
	MaxCallees = 64
	// MaxDepth limits Invocation.Depth, which stops cycles. A deeper nested call is rejected, and a deeper call of a
	// destination becomes a dead letter.
	MaxDepth = 16
	// LentShare is the share of a slot that a call keeps while it waits for a nested call.
	LentShare = 1
)

// Parent is the caller of a nested call. It never changes, so copies of the call share it.
type Parent struct {
	Function string `msgpack:"f" json:"function"` // its name; the tenant is that of the nested call
	// ID is the call that the function was working on. It is empty if the node cannot tell.
	ID string `msgpack:"i,omitempty" json:"id,omitempty"`
}

func (e *Extras) validateCalls(v *Validator, rt Runtime) {
	v.Require(len(e.Calls) == 0 || rt == RuntimeProcess, "calls: only for process functions")
	v.Require(len(e.Calls) <= MaxCallees, "calls with %d functions: want at most %d", len(e.Calls), MaxCallees)
	for _, name := range e.Calls[:min(len(e.Calls), MaxCallees)] {
		v.Require(CheckFunction(name) == nil,
			"calls %q: want the name of a function, without a tenant, version or alias", clip(name))
	}
}
