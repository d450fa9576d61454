package servertest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// loadedCopy is a model in the memory of an Ollama or a router.
type loadedCopy struct {
	Model       // as which it was loaded
	calls   int // in progress
	usedAt  time.Time
	expired bool // it is unloaded after its last call
}

func (m *Model) weights() string { return api.CanonicalModel(cmp.Or(m.From, m.Name)) }

// Add adds models, as "ollama pull" does.
func (s *Server) Add(models ...Model) {
	for _, m := range models {
		if s.kind == ollama && !strings.Contains(m.Name, ":") {
			m.Name += ":latest"
		}
		m.FileMB = cmp.Or(m.FileMB, 100)
		m.LoadedMB = cmp.Or(m.LoadedMB, m.FileMB+m.FileMB/5)
		s.locked(func() { s.models = append(s.models, m) })
	}
}

// Remove deletes a model, as "ollama rm" does.
func (s *Server) Remove(name string) {
	s.Unload(name)
	m, _ := s.find(name)
	s.locked(func() { s.models = slices.DeleteFunc(s.models, func(o Model) bool { return o == m }) })
}

// Load loads a model behind the node's back.
func (s *Server) Load(name string) {
	if m, ok := s.find(name); ok {
		s.locked(func() { s.loadLocked(m) })
	}
}

// Unload unloads a model behind the node's back, once its calls have completed.
func (s *Server) Unload(name string) {
	m, _ := s.find(name)
	s.locked(func() {
		if c := s.copyLocked(m); c != nil {
			c.expired = true
			s.sweepLocked()
		}
	})
}

// Loaded returns the canonical names of an Ollama's loaded models, sorted.
func (s *Server) Loaded() (names []string) {
	s.locked(func() {
		for _, c := range s.loaded {
			names = append(names, api.CanonicalModel(c.Name))
		}
	})
	slices.Sort(names)
	return names
}

func (s *Server) find(name string) (Model, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.models {
		if m.Name == name || s.kind == ollama && api.CanonicalModel(m.Name) == api.CanonicalModel(name) {
			return m, true
		}
	}
	return Model{}, false
}

func (s *Server) copyLocked(m Model) *loadedCopy {
	for _, c := range s.loaded {
		if c.weights() == m.weights() && c.Context == m.Context {
			return c
		}
	}
	return nil
}

// loadLocked makes m the most recently used model, and evicts what no longer fits.
func (s *Server) loadLocked(m Model) *loadedCopy {
	c := cmp.Or(s.copyLocked(m), &loadedCopy{Model: m})
	s.loaded = append(slices.DeleteFunc(s.loaded, func(o *loadedCopy) bool { return o == c }), c)
	c.usedAt = time.Now()
	totalMB := 0
	for _, o := range slices.Backward(s.loaded) {
		totalMB += o.LoadedMB
		replaced := s.kind == router || o.weights() == m.weights()
		o.expired = o != c && (o.expired || replaced || s.memoryMB > 0 && totalMB > s.memoryMB)
	}
	s.sweepLocked()
	return c
}

func (s *Server) sweepLocked() {
	s.loaded = slices.DeleteFunc(s.loaded, func(c *loadedCopy) bool { return c.expired && c.calls == 0 })
}

// request has the fields of all requests that name a model.
type request struct {
	Model     string
	KeepAlive any `json:"keep_alive"`
	Input     any
	Stream    bool
	MaxTokens int `json:"max_tokens"`
	MaxOutput int `json:"max_output_tokens"`
	Options   struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`
}

// decode returns a request and its model, or responds with an error.
func (s *Server) decode(w http.ResponseWriter, r *http.Request) (req request, m Model, ok bool) {
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		fail(w, r, http.StatusBadRequest, err.Error())
	} else if m, ok = s.find(req.Model); !ok {
		fail(w, r, http.StatusNotFound, fmt.Sprintf("model '%s' not found", req.Model))
	}
	return req, m, ok
}

// acquire loads a model for a request, and keeps it until release. If it returns nil, the request is over.
func (s *Server) acquire(w http.ResponseWriter, r *http.Request, m Model) (release func()) {
	var c *loadedCopy
	var onLoad func()
	var running *http.Server
	s.locked(func() { c, onLoad, running = s.copyLocked(m), s.onLoad, s.http })
	if s.kind == ollama && c == nil && onLoad != nil {
		onLoad()
	}
	switch {
	case m.Embedding && !strings.Contains(r.URL.Path, "/embed"):
		fail(w, r, http.StatusBadRequest, fmt.Sprintf("%q does not support generate", m.Name))
		return nil
	case s.kind == openAI, m.Cloud:
		return func() {}
	case c == nil && !s.pass(r.Context(), Loading):
		return nil
	case m.Broken:
		fail(w, r, http.StatusInternalServerError, "llama runner process has terminated: error loading model")
		return nil
	}
	s.locked(func() {
		if c = nil; s.http == running { // otherwise it was killed meanwhile
			c = s.loadLocked(m)
			c.calls++
		}
	})
	if c == nil {
		return nil
	}
	return func() {
		s.locked(func() {
			c.calls--
			s.sweepLocked()
		})
	}
}

func (s *Server) loadOrUnload(w http.ResponseWriter, r *http.Request) {
	req, m, ok := s.decode(w, r)
	switch {
	case !ok:
	case req.KeepAlive == 0.0:
		go func() {
			s.pass(context.Background(), Unloading)
			s.Unload(m.Name)
		}()
		respond(w, http.StatusOK, object{"done": true, "done_reason": "unload"})
	default:
		if release := s.acquire(w, r, m); release != nil {
			release()
			respond(w, http.StatusOK, object{"done": true, "done_reason": "load"})
		}
	}
}

func (m *Model) describe(mb int) object {
	return object{"name": m.Name, "size": mb << 20, "digest": fmt.Sprintf("%x", sha256.Sum256([]byte(m.Name)))}
}

func (s *Server) tags(w http.ResponseWriter, _ *http.Request) {
	list := []object{}
	s.locked(func() {
		for _, m := range s.models {
			entry := m.describe(m.FileMB)
			if list = append(list, entry); m.Cloud {
				entry["remote_host"] = "https://cloud.example"
			}
		}
	})
	respond(w, http.StatusOK, object{"models": list})
}

func (s *Server) ps(w http.ResponseWriter, r *http.Request) {
	var load chan struct{}
	s.locked(func() {
		if s.held[Loading] > 0 {
			load = s.holds[Loading]
		}
	})
	if load != nil && !tasks.Await(r.Context(), load) {
		return
	}
	list := []object{}
	s.locked(func() {
		for _, c := range s.loaded {
			entry := c.describe(c.LoadedMB)
			entry["expires_at"], entry["context_length"] = c.usedAt.Add(time.Hour), cmp.Or(c.Context, DefaultContext)
			list = append(list, entry)
		}
	})
	respond(w, http.StatusOK, object{"models": list})
}

func (s *Server) show(w http.ResponseWriter, r *http.Request) {
	_, m, ok := s.decode(w, r)
	if !ok {
		return
	}
	modelfile, capability := fmt.Sprintf("# FROM %s\n\nFROM /blobs/%s\n", m.Name, m.weights()), "completion"
	if m.Context > 0 {
		modelfile += fmt.Sprintln("PARAMETER num_ctx", m.Context)
	}
	if m.Embedding {
		capability = "embedding"
	}
	respond(w, http.StatusOK, object{
		"modelfile": modelfile, "capabilities": []string{capability}, "details": object{"family": m.Family},
	})
}
