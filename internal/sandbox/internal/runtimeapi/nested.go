package runtimeapi

import (
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"strings"
)

// nestedRoute serves the requests with which a function calls other functions. Its path is a secret, since on the
// host network other sandboxes and web pages can connect to the server.
type nestedRoute struct {
	prefix  string
	handler http.Handler
}

// HandleNested passes all requests below the URL that it returns to h, without the URL's path.
func (s *Server) HandleNested(h http.Handler) (url string) {
	route := &nestedRoute{"/" + rand.Text(), h}
	s.nested.Store(route)
	return "http://" + s.listener.Addr().String() + route.prefix
}

// matches is false for a nil route.
func (n *nestedRoute) matches(r *http.Request) bool {
	p := r.URL.EscapedPath()
	return n != nil && subtle.ConstantTimeCompare([]byte(p[:min(len(p), len(n.prefix))]), []byte(n.prefix)) == 1
}

func (n *nestedRoute) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	http.StripPrefix(n.prefix, n.handler).ServeHTTP(relocated{w, n.prefix}, r)
}

// relocated puts the prefix in front of a path in the header Location, so that clients can follow it. The handler must
// call WriteHeader.
type relocated struct {
	http.ResponseWriter
	prefix string
}

func (w relocated) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "//") {
		w.Header().Set("Location", w.prefix+to)
	}
	w.ResponseWriter.WriteHeader(status)
}
