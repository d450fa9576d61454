package attached

import (
	"context"
	"net/http"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// inventory is what one poll has found.
type inventory struct {
	kind   string
	models []listed
	// loaded has the copies in memory, by listed.copy. With stale, the server has not listed them in time.
	loaded map[string]loadedCopy
	stale  bool
	// parallel is how many calls of a model llama.cpp runs at once; 0 for other servers.
	parallel  int
	maxLoaded int
	paths     []string // see api.ModelServer
	// usageOnRequest: a stream has token counts only if its request has stream_options.
	usageOnRequest bool
}

// listed is a model as its server lists it. Numbers are 0 if they are not known.
type listed struct {
	id    string
	alias string // the operator's name for it, if this entry is an alias
	bytes int64  // of its files
	// copy is equal for all models that share one loaded copy: aliases, and models that differ only in their prompts.
	copy string
	// permanent: it is neither loaded nor unloaded.
	permanent bool
	// See api.ServedModel.
	weights           string
	context, parallel int
}

type loadedCopy struct {
	bytes   int64
	context int
	expires time.Time // by the server's clock; zero if it does not say
	loading bool
}

// inspector reads a server's inventory. Only the goroutine that polls uses it.
type inspector struct {
	*client
	kind  string            // empty after an error, since another program may come up at the address
	shown map[string]listed // what Ollama has said about its models, by the digests of their manifests
}

func (in *inspector) inspect(ctx context.Context) (inv inventory, err error) {
	other := in.kind != "" && in.kind != api.ServerOllama
	if !other {
		inv, err = in.ollama(ctx)
	}
	// A server that fails or is unreachable may be an Ollama. One that only lacks Ollama's routes is not.
	if status := statusOf(err); other || in.kind == "" && status != 0 && status < http.StatusInternalServerError {
		inv, err = in.openAI(ctx)
	}
	if err != nil {
		inv = inventory{}
	}
	in.kind = inv.kind
	return inv, err
}
