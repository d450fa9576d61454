package servertest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

const (
	// Word is the text of each token.
	Word = " la"
	// DefaultTokens is the length of a completion without max_tokens.
	DefaultTokens = 4
	// Dimensions is the length of an embedding.
	Dimensions = 64
)

func (s *Server) listModels(w http.ResponseWriter, _ *http.Request) {
	list := []object{}
	s.locked(func() {
		for _, m := range s.models {
			entry, length := object{"id": m.Name, "object": "model", "owned_by": "llamacpp"}, cmp.Or(m.Context, DefaultContext)
			switch {
			case s.slots == 0:
				entry["owned_by"], entry["max_model_len"] = "vllm", length
			case s.kind != router || s.copyLocked(m) != nil:
				entry["meta"] = object{"size": m.FileMB << 20, "n_ctx": length}
			}
			if s.kind == router {
				entry["status"] = s.statusLocked(m)
			}
			list = append(list, entry)
		}
	})
	respond(w, http.StatusOK, object{"object": "list", "data": list})
}

func (s *Server) props(w http.ResponseWriter, r *http.Request) {
	var slots int
	if s.locked(func() { slots = s.slots }); slots == 0 {
		http.NotFound(w, r)
		return
	}
	if s.kind == router {
		respond(w, http.StatusOK, object{"role": "router", "max_instances": 1})
		return
	}
	respond(w, http.StatusOK, object{"total_slots": slots})
}

func (s *Server) call(w http.ResponseWriter, r *http.Request) {
	req, m, ok := s.decode(w, r)
	if !ok {
		return
	}
	release := s.acquire(w, r, m)
	if release == nil {
		return
	}
	defer release()
	var failure int
	s.locked(func() { failure = s.failure })
	tokens := cmp.Or(max(req.MaxTokens, req.MaxOutput, 0), DefaultTokens)
	switch {
	case !s.pass(r.Context(), Generating):
	case failure != 0:
		w.Header().Set("Retry-After", RetryAfter)
		fail(w, r, failure, "the engine has failed")
	case r.URL.Path == api.PathEmbeddings:
		embed(w, &req)
	case r.URL.Path == api.PathCountTokens:
		respond(w, http.StatusOK, object{"input_tokens": 1})
	case r.URL.Path == api.PathRerank:
		respond(w, http.StatusOK, object{"results": []object{{"index": 0, "relevance_score": 1}}, "usage": usage(0)})
	case req.Stream:
		s.stream(w, r, s.generate(r, &req, min(tokens, maxWhole)), tokens)
	default:
		respond(w, http.StatusOK, s.generate(r, &req, tokens).whole)
	}
}

// maxWhole limits the tokens in the summary of a stream. Tests ask for endless streams, and cancel them.
const maxWhole = 1 << 10

func (s *Server) stream(w http.ResponseWriter, r *http.Request, out output, tokens int) {
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(events ...event) bool {
		var text []byte
		for _, e := range events {
			if name, ok := e["type"]; ok {
				text = fmt.Appendf(text, "event: %s\n", name)
			}
			data, _ := json.Marshal(e) // has only strings and numbers
			text = fmt.Appendf(text, "data: %s\n\n", data)
		}
		_, err := w.Write(text)
		return err == nil && http.NewResponseController(w).Flush() == nil
	}
	var cut bool
	s.locked(func() { cut = s.cut })
	if !send(append(out.head, out.token)...) || !s.pass(r.Context(), Streaming) || cut {
		return
	}
	for range tokens - 1 {
		if !send(out.token) {
			return
		}
	}
	if send(out.tail...) && out.head == nil {
		_, _ = fmt.Fprint(w, "data: [DONE]\n\n") // the client may have left
	}
}

func embed(w http.ResponseWriter, req *request) {
	inputs, _ := req.Input.([]any)
	list := make([]object, max(len(inputs), 1))
	for i := range list {
		list[i] = object{"object": "embedding", "index": i, "embedding": slices.Repeat([]float64{0.125}, Dimensions)}
	}
	respond(w, http.StatusOK, object{"object": "list", "model": req.Model, "data": list, "usage": usage(0)})
}
