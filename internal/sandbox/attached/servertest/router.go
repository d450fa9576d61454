package servertest

import (
	"context"
	"net/http"
	"testing"
)

// RouterSlots is how many calls of a model a router runs at once.
const RouterSlots = 2

// Router starts a fake llama.cpp in router mode, which keeps one model loaded.
func Router(t testing.TB, models ...Model) *Server {
	s := start(t, router, models)
	s.SetSlots(RouterSlots)
	return s
}

// statusLocked describes a router's model in /v1/models.
func (s *Server) statusLocked(m Model) object {
	value := "unloaded"
	if s.loading[m.Name] {
		value = "loading"
	} else if s.copyLocked(m) != nil {
		value = "loaded"
	}
	return object{"value": value, "args": []string{"llama-server", "--parallel", "2"}}
}

// routerLoad responds before the load begins.
func (s *Server) routerLoad(w http.ResponseWriter, r *http.Request) {
	_, m, ok := s.decode(w, r)
	if !ok {
		return
	}
	var running bool
	s.locked(func() {
		if running = s.loading[m.Name] || s.copyLocked(m) != nil; !running {
			s.loading[m.Name] = true
		}
	})
	if running {
		fail(w, r, http.StatusBadRequest, "model is already running")
		return
	}
	go func() {
		s.pass(context.Background(), Loading)
		s.locked(func() {
			if s.loading[m.Name] && !m.Broken {
				s.loadLocked(m)
			}
			delete(s.loading, m.Name)
		})
	}()
	respond(w, http.StatusOK, object{"success": true})
}

func (s *Server) routerUnload(w http.ResponseWriter, r *http.Request) {
	if _, m, ok := s.decode(w, r); ok {
		s.locked(func() { delete(s.loading, m.Name) })
		s.Unload(m.Name)
		respond(w, http.StatusOK, object{"success": true})
	}
}
