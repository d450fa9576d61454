package zoneview

import "github.com/rubato-faas/rubato/api"

// ModelServers is the state of attached model servers, as `rubato llm` shows it.
type ModelServers struct {
	// Servers are sorted by zone and node. More counts those that did not fit into the message.
	Servers []Server `json:"servers"`
	More    int      `json:"more"`
	// Queues has the models for which calls wait, sorted by zone and model.
	Queues []ModelQueue `json:"queues"`
}

// Server is one model server.
type Server struct {
	Node string `json:"node"`
	Zone string `json:"zone"`
	// State is ServerUp or ServerDown, or the state of its node if that is not NodeLive.
	State string `json:"state"`
	// URL, Kind, Down, MemoryMB, MemoryBasis and Parallel are those of api.ModelServer.
	URL         string `json:"url"`
	Kind        string `json:"kind,omitempty"`
	Down        string `json:"down,omitempty"`
	MemoryMB    int    `json:"memory_mb"`
	MemoryBasis string `json:"memory_basis,omitempty"`
	Parallel    int    `json:"parallel"`
	// MemoryUsedMB is what the models take that are loaded or loading.
	MemoryUsedMB int `json:"memory_used_mb"`
	Running      int `json:"running"` // calls
	// TokensPerS estimates its present output: each call of a loaded model counts with that model's rate.
	TokensPerS float64         `json:"tokens_per_s"`
	Models     []ModelOnServer `json:"models"`
	// Usage counts since the server's node has started.
	Usage []api.ModelUsage `json:"usage,omitempty"`
}

// States of a server whose node is live.
const (
	ServerUp   = "up"
	ServerDown = "down"
)

// ModelOnServer is one model of one server.
type ModelOnServer struct {
	Name     string `json:"name"`  // canonical
	State    string `json:"state"` // one of the states below
	MemoryMB int    `json:"memory_mb"`
	Running  int    `json:"running"` // calls, with those that wait for its load
	// TokensPerS is the recent output rate of one call; 0 if it is not known.
	TokensPerS float64 `json:"tokens_per_s"`
	// Parallel and Context are those of api.ServedModel.
	Parallel int `json:"parallel,omitempty"`
	Context  int `json:"context_length,omitempty"`
	// EjectedForMs is how much longer the model's calls go to other servers, because this one has failed them.
	EjectedForMs float64 `json:"ejected_for_ms,omitempty"`
}

// States of a model on a server.
const (
	ModelAvailable = "available" // the server can load it
	ModelLoading   = "loading"
	ModelLoaded    = "loaded"
)

// ModelQueue is the calls that wait in a zone for one model.
type ModelQueue struct {
	Zone          string  `json:"zone"`
	Model         string  `json:"model"`
	Waiting       int     `json:"waiting"`
	LongestWaitMs float64 `json:"longest_wait_ms"`
}
