package sandbox

import (
	"context"
	"net/http"

	"github.com/rubato-faas/rubato/api"
)

// Store is the S3 store of one sandbox.
type Store struct {
	TLS bool
	// Hosts are the store's names and IP addresses in the sandbox, in lower case. The first is that of its URL. Others
	// stand for loopback. BUCKET.NAME belongs to the store, too.
	Hosts []string
	Port  uint16
	// CAFile has the certificates that the store needs besides the system's roots. It can be empty.
	CAFile string
	// Handler serves the sandbox's requests to the store.
	Handler http.Handler
}

// Links are the node's services for one sandbox. Each can be nil.
type Links struct {
	// Store is its S3 store. If the function's requests to it cannot be intercepted, the sandbox still starts, and its
	// Output receives the reason.
	Store *Store
	// Calls serves its requests below the URL in api.CallsURLVariable. It sees paths without that URL's.
	Calls http.Handler
}

// LinkStarter is a Runtime that can pass a sandbox's requests to the node's handlers.
type LinkStarter interface {
	// StartWith is Start with links.
	StartWith(ctx context.Context, fn *api.Function, artifact string, out Output, links Links) (Sandbox, error)
}

// NoteNoCache tells a function's log why its requests to its store do not pass the node's cache.
func (out Output) NoteNoCache(fn *api.Function, reason string) {
	if out != nil {
		out([]byte("rubato: no cache for the S3 store " + fn.S3 + ": " + reason + "\n"))
	}
}
