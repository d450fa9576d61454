package record

// Reason says why a node may not take a call. It is empty if the node may.
type Reason string

// The reasons. Their values appear in JSON.
const (
	Unfit        Reason = "labels"
	TooSmall     Reason = "too_small"
	Paused       Reason = "paused"
	DiskFailed   Reason = "disk_failed"
	Avoided      Reason = "avoided"
	FailedBefore Reason = "failed_before"
	Leaving      Reason = "leaving"
	Headroom     Reason = "headroom"
)
