// Package attached is a node's client for a model server that an operator has attached: Ollama, llama.cpp, or any other
// server with OpenAI's API. It polls the server's state, loads and unloads models where that is possible, and forwards
// calls. It does not choose what to load or evict: nodeagent does, and noded calls this package.
//
// Models are named by api.CanonicalModel. A Server is safe for concurrent use.
package attached

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	pollInterval = time.Second
	// pollTimeout limits one poll. After that the server is down.
	pollTimeout = 5 * time.Second
	// lostAfter is how many polls in a row get no response before loads, and calls still waiting for a first byte, are
	// abandoned.
	lostAfter = 3
)

// Server is one attached server.
type Server struct {
	cfg       Config
	keepAlive time.Duration
	client    *client
	log       *slog.Logger
	tasks     *tasks.Group
	state     atomic.Pointer[api.ModelServer]
	changed   chan struct{}
	pollNow   chan struct{}

	mu sync.Mutex
	// From the last poll. While the server is down, it has no models.
	inv      inventory         // its map is never changed in place
	models   map[string]listed // by canonical name
	down     error
	nextPoll chan struct{} // closed when State reflects the next poll to start
	// reachable is canceled, and replaced, when the server is lost.
	reachable context.Context
	lose      context.CancelFunc
	copies    map[string]*copyState // by listed.copy
	limit     memoryLimit
	unloads   int              // begun so far
	usage     []api.ModelUsage // never changed in place
	// keyRejected: the last call got HTTP 401. Some servers list their models without a key.
	keyRejected bool
}

// New returns a server that is down until Run has reached it. Ollama keeps the models that it loads for keepAlive
// after their last call; 0 leaves that to the server.
func New(cfg Config, keepAlive time.Duration, log *slog.Logger) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	base, urlErr := ParseURL(cfg.URL)
	key, keyErr := cfg.key()
	if err := errors.Join(urlErr, keyErr); err != nil {
		return nil, fmt.Errorf("%w: attach: %w", api.ErrInvalid, err)
	}
	s := &Server{
		cfg: cfg, keepAlive: keepAlive, client: newClient(base.String(), key),
		log:   log.With("server", base.String()),
		tasks: tasks.NewGroup(), changed: make(chan struct{}, 1), pollNow: make(chan struct{}, 1),
		down: errNotPolled, nextPoll: make(chan struct{}), copies: map[string]*copyState{},
	}
	s.reachable, s.lose = context.WithCancel(context.Background())
	s.publishLocked()
	return s, nil
}

// NotPolled is api.ModelServer.Down until the first poll has a result.
const NotPolled = "the node has not reached it yet"

var errNotPolled = errors.New(NotPolled)

// State returns the current state. It includes the effect of each Load, Unload and call that has returned. The pointer
// changes only if the state does.
func (s *Server) State() *api.ModelServer { return s.state.Load() }

// Changed receives a value after State has changed.
func (s *Server) Changed() <-chan struct{} { return s.changed }

// Run polls the server until ctx is done. It leaves the models loaded. Load and calls work only while it runs.
func (s *Server) Run(ctx context.Context) {
	defer s.client.transport.CloseIdleConnections()
	defer s.tasks.Close()
	in := &inspector{client: s.client}
	for silent := 0; ctx.Err() == nil; {
		s.mu.Lock()
		done := s.nextPoll
		s.nextPoll = make(chan struct{})
		s.mu.Unlock()
		pollCtx, cancel := context.WithTimeoutCause(ctx, pollTimeout, fmt.Errorf("no response within %v", pollTimeout))
		inv, err := in.inspect(pollCtx)
		cancel()
		if silent++; err == nil || statusOf(err) != 0 {
			silent = 0
		}
		if ctx.Err() == nil {
			s.polled(inv, err, silent >= lostAfter)
		}
		close(done)
		select {
		case <-time.After(pollInterval):
		case <-s.pollNow:
		case <-ctx.Done():
		}
	}
}

func (s *Server) polled(inv inventory, err error, lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil && s.down != nil:
		s.log.Info("model server is up", "kind", inv.kind, "models", len(inv.models))
	case err != nil && (s.down == nil || errors.Is(s.down, errNotPolled)):
		s.log.Warn("model server is down; the node keeps polling it", "err", printable(err.Error()))
	}
	if s.down = err; err != nil {
		s.models, s.inv.loaded = nil, nil
	} else {
		s.adoptLocked(inv)
	}
	if lost {
		s.lose()
		s.reachable, s.lose = context.WithCancel(context.Background())
	}
	s.publishLocked()
}

// refresh waits until State is newer than this call. Polls run one after another, so none overwrites a later one.
func (s *Server) refresh(ctx context.Context) {
	s.mu.Lock()
	done := s.nextPoll
	s.mu.Unlock()
	tasks.Notify(s.pollNow)
	select {
	case <-done:
	case <-ctx.Done():
	case <-s.tasks.Ctx.Done():
	}
}

// requestContext returns the context of a request. Until detach is called, it is canceled with ctx, or if the server
// is lost: a machine that is switched off closes no connection.
func (s *Server) requestContext(ctx context.Context) (_ context.Context, cancel, detach func()) {
	s.mu.Lock()
	reachable := s.reachable
	s.mu.Unlock()
	request, cancelWith := context.WithCancelCause(context.WithoutCancel(ctx))
	cancel = func() { cancelWith(nil) }
	stopCtx := context.AfterFunc(ctx, cancel)
	stopLost := context.AfterFunc(reachable, func() { cancelWith(errors.New("it no longer responds")) })
	return request, cancel, func() { stopCtx(); stopLost() }
}

// unavailable returns why the server cannot run a model now, or nil.
func (s *Server) unavailable(model string) error {
	switch state := s.State(); {
	case state.Down != "":
		return fmt.Errorf("%w: the model server is down: %s", api.ErrUnavailable, state.Down)
	case state.Find(model) == nil:
		return fmt.Errorf("%w: the server no longer has the model %q", api.ErrUnavailable, model)
	}
	return nil
}

// failed returns the error of a request that another node may serve.
func failed(err error) error {
	return fmt.Errorf("%w: the model server failed: %s", api.ErrUnavailable, printable(err.Error()))
}
