package wire

// SandboxesPull asks a node for the sandboxes of all versions of a function.
type SandboxesPull struct {
	Function string `msgpack:"f"` // "tenant/name"
}

// MaxListedSandboxes limits a node's reply to SandboxesPull.
const MaxListedSandboxes = 64

// Sandboxes is the reply to SandboxesPull.
type Sandboxes struct {
	List []Sandbox `msgpack:"l" json:"sandboxes"`
	// Truncated means that a limit has left some out.
	Truncated bool `msgpack:"t,omitempty" json:"truncated"`
}

// Sandbox describes one sandbox. The scheduler that has asked for it sets Zone and Node.
type Sandbox struct {
	Zone    string       `msgpack:"-" json:"zone"`
	Node    string       `msgpack:"-" json:"node"`
	Version uint64       `msgpack:"v" json:"version"`
	State   SandboxPhase `msgpack:"s" json:"state"`
	Running int          `msgpack:"r" json:"running"` // calls in progress
	// AgeMs is the time since its start began, including the fetch of its code. IdleMs is 0 unless it is idle.
	AgeMs  int64 `msgpack:"a" json:"age_ms"`
	IdleMs int64 `msgpack:"i" json:"idle_ms"`
}

// SandboxPhase is what a sandbox is doing.
type SandboxPhase string

// Values of SandboxPhase.
const (
	SandboxStarting SandboxPhase = "starting"
	SandboxBusy     SandboxPhase = "busy"
	SandboxIdle     SandboxPhase = "idle"
	// SandboxDraining means that it is being replaced, and gets no further calls.
	SandboxDraining SandboxPhase = "draining"
)
