package nodeagent

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A node that represents a model server runs nothing else. A loaded model is its one sandbox there, and has no
// artifact. The server can load and unload models by itself, so its state wins over what the node expects. It also
// expires them.

// serverChanged applies the server's models, memory and slots.
func (n *Node) serverChanged(now time.Time, s *api.ModelServer, out []Action) []Action {
	n.server = s
	n.cfg.MemoryMB, n.cfg.Slots = s.MemoryMB, s.Slots()
	n.labels.Runs = []string{api.RunsModels}
	n.labels.Models = make([]string, len(s.Models)) // a new list, since reports share the old one
	for i := range s.Models {
		n.labels.Models[i] = s.Models[i].Name
	}
	for _, sb := range slices.Clone(n.pool.all) {
		if n.unloaded(sb) {
			out = n.dropSandbox(sb, out)
		} else if m := s.Find(sb.model); m != nil {
			sb.memMB, sb.concurrency = s.NeedMB(m), s.ParallelOf(m.Name)
		}
	}
	for i := range s.Models {
		if m := &s.Models[i]; m.Loaded && n.loaded(m.Name) == nil {
			sb := n.newModelSandbox(m)
			sb.begun, sb.up, sb.idleAt = true, true, now
			out = append(out, Action{Kind: ActAdopt, Sandbox: sb.id, Key: m.Name})
		}
	}
	return n.report(out)
}

// unloaded reports whether sb is an idle model that its server no longer has in memory.
func (n *Node) unloaded(sb *sandboxState) bool {
	if sb.model == "" || !sb.idle() {
		return false
	}
	m := n.server.Find(sb.model)
	return m == nil || !m.Loaded
}

// loaded returns the sandbox of a model that is loaded or loading, or nil.
func (n *Node) loaded(model string) *sandboxState {
	if found := n.pool.byFunction[api.ModelKey(model)]; len(found) > 0 {
		return found[0]
	}
	return nil
}

func (n *Node) newModelSandbox(m *api.ServedModel) *sandboxState {
	sb := n.newSandbox(api.ModelKey(m.Name), "")
	sb.model, sb.memMB, sb.concurrency = m.Name, n.server.NeedMB(m), n.server.ParallelOf(m.Name)
	return sb
}

// cannotRun returns why f cannot run on this node, or "".
func (n *Node) cannotRun(f *api.Function) string {
	switch {
	case n.server == nil && f.IsModel():
		return "the node has no model server"
	case n.server == nil:
		return n.cfg.Restrictions.Forbids(f)
	case !f.IsModel():
		return "the node runs only the models of its server"
	case n.server.Down != "":
		return "its model server is down: " + n.server.Down
	case n.server.Find(api.CanonicalModel(f.Model)) == nil:
		return "its server does not have the model"
	}
	return ""
}

// claimModel is claim for a model.
func (n *Node) claimModel(r *run, out []Action) ([]Action, bool) {
	m := n.server.Find(api.CanonicalModel(r.m.Fn.Model))
	if m == nil {
		return out, false
	}
	sb := n.loaded(m.Name)
	switch {
	case sb == nil && n.fitsBeside(m, func(s *sandboxState) bool { return !s.idle() }):
		for _, s := range slices.Clone(n.pool.all) {
			if n.server.Replaces(m, s.model) {
				out = n.dropSandbox(s, out)
			}
		}
		short := func() bool { return !n.fitsBeside(m, func(*sandboxState) bool { return true }) }
		out = n.evictWhile(short, r.m.Evict, nil, out)
		sb, r.start, r.joins = n.newModelSandbox(m), api.SandboxNone, false
	case sb != nil && n.free(sb, 0) > 0:
		r.start, r.joins = api.SandboxWarm, !sb.up
	default:
		return out, false
	}
	n.begin(sb, r)
	return out, true
}

// fitsBeside reports whether the server can load m, and keep the models that stay.
func (n *Node) fitsBeside(m *api.ServedModel, stays func(*sandboxState) bool) bool {
	memMB, copies := n.server.NeedMB(m), 1
	for _, s := range n.pool.all {
		if !stays(s) {
			continue
		}
		if n.server.Replaces(m, s.model) {
			return false
		}
		memMB, copies = memMB+s.memMB, copies+min(s.memMB, 1)
	}
	return memMB <= n.cfg.MemoryMB && (n.server.MaxLoaded == 0 || copies <= n.server.MaxLoaded)
}

// modelReport counts concurrency, as for a web server, but has the model's whole memory.
func (n *Node) modelReport(now time.Time, s *sandboxState) wire.SandboxReport {
	r := wire.SandboxReport{Function: s.fnKey, MemoryMB: s.memMB, Idle: n.free(s, 0)}
	if s.idle() {
		r.IdleMs = now.Sub(s.idleAt).Milliseconds()
	} else {
		r.Busy = max(len(s.runs)+len(s.after), 1)
	}
	if s.up {
		r.Servers = 1
	}
	if s.tagged {
		r.Tags = []uint32{s.tag}
	}
	return r
}

// gpuClock measures the GPU time that a call gets, in ms. It runs more slowly the more calls share the GPU.
type gpuClock struct {
	ms float64
	at time.Time
}

func (n *Node) advanceGPU(now time.Time) {
	models, calls := 0, 0
	for _, s := range n.pool.all {
		if k := len(s.runs) + len(s.after); s.up && k > 0 {
			models, calls = models+1, calls+k
		}
	}
	if calls > 0 {
		n.gpu.ms += msBetween(n.gpu.at, now) / api.Turns(models, calls)
	}
	n.gpu.at = now
}

// soloMs is wire.Completion.SoloMs for a call that began at the GPU time from. head may be nil.
func (n *Node) soloMs(from float64, head *api.HTTPResponse) float64 {
	if head != nil && head.Status >= 400 {
		return 0
	}
	return n.gpu.ms - from
}
