package gateway

import (
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hosts"
)

// publicHostRoute is what a proxy asks before it obtains a certificate for a name, as Caddy's on-demand TLS does. Any
// TLS handshake can cause a request, so it reads only memory, and counts for no tenant. It needs no token, because
// anybody can find out as much by calling the function.
const publicHostRoute = "GET /v1/public-host"

// errNoPublicHost is the same for private functions and for those that do not exist.
var errNoPublicHost = fmt.Errorf("%w: no public function has this host name", api.ErrNotFound)

func (u *functionURLs) servePublicHost(w http.ResponseWriter, r *http.Request) {
	id, name := newRequestID(w, r, ""), r.URL.Query().Get("domain")
	switch err := u.finder.Ready(); {
	case name == "":
		writeError(w, id, fmt.Errorf("%w: want a host name in the query, like ?domain=shop.fn.example.com", api.ErrInvalid))
	case err != nil:
		writeError(w, id, err)
	case !u.isPublicHost(name):
		writeError(w, id, errNoPublicHost)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}

// isPublicHost reports whether a name is that of a public function or alias. Each name that passes can cost a
// certificate, so a stranger must not be able to make up further ones. That excludes ports, capitals and a trailing
// dot, and version numbers in the wildcard domain: 3, 03 and 003 are one version, and each release adds one.
func (u *functionURLs) isPublicHost(name string) bool {
	if hosts.CheckDomain(name) != nil || !u.names.has(name) {
		return false
	}
	t, err := u.names.target(name)
	if _, isVersion := api.ParseVersion(t.qualifier); err != nil || isVersion && u.names.inDomain(name) {
		return false
	}
	fn, _ := u.finder.version(t.tenant+"/"+t.name, t.qualifier)
	return fn.IsPublic()
}
