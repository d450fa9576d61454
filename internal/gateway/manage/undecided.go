package manage

import (
	"context"
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/setting"
)

// decidedParam returns nil for a request without ?decided, such as one of an older client or a rollback.
func decidedParam(r *http.Request) (*bool, error) {
	if !r.URL.Query().Has("decided") {
		return nil, nil
	}
	decided, err := httpio.BoolParam(r, "decided")
	return &decided, err
}

// checkDecided asks the owner of a new function where it may run. Nobody else can know that it needs a device or a
// database at its site. A sender that does not know the question only gets a warning.
func (s *Functions) checkDecided(ctx context.Context, f *api.Function, decided *bool) (warnings []string, _ error) {
	hasChosen := decided != nil && *decided
	if hasChosen || len(f.Sites) > 0 {
		return nil, nil
	}
	if zones, _ := s.edgeZones(ctx, f.Tenant); len(zones) == 0 { // without the coordinators, the commit fails too
		return nil, nil
	}
	if decided == nil {
		return []string{fmt.Sprintf("calls of %s that arrive at an edge site may run at the hub. If the function needs a "+
			"device or data at its site, deploy it with --only-zone", f.Name)}, nil
	}
	if versions, err := s.zones.admin.History(ctx, f.ID()); err != nil || len(versions) > 0 { // this gateway may lag
		return nil, err
	}
	return nil, setting.Undecided(f.Name)
}

// edgeZones returns the zones at edge sites that a tenant has, within its limit on zones.
func (s *Functions) edgeZones(ctx context.Context, tenant string) ([]string, error) {
	zones, err := s.zones.admin.EdgeZones(ctx, tenant)
	return fanout.Only(zones...).Among(s.limits.Of(tenant).Zones).Names, err
}

// listEdgeZones serves GET /v1/edge-zones.
func (s *Functions) listEdgeZones(r *http.Request, c gateway.Caller) (any, error) {
	zones, err := s.edgeZones(r.Context(), c.Tenant)
	return append([]string{}, zones...), err
}
