package attached

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/tasks"
)

// defaultParallel is for servers that do not report it, other than Ollama. vLLM batches far more calls.
const defaultParallel = 8

// copyState is what the node knows about one set of weights, which all its aliases share.
type copyState struct {
	measuredMB int // when it was last loaded; 0 if never
	// holder is the alias that counts with the memory of the loaded copy: the one that was used last.
	holder    string
	calls     int  // and loads, in progress
	unloading bool // it counts as unloaded, although the server may still list it
	rate      rate
}

// updateCopiesLocked brings copies in line with a new inventory.
func (s *Server) updateCopiesLocked() {
	copies, totalMB := map[string]*copyState{}, 0
	for _, m := range s.inv.models {
		copies[m.weights] = cmp.Or(s.copies[m.weights], new(copyState))
	}
	for weights, l := range s.inv.loaded {
		totalMB += megabytes(l.bytes)
		if c := copies[weights]; c != nil {
			c.measuredMB, c.holder = megabytes(l.bytes), cmp.Or(c.holder, l.name)
		}
	}
	s.copies, s.limit.peakMB = copies, max(s.limit.peakMB, totalMB)
}

// findLocked returns a model and its copy, or nil if the server does not list it.
func (s *Server) findLocked(model string) (listed, *copyState) {
	for _, m := range s.inv.models {
		if api.CanonicalModel(m.id) == model {
			return m, s.copies[m.weights]
		}
	}
	return listed{}, nil
}

// use marks a model's copy as in use until release is called. c is nil if the server does not list the model.
func (s *Server) use(model string) (c *copyState, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, c = s.findLocked(model); c == nil {
		return nil, func() {}
	}
	if c.calls++; c.holder != model {
		c.holder = model
		s.publishLocked()
	}
	return c, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.calls--
	}
}

// publishLocked updates State.
func (s *Server) publishLocked() {
	state := &api.ModelServer{
		URL: s.client.base, Kind: s.inv.kind, Models: s.modelsLocked(),
		Parallel: cmp.Or(s.cfg.Parallel, s.inv.slots, defaultParallel),
	}
	if s.down != nil {
		state.Down = s.client.printable(s.down.Error())
	}
	for _, m := range state.Models {
		state.MemoryMB += m.MemoryMB
	}
	if s.inv.kind != api.ServerOpenAI {
		state.Parallel = cmp.Or(s.cfg.Parallel, 1)
		state.MemoryMB = cmp.Or(s.cfg.MemoryMB, s.limit.estimateMB(time.Now()), state.MemoryMB)
	}
	state.MemoryMB = max(state.MemoryMB, 1)
	if !reflect.DeepEqual(state, s.state.Load()) {
		s.state.Store(state)
		tasks.Notify(s.changed)
	}
}

// modelsLocked leaves out models with invalid names, and those beyond api.MaxModels.
func (s *Server) modelsLocked() []api.ServedModel {
	byName, holders := map[string]api.ServedModel{}, map[*copyState]string{}
	for _, l := range s.inv.models {
		name, c := api.CanonicalModel(l.id), s.copies[l.weights]
		if _, seen := byName[name]; seen || api.CheckModel(l.id) != nil || len(byName) == api.MaxModels {
			continue
		}
		// Until it is measured, a fifth is added for the context and buffers.
		m := api.ServedModel{
			Name: name, ID: l.id, MemoryMB: cmp.Or(c.measuredMB, megabytes(l.bytes+l.bytes/5)), TokensPerS: c.rate.perSecond(),
		}
		_, loaded := s.inv.loaded[l.weights]
		m.Loaded = s.inv.kind == api.ServerOpenAI || loaded && !c.unloading
		if byName[name] = m; holders[c] == "" || name == c.holder {
			holders[c] = name
		}
	}
	for _, l := range s.inv.models {
		if m := byName[api.CanonicalModel(l.id)]; m.Loaded && m.ID == l.id && m.Name != holders[s.copies[l.weights]] {
			m.MemoryMB = 0
			byName[m.Name] = m
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b api.ServedModel) int { return strings.Compare(a.Name, b.Name) })
}

// maxModelBytes bounds what a server can claim, so that sums do not overflow.
const maxModelBytes = 1 << 42

// megabytes rounds up, so that 0 stays what is not known.
func megabytes(bytes int64) int { return int((min(max(bytes, 0), maxModelBytes) + 1<<20 - 1) >> 20) }

// memoryLimit estimates the memory of an Ollama without memory_mb. At first there is no limit, and Ollama evicts by
// itself, which is safe. Once a load has pushed out another model, the limit is the most that was ever loaded at once,
// and the scheduler chooses the victims.
type memoryLimit struct {
	peakMB    int
	pushedOut time.Time
}

// estimateTTL is how long an eviction limits the memory. The estimate can be too low, and only loads beyond it show that.
const estimateTTL = 15 * time.Minute

// estimateMB returns 0 for no limit.
func (l *memoryLimit) estimateMB(now time.Time) int {
	if now.Sub(l.pushedOut) >= estimateTTL {
		return 0
	}
	return l.peakMB
}
