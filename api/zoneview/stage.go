package zoneview

import "time"

// StageState says what has become of a staged version.
type StageState string

// The states of a staged version. All but the first are final.
const (
	StageStarting StageState = "starting"
	StageReady    StageState = "ready"   // at least one sandbox is up, and no more will start
	StageFailed   StageState = "failed"  // a sandbox did not start, and the function is the cause
	StageSkipped  StageState = "skipped" // the zone cannot tell
)

// Stage is the state of a staged version in one zone.
type Stage struct {
	State   StageState `json:"state"`
	Started int        `json:"started"` // sandboxes
	// Copying, with StageStarting: the zone's site does not have the version's code yet.
	Copying bool `json:"copying,omitempty"`
	// Home, with StageSkipped: this sibling will get the version's calls, and should start it.
	Home string `json:"home,omitempty"`
	// Warning says why calls may fail in a sandbox that counts as started.
	Warning string `json:"warning,omitempty"`
	// Reason says why it failed or was skipped. Node is where it failed, and Output what it printed last.
	Reason string `json:"reason,omitempty"`
	Node   string `json:"node,omitempty"`
	Output string `json:"output,omitempty"`
}

// StageTimeout is how long a deployment may wait for its sandboxes. Nodes limit the start itself; this limit includes
// fetching and unpacking.
const StageTimeout = 5 * time.Minute
