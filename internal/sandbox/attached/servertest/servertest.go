// Package servertest has fake model servers for tests: an Ollama, a llama.cpp router, and a server like vLLM. They
// listen on loopback, and stop with their test. The contract tests of package attached hold the first two to the
// behaviour of real servers, which RealOllama and RealRouter start. A Server is safe for concurrent use.
//
// A completion is max_tokens times Word, or DefaultTokens times. Its system_fingerprint is the server's URL.
package servertest

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// Model is a model of a fake server.
type Model struct {
	// Name gets the tag ":latest" in an Ollama, if it has none.
	Name string
	// FileMB is the size of its file (default 100), and LoadedMB its memory when loaded (default: a fifth more).
	FileMB, LoadedMB int
	// From names the model whose weights it shares, and with the same Context its loaded copy.
	From string
	// Context is its num_ctx. Without one, it has DefaultContext.
	Context int
	// Family is its architecture in an Ollama.
	Family string
	// Embedding: it cannot generate text. Broken: it cannot be loaded. Cloud: Ollama forwards its calls.
	Embedding, Broken, Cloud bool
}

// DefaultContext is the context length of a model that sets none.
const DefaultContext = 2048

// kind is the program that a Server imitates.
type kind int

const (
	openAI kind = iota
	ollama
	router
)

// Request is a request that the server has received.
type Request struct {
	Method, Path string
	Header       http.Header
	Body         []byte
}

// Stage is a point at which Hold blocks requests.
type Stage int

// The stages.
const (
	Loading    Stage = iota // a model is not loaded yet; an Ollama's /api/ps blocks meanwhile
	Unloading               // the unload has its response, but the model is still listed
	Generating              // a call has no response yet
	Streaming               // a stream has sent its first chunk
	stages
)

// Server is a fake model server.
type Server struct {
	// URL stays the same after Restart.
	URL string

	t    testing.TB
	addr string
	kind kind

	mu       sync.Mutex
	http     *http.Server // nil while it is killed
	key      string
	memoryMB int
	slots    int
	models   []Model
	loaded   []*loadedCopy // the least recently used first
	requests []Request
	holds    [stages]chan struct{}
	held     [stages]int
	onLoad   func()
	loading  map[string]bool // a router's models
	failure  int             // see Fail
	cut      bool            // see CutStreams
}

// Ollama starts a fake Ollama with no model loaded.
func Ollama(t testing.TB, models ...Model) *Server { return start(t, ollama, models) }

// OpenAI starts a server whose models are always loaded, like vLLM.
func OpenAI(t testing.TB, models ...Model) *Server { return start(t, openAI, models) }

func start(t testing.TB, k kind, models []Model) *Server {
	t.Helper()
	ln, err := freeport.Listen()
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{URL: "http://" + ln.Addr().String(), t: t, addr: ln.Addr().String(), kind: k}
	s.loading = map[string]bool{}
	s.Add(models...)
	s.serve(ln)
	t.Cleanup(s.Kill)
	return s
}

func (s *Server) serve(ln net.Listener) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/models", s.listModels)
	for _, path := range api.ModelPaths {
		if s.kind != ollama || path != api.PathCountTokens && path != api.PathRerank {
			mux.HandleFunc("POST "+path, s.call)
		}
	}
	if s.kind == router {
		mux.HandleFunc("POST /models/load", s.routerLoad)
		mux.HandleFunc("POST /models/unload", s.routerUnload)
	}
	if s.kind == ollama {
		mux.HandleFunc("GET /api/tags", s.tags)
		mux.HandleFunc("GET /api/ps", s.ps)
		mux.HandleFunc("POST /api/show", s.show)
		mux.HandleFunc("POST /api/generate", s.loadOrUnload)
		mux.HandleFunc("POST /api/embed", s.loadOrUnload)
	} else {
		mux.HandleFunc("GET /props", s.props)
	}
	server := &http.Server{Handler: s.admit(mux)}
	s.locked(func() { s.http = server })
	go func() { _ = server.Serve(ln) }() // until Kill
}

// admit records requests, and checks their key.
func (s *Server) admit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		var key string
		s.locked(func() {
			if key = s.key; r.Method != http.MethodGet && r.URL.Path != "/api/show" {
				s.requests = append(s.requests, Request{r.Method, r.URL.RequestURI(), r.Header, body})
			}
		})
		if got := r.Header.Get("Authorization"); key != "" && got != "Bearer "+key {
			fail(w, r, http.StatusUnauthorized, "incorrect API key: "+got)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (s *Server) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Kill closes the listener and all connections, and forgets what is loaded. It is idempotent.
func (s *Server) Kill() {
	var server *http.Server
	s.locked(func() { server, s.http, s.loaded = s.http, nil, nil })
	if server != nil {
		_ = server.Close() // only the listener could fail
	}
}

// Restart kills the server if it runs, and starts it at the same address.
func (s *Server) Restart() {
	s.t.Helper()
	s.Kill()
	ln, err := net.Listen("tcp", s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.serve(ln)
}

// BaseURL returns URL.
func (s *Server) BaseURL() string { return s.URL }

// OnLoad makes the server call f when it begins to load a model. f may be nil.
func (s *Server) OnLoad(f func()) { s.locked(func() { s.onLoad = f }) }

// RequireKey makes the server reject requests without this API key.
func (s *Server) RequireKey(key string) { s.locked(func() { s.key = key }) }

// SetMemory makes an Ollama evict the least recently used models beyond this memory. 0 is no limit.
func (s *Server) SetMemory(mb int) { s.locked(func() { s.memoryMB = mb }) }

// SetSlots makes an OpenAI server act as a llama.cpp with n slots.
func (s *Server) SetSlots(n int) { s.locked(func() { s.slots = n }) }

// RetryAfter is the header Retry-After of the responses of Fail.
const RetryAfter = "30"

// Fail makes the server respond to all calls with a status, while it still lists its models. 0 ends that.
func (s *Server) Fail(status int) { s.locked(func() { s.failure = status }) }

// CutStreams makes streams end after their first token, without an error, as in Ollama when a model's process dies.
func (s *Server) CutStreams() { s.locked(func() { s.cut = true }) }

// Requests returns the loads, unloads and calls so far, without polls.
func (s *Server) Requests() (all []Request) {
	s.locked(func() { all = slices.Clone(s.requests) })
	return all
}

// Hold blocks requests at a stage until release is called, or they are canceled. release is idempotent.
func (s *Server) Hold(at Stage) (release func()) {
	hold := make(chan struct{})
	s.locked(func() { s.holds[at] = hold })
	release = sync.OnceFunc(func() { close(hold) })
	s.t.Cleanup(release)
	return release
}

// Held returns how many requests wait at a stage.
func (s *Server) Held(at Stage) (n int) {
	s.locked(func() { n = s.held[at] })
	return n
}

// pass waits while a stage is held. It returns false if ctx is done first.
func (s *Server) pass(ctx context.Context, at Stage) bool {
	var hold chan struct{}
	if s.locked(func() { hold = s.holds[at] }); hold == nil {
		return true
	}
	s.locked(func() { s.held[at]++ })
	defer s.locked(func() { s.held[at]-- })
	return tasks.Await(ctx, hold)
}

type object = map[string]any

func respond(w http.ResponseWriter, status int, doc object) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(doc) // the client may have left
}

// fail responds with an error in OpenAI's form, or in Ollama's on its own routes.
func fail(w http.ResponseWriter, r *http.Request, status int, message string) {
	if !strings.HasPrefix(r.URL.Path, "/api/") {
		respond(w, status, object{"error": object{"message": message, "type": "api_error"}})
	} else {
		respond(w, status, object{"error": message})
	}
}
