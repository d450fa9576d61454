package record

// Code is the download that has brought a function's code to the node of a call, if the zone has ordered one.
type Code struct {
	// Source is the node that has sent it, or empty for the object store.
	Source string  `json:"source,omitempty"`
	MB     float64 `json:"mb"`
	TookMs float64 `json:"took_ms"`
}
