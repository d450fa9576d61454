package attached

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// routerSlots is how many calls llama.cpp runs at once without --parallel.
	routerSlots = 4
	// routerInterval is how often a load asks a router whether it has completed.
	routerInterval = 100 * time.Millisecond
)

// openAIModel is an entry of /v1/models.
type openAIModel struct {
	ID      string
	OwnedBy string `json:"owned_by"`
	// The context length, as vLLM and other servers name it.
	MaxModelLen int `json:"max_model_len"`
	Context     int `json:"context_length"`
	// Meta is from llama.cpp, and Status from its router. Only loaded models have Meta there.
	Meta struct {
		Size    int64
		Context int `json:"n_ctx"`
	}
	Status any
}

// openAI inspects any server but Ollama.
func (in *inspector) openAI(ctx context.Context) (inventory, error) {
	inv := inventory{kind: api.ServerOpenAI, paths: api.ModelPaths}
	var list struct{ Data []openAIModel }
	if err := in.fetch(ctx, "/v1/models", nil, &list); err != nil || len(list.Data) == 0 {
		return inv, err
	}
	for _, m := range list.Data {
		inv.models = append(inv.models, listed{
			id: m.ID, copy: m.ID, bytes: m.Meta.Size, permanent: true, context: max(m.MaxModelLen, m.Context, m.Meta.Context),
		})
	}
	if inv.usageOnRequest = list.Data[0].OwnedBy == "vllm"; list.Data[0].OwnedBy != "llamacpp" {
		return inv, nil
	}
	var props struct {
		Role         string
		TotalSlots   int `json:"total_slots"`
		MaxInstances int `json:"max_instances"`
	}
	// llama.cpp lists its models without a key, so only this shows a wrong one.
	err := in.fetch(ctx, "/props", nil, &props)
	if status := statusOf(err); err != nil && (status == 0 || status == http.StatusUnauthorized) {
		return inv, err
	}
	if inv.parallel = props.TotalSlots; props.Role == "router" {
		inv.kind, inv.parallel, inv.maxLoaded = api.ServerRouter, routerSlots, max(props.MaxInstances, 0)
		inv.addRouterStates(list.Data)
	}
	return inv, nil
}

// addRouterStates adds what a router says about each of inv.models.
func (inv *inventory) addRouterStates(all []openAIModel) {
	inv.loaded = map[string]loadedCopy{}
	for i, entry := range all {
		m := &inv.models[i]
		m.permanent, m.bytes = false, max(m.bytes, 1) // a model without memory would not count for MaxLoaded
		status, _ := entry.Status.(map[string]any)
		args, _ := status["args"].([]any)
		if at := slices.Index(args, any("--parallel")); at >= 0 && at+1 < len(args) {
			m.parallel, _ = strconv.Atoi(fmt.Sprint(args[at+1]))
		}
		if state := status["value"]; state != "unloaded" { // a model that sleeps wakes up for a call
			loading := state != "loaded" && state != "sleeping"
			inv.loaded[m.copy] = loadedCopy{bytes: withBuffers(entry.Meta.Size), context: m.context, loading: loading}
		}
	}
}

// loadInRouter waits for the load, since the router responds before it begins.
func (s *Server) loadInRouter(ctx context.Context, m listed) error {
	err := s.client.fetch(ctx, "/models/load", map[string]string{"model": m.id}, new(struct{}))
	if err != nil && statusOf(err) != http.StatusBadRequest { // 400: it is loaded or loading already
		return err
	}
	for range tasks.Poll(ctx, routerInterval) {
		s.refresh(ctx)
		s.mu.Lock()
		l, exists := s.inv.loaded[m.copy]
		down := s.down
		s.mu.Unlock()
		switch {
		case down != nil:
			return down
		case !exists:
			return fmt.Errorf("%w %q: its process has exited; the server's log has the reason", errCannotLoad, m.id)
		case !l.loading:
			return nil
		}
	}
	return context.Cause(ctx)
}
