package zonesched

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// ModelServers is the state of attached model servers, as `rubato llm` shows it.
type ModelServers struct {
	// Servers are sorted by zone and node. More counts those beyond maxServerEntries.
	Servers []ServerView `json:"servers"`
	More    int          `json:"more"`
	// Queues has the models for which calls wait, sorted by zone and model.
	Queues []ModelQueue `json:"queues"`
}

// ServerView is one model server.
type ServerView struct {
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

// maxServerEntries limits the servers and models of one ModelServers, so that it fits into a message. Further servers
// are only counted.
const maxServerEntries = 8192

// ModelServers describes the zone's servers and queues. It does not look at other nodes.
func (z *Zone) ModelServers(now time.Time) ModelServers {
	var nodes []*node
	for _, p := range z.fleet.profiles {
		if slices.Contains(p.labels.Runs, api.RunsModels) {
			nodes = append(nodes, p.nodes...)
		}
	}
	slices.SortFunc(nodes, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
	v, entries := ModelServers{Servers: []ServerView{}, Queues: z.modelQueues(now)}, 0
	for _, n := range nodes {
		switch {
		case n.spec.server == nil || n.forgotten(now):
		case entries >= maxServerEntries:
			v.More++
		default:
			v.Servers, entries = append(v.Servers, z.serverView(n)), entries+1+len(n.spec.server.Models)
		}
	}
	return v
}

func (z *Zone) serverView(n *node) ServerView {
	s := n.spec.server
	v := ServerView{
		Node: n.name, Zone: z.cfg.Zone, State: n.state(), URL: s.URL, Kind: s.Kind, MemoryMB: s.MemoryMB,
		MemoryBasis: s.MemoryBasis, Parallel: s.Parallel, Models: []ModelOnServer{},
	}
	if !n.health.live { // its last report is stale
		return v
	}
	switch v.Down = s.Down; {
	case s.Down != "" && !n.health.draining:
		v.State = ServerDown
	case v.State == NodeLive:
		v.State = ServerUp
	}
	for i := range s.Models {
		m := n.modelView(&s.Models[i])
		v.Models, v.Running = append(v.Models, m), v.Running+m.Running
		if m.State != ModelAvailable {
			v.MemoryUsedMB += s.NeedMB(&s.Models[i])
		}
		if m.State == ModelLoaded {
			v.TokensPerS += float64(m.Running) * m.TokensPerS
		}
	}
	return v
}

func (n *node) modelView(m *api.ServedModel) ModelOnServer {
	v := ModelOnServer{Name: m.Name, State: ModelAvailable, MemoryMB: m.MemoryMB}
	if m.TokensPerS > 0 && m.TokensPerS < maxTokensPerS {
		v.TokensPerS = m.TokensPerS
	}
	h := n.fleet.holdings[api.ModelKey(m.Name)]
	s := n.sandbox(h)
	if !s.resident() {
		return v
	}
	if v.State = ModelLoading; s.servers > 0 {
		v.State = ModelLoaded
	}
	for _, r := range n.running {
		if r.h == h && !r.prewarm {
			v.Running++
		}
	}
	return v
}

// maxTokensPerS keeps sums of reported rates finite, as JSON requires. A higher rate counts as unknown.
const maxTokensPerS = 1e9

func (z *Zone) modelQueues(now time.Time) []ModelQueue {
	byModel := map[string]ModelQueue{}
	for _, l := range z.queue.lanes {
		if oldest := l.calls[0]; oldest.fn.model != "" {
			q := byModel[oldest.fn.model]
			byModel[oldest.fn.model] = ModelQueue{
				Zone: z.cfg.Zone, Model: oldest.fn.model, Waiting: q.Waiting + len(l.calls),
				LongestWaitMs: max(q.LongestWaitMs, ms(now.Sub(oldest.arrived))),
			}
		}
	}
	queues := make([]ModelQueue, 0, len(byModel))
	for _, model := range sortedKeys(byModel) {
		queues = append(queues, byModel[model])
	}
	return queues
}
