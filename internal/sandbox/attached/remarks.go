package attached

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Remarks returns what "rubato doctor" says about the server: why it takes no calls, and which settings are guessed.
func (s *Server) Remarks() (out []wire.Remark) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.State()
	add := func(urgent bool, problem, fix string) {
		out = append(out, wire.Remark{Urgent: urgent, Problem: "model server " + state.URL + " " + problem, Fix: fix})
	}
	guess := func(problem, fix string) { // without the URL, so that doctor prints it once for all servers
		out = append(out, wire.Remark{Advice: true, Problem: "its model server does not report its " + problem, Fix: fix})
	}
	switch {
	case errors.Is(s.down, errNotPolled):
	case statusOf(s.down) == http.StatusUnauthorized || s.down == nil && s.keyRejected:
		add(true, "rejects the node's requests: the API key is missing or wrong",
			"Put the server's key in a file, set attach.api_key_file to it, and restart the node.")
	case s.down != nil:
		add(true, "is down: "+state.Down, "Start the server, or correct attach.url. Ollama accepts connections from "+
			"other machines only with OLLAMA_HOST=0.0.0.0.")
	case len(state.Models) == 0:
		add(false, "has no models", `Add one on its machine, for example with "ollama pull llama3.2".`)
	case state.Kind == api.ServerOllama:
		if s.cfg.MemoryMB == 0 {
			guess("memory, so the node estimates it from evictions",
				"Set attach.memory_mb (--attach URL,memory=24GB) to the memory of its GPUs, or to its free RAM if it has none.")
		}
		if s.cfg.Parallel == 0 {
			guess("parallelism, so each model gets 1 call at a time",
				"Set attach.parallel (--attach URL,parallel=4) to the server's OLLAMA_NUM_PARALLEL, which is 1 by default.")
		}
	case s.cfg.Parallel == 0 && s.inv.parallel == 0:
		guess(fmt.Sprintf("parallelism, so each model gets %d calls at a time", state.Parallel),
			"Set attach.parallel (--attach URL,parallel=4) to the calls that it runs at once, such as vLLM's --max-num-seqs.")
	}
	for _, text := range s.cfg.Aliases {
		if alias, model := splitAlias(text); s.down == nil && s.models[api.CanonicalModel(alias)].alias == "" {
			add(false, fmt.Sprintf("does not list the model %q, so the alias %q has no effect", model, alias),
				"Add the model to the server, or correct attach.aliases.")
		}
	}
	return out
}
