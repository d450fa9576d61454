package gateway

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/profile"
)

// profile serves GET /v1/profile/{kind}: a profile of this process, or of the node or coordinator that the query names.
func (g *Gateway) profile(w http.ResponseWriter, r *http.Request, _ caller) error {
	q := r.URL.Query()
	seconds, err := strconv.Atoi(cmp.Or(q.Get("seconds"), "10"))
	if err != nil {
		return fmt.Errorf("%w: seconds %.80q: want 1-%d", api.ErrInvalid, q.Get("seconds"), profile.MaxSeconds)
	}
	p := &wire.ProfilePull{Kind: r.PathValue("kind"), Seconds: seconds, Node: q.Get("node"), Replica: q.Get("coordinator")}
	b, err := g.deps.Zone.Profile(r.Context(), p)
	if err != nil {
		return err
	}
	resultHeaders(w.Header(), int64(len(b)), false)
	_, _ = w.Write(b) // fails only if the caller has left
	return nil
}
