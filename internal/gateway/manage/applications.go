package manage

import (
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// remoteRecords serves GET /v1/applications/{name}/remote-records.
func (m *API) remoteRecords(r *http.Request, c gateway.Caller) (any, error) {
	app := r.PathValue("name")
	if err := api.CheckName("app", app); err != nil {
		return nil, err
	}
	keys, missing := m.admin.zones.admin.ApplyRecords(r.Context(), m.Gateway.Deps.Place.Name(), c.Tenant, app)
	return client.RemoteRecords{Keys: keys, Missing: missing}, nil
}
