package manage

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// reach serves GET /v1/reach?revision=N: which zones have saved a change of a tenant, a token or an issuer.
func (a *adminRoutes) reach(r *http.Request, _ gateway.Caller) (any, error) {
	text := r.URL.Query().Get("revision")
	revision, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("%w: revision=%.40q: want the revision in the response of a change", api.ErrInvalid, text)
	}
	return a.zones.admin.Reach(r.Context(), revision)
}
