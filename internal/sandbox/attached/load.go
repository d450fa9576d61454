package attached

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

const (
	// unloadTimeout limits the wait for a model to unload. Direct callers can keep it in use; it then counts as loaded
	// again.
	unloadTimeout  = 10 * time.Second
	unloadInterval = 50 * time.Millisecond
)

// errCannotLoad means that the model is the cause, and not the server.
var errCannotLoad = fmt.Errorf("%w: the server cannot load the model", api.ErrFunction)

// Load loads a model, after pending unloads have completed. If the server cannot load it, the error wraps
// api.ErrFunction; if the server is the cause, api.ErrUnavailable.
func (s *Server) Load(ctx context.Context, model string) (sandbox.Sandbox, error) {
	for s.unloading() && ctx.Err() == nil {
		tasks.Sleep(ctx, unloadInterval)
	}
	s.refresh(ctx) // so that only this load can explain a model that is gone afterwards
	m, c, release := s.use(model)
	defer release()
	s.mu.Lock()
	before, unloads := s.inv, s.unloads
	s.mu.Unlock()
	var err error
	if c != nil && !m.permanent {
		err = s.load(ctx, before.kind, m)
		s.refresh(ctx)
	}
	switch cause := cmp.Or(sandbox.StopError(ctx), s.unavailable(model)); {
	case cause != nil:
		return nil, cause
	case errors.Is(err, errCannotLoad):
		return nil, err
	case err != nil:
		return nil, failed(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.assumeLocked(m, true); s.unloads == unloads && !before.stale {
		s.limit.notePushedOut(time.Now(), before.loaded, s.inv.loaded)
	}
	s.publishLocked()
	return s.Model(model), nil
}

func (s *Server) load(ctx context.Context, kind string, m listed) error {
	request, cancel, detach := s.requestContext(ctx)
	defer cancel()
	defer detach()
	if kind != api.ServerRouter {
		return s.loadInOllama(request, m)
	}
	err := s.loadInRouter(request, m)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		// A router can miss that the model's process has exited. The model then keeps its place until it is unloaded.
		s.unloadOrWarn(kind, m)
	}
	return err
}

// assumeLocked applies the node's own load or unload, if the server does not say what is loaded.
func (s *Server) assumeLocked(m listed, loaded bool) {
	if !s.inv.stale || m.permanent {
		return
	}
	next := map[string]loadedCopy{}
	if maps.Copy(next, s.inv.loaded); loaded {
		next[m.copy] = s.inv.loaded[m.copy]
	} else {
		delete(next, m.copy)
	}
	s.inv.loaded = next
}

// Unload evicts a model. It does not block: State shows the model as unloaded at once, and Load waits until it is gone.
// A copy stays if another alias has used it since, or still does.
func (s *Server) Unload(model string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, c := s.findLocked(model)
	_, loaded := s.inv.loaded[m.copy]
	if !loaded || c == nil || c.unloading || c.calls > 0 || c.holder != model {
		return
	}
	c.unloading = true
	s.unloads++
	s.publishLocked()
	kind := s.inv.kind
	s.tasks.Go(func() {
		s.unloadOrWarn(kind, m)
		s.mu.Lock()
		defer s.mu.Unlock()
		c.unloading = false
		s.publishLocked()
	})
}

func (s *Server) unloadOrWarn(kind string, m listed) {
	if err := s.unload(kind, m); err != nil && s.tasks.Ctx.Err() == nil {
		s.log.Warn("cannot unload a model", "model", m.id, "err", printable(err.Error()))
	}
}

// unload waits until the model is gone, since servers respond before that.
func (s *Server) unload(kind string, m listed) error {
	ctx, cancel := context.WithTimeout(s.tasks.Ctx, unloadTimeout)
	defer cancel()
	path, request := "/api/generate", ollamaLoad{m.id, new(0.0)}
	if kind == api.ServerRouter {
		path, request.KeepAlive = "/models/unload", nil
	}
	if err := s.client.fetch(ctx, path, request, new(struct{})); err != nil {
		return err
	}
	for range tasks.Poll(ctx, unloadInterval) {
		s.refresh(ctx)
		s.mu.Lock()
		s.assumeLocked(m, false)
		_, loaded := s.inv.loaded[m.copy]
		s.mu.Unlock()
		if !loaded {
			return nil
		}
	}
	return fmt.Errorf("it is still in use after %v", unloadTimeout)
}

func (s *Server) unloading() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.copies {
		if c.unloading {
			return true
		}
	}
	return false
}
