package zonesched

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// maxServerEntries limits the servers and models of one ModelServers, so that it fits into a message. Further servers
// are only counted.
const maxServerEntries = 8192

// ModelServers describes the zone's servers and queues. It does not look at other nodes.
func (in *Inspector) ModelServers(now time.Time) zoneview.ModelServers {
	var nodes []*node
	for _, p := range in.fleet.profiles {
		if slices.Contains(p.labels.Runs, api.RunsModels) {
			nodes = append(nodes, p.nodes...)
		}
	}
	slices.SortFunc(nodes, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
	v, entries := zoneview.ModelServers{Servers: []zoneview.Server{}, Queues: in.modelQueues(now)}, 0
	for _, n := range nodes {
		switch s := n.spec.server; {
		case s == nil || n.forgotten(now):
		case entries >= maxServerEntries:
			v.More++
		default:
			v.Servers, entries = append(v.Servers, in.serverView(now, n)), entries+1+len(s.Models)+len(s.Usage)
		}
	}
	return v
}

func (in *Inspector) serverView(now time.Time, n *node) zoneview.Server {
	s := n.spec.server
	v := zoneview.Server{
		Node: n.name, Zone: in.cfg.Zone, State: n.state(), URL: s.URL, Kind: s.Kind, MemoryMB: s.MemoryMB,
		MemoryBasis: s.MemoryBasis, Parallel: s.Parallel, Models: []zoneview.ModelOnServer{}, Usage: s.Usage,
	}
	if !n.health.live { // its last report is stale
		return v
	}
	switch v.Down = s.Down; {
	case s.Down != "" && !n.health.draining:
		v.State = zoneview.ServerDown
	case v.State == zoneview.NodeLive:
		v.State = zoneview.ServerUp
	}
	for i := range s.Models {
		m := n.modelView(now, &s.Models[i])
		v.Models, v.Running = append(v.Models, m), v.Running+m.Running
		if m.State != zoneview.ModelAvailable {
			v.MemoryUsedMB += s.NeedMB(&s.Models[i])
		}
		if m.State == zoneview.ModelLoaded {
			v.TokensPerS += float64(m.Running) * m.TokensPerS
		}
	}
	return v
}

func (n *node) modelView(now time.Time, m *api.ServedModel) zoneview.ModelOnServer {
	v := zoneview.ModelOnServer{
		Name: m.Name, State: zoneview.ModelAvailable, MemoryMB: m.MemoryMB, Parallel: m.Parallel, Context: m.Context,
	}
	if m.TokensPerS > 0 && m.TokensPerS < maxTokensPerS {
		v.TokensPerS = m.TokensPerS
	}
	h := n.fleet.holdings[api.ModelKey(m.Name)]
	if h != nil && h.fn != nil && h.fn.avoids(now, n) {
		v.EjectedForMs = ms(h.fn.outliers[n].until.Sub(now))
	}
	s := n.sandbox(h)
	if !s.resident() {
		return v
	}
	if v.State = zoneview.ModelLoading; s.servers > 0 {
		v.State = zoneview.ModelLoaded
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

func (in *Inspector) modelQueues(now time.Time) []zoneview.ModelQueue {
	byModel := map[string]zoneview.ModelQueue{}
	for _, l := range in.queue.lanes {
		if oldest := l.calls[0]; oldest.fn.model != "" {
			q := byModel[oldest.fn.model]
			byModel[oldest.fn.model] = zoneview.ModelQueue{
				Zone: in.cfg.Zone, Model: oldest.fn.model, Waiting: q.Waiting + len(l.calls),
				LongestWaitMs: max(q.LongestWaitMs, ms(now.Sub(oldest.arrived))),
			}
		}
	}
	queues := make([]zoneview.ModelQueue, 0, len(byModel))
	for _, model := range sortedKeys(byModel) {
		queues = append(queues, byModel[model])
	}
	return queues
}

// Models returns the models of the servers in service, by name. Each has the shortest context that is known.
func (in *Inspector) Models() []api.ServedModel {
	byName := map[string]api.ServedModel{}
	for _, p := range in.fleet.profiles {
		if len(p.labels.Models) == 0 {
			continue
		}
		for _, n := range p.nodes {
			if !n.health.serves() || n.spec.server == nil {
				continue
			}
			for _, m := range n.spec.server.Models {
				m.Loaded, m.Context = m.Loaded || byName[m.Name].Loaded, api.ShorterContext(m.Context, byName[m.Name].Context)
				byName[m.Name] = m
			}
		}
	}
	models := make([]api.ServedModel, 0, len(byName))
	for _, name := range sortedKeys(byName) {
		models = append(models, byName[name])
	}
	return models
}

// Reachable returns the other zones to which a call of a model may go now, by name.
func (in *Inspector) Reachable(now time.Time) (zones []string) {
	for _, g := range in.peers.byName {
		if now.Before(g.forAll) && in.peers.reachable(g, &api.Invocation{}) {
			zones = append(zones, g.from)
		}
	}
	return zones
}
