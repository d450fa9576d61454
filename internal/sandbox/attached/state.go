package attached

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// defaultParallel is for servers that do not report it, other than Ollama. vLLM batches far more calls.
const defaultParallel = 8

// copyState is what the node knows about one copy of a model, which all its aliases share.
type copyState struct {
	// From when it was last loaded; 0 if never.
	measuredMB, context int
	// holder is the most recently used alias. The loaded copy's memory is attributed to it, and none to the others.
	holder    string
	calls     int  // and loads, in progress
	unloading bool // it counts as unloaded, although the server may still list it
	rate      rate
}

// adoptLocked applies a new inventory. It skips models with invalid or duplicate names, and those beyond api.MaxModels.
func (s *Server) adoptLocked(inv inventory) {
	if inv.stale {
		inv.loaded = s.inv.loaded
	}
	s.inv, s.models = inv, map[string]listed{}
	copies, totalMB := map[string]*copyState{}, 0
	for _, m := range slices.Concat(s.aliasesOf(inv.models), inv.models) {
		id := cmp.Or(m.alias, m.id)
		name := api.CanonicalModel(id)
		if _, seen := s.models[name]; !seen && api.CheckModel(id) == nil && len(s.models) < api.MaxModels {
			s.models[name], copies[m.copy] = m, cmp.Or(s.copies[m.copy], new(copyState))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.models)) {
		key := s.models[name].copy
		c := copies[key]
		if s.models[c.holder].copy != key {
			c.holder = name
		}
		l := inv.loaded[key]
		c.measuredMB, c.context = cmp.Or(megabytes(l.bytes), c.measuredMB), cmp.Or(l.context, c.context)
	}
	for _, l := range inv.loaded {
		totalMB += megabytes(l.bytes)
	}
	s.copies, s.limit.peakMB = copies, max(s.limit.peakMB, totalMB)
}

// aliasesOf returns an entry for each of the operator's aliases whose model is listed.
func (s *Server) aliasesOf(models []listed) (out []listed) {
	for _, text := range s.cfg.Aliases {
		alias, model := splitAlias(text)
		name := api.CanonicalModel(model)
		if i := slices.IndexFunc(models, func(m listed) bool { return api.CanonicalModel(m.id) == name }); i >= 0 {
			out = append(out, models[i])
			out[len(out)-1].alias = alias
		}
	}
	return out
}

// findLocked returns a model and its copy, or nil if the server does not list it.
func (s *Server) findLocked(model string) (listed, *copyState) {
	if m, ok := s.models[model]; ok {
		return m, s.copies[m.copy]
	}
	return listed{}, nil
}

// use marks a model's copy as in use until release is called. c is nil if the server does not list the model.
func (s *Server) use(model string) (m listed, c *copyState, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m, c = s.findLocked(model); c == nil {
		return m, nil, func() {}
	}
	if c.calls++; c.holder != model {
		c.holder = model
		s.publishLocked()
	}
	return m, c, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.calls--
	}
}

// publishLocked updates State.
func (s *Server) publishLocked() {
	state := &api.ModelServer{
		URL: s.client.base, Kind: s.inv.kind, Models: s.modelsLocked(), MemoryBasis: api.MemoryUnknown, Usage: s.usage,
		MaxLoaded: s.inv.maxLoaded, Paths: s.inv.paths, Stamp: stampOf(s.inv.loaded),
		Parallel: cmp.Or(s.cfg.Parallel, validParallel(s.inv.parallel), defaultParallel),
	}
	if s.down != nil {
		state.Down = printable(s.down.Error())
	}
	for _, m := range state.Models {
		state.MemoryMB += m.MemoryMB
	}
	if s.inv.kind == api.ServerOllama || s.inv.kind == "" {
		state.Parallel = cmp.Or(s.cfg.Parallel, 1)
	}
	switch mb := s.limit.estimateMB(time.Now()); {
	case s.inv.kind == api.ServerOpenAI:
	case s.cfg.MemoryMB > 0:
		state.MemoryMB, state.MemoryBasis = s.cfg.MemoryMB, ""
	case mb > 0:
		state.MemoryMB, state.MemoryBasis = mb, api.MemoryEstimated
	}
	state.MemoryMB = max(state.MemoryMB, 1)
	if !reflect.DeepEqual(state, s.state.Load()) {
		s.state.Store(state)
		tasks.Notify(s.changed)
	}
}

func (s *Server) modelsLocked() (models []api.ServedModel) {
	for _, name := range slices.Sorted(maps.Keys(s.models)) {
		l, c := s.findLocked(name)
		state, loaded := s.inv.loaded[l.copy]
		m := api.ServedModel{
			Name: name, ID: cmp.Or(l.alias, l.id), Loaded: l.permanent || loaded && !state.loading && !c.unloading,
			TokensPerS: c.rate.perSecond(), Parallel: validParallel(l.parallel), Weights: l.weights,
			Context: max(cmp.Or(c.context, l.context), 0),
		}
		if !m.Loaded || name == c.holder {
			m.MemoryMB = cmp.Or(c.measuredMB, megabytes(withBuffers(l.bytes)))
		}
		models = append(models, m)
	}
	return models
}

// validParallel bounds what a server can claim.
func validParallel(n int) int { return min(max(n, 0), api.MaxRunning) }
