package manage

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// fleetRoutes serves /v1/machines, /v1/revocations and /v1/sites.
type fleetRoutes struct {
	finder   gateway.Finder
	store    gateway.AccessStore
	admin    *admin.Client
	accounts *accounts
}

// machines serves GET /v1/machines.
func (s *fleetRoutes) machines(r *http.Request, _ gateway.Caller) (any, error) {
	all, missing, err := s.admin.SurveyMachines(r.Context(), r.URL.Query().Get("nodes") == "true")
	return gateway.PartialList[api.Machine]{Items: all, Missing: missing}, err
}

// certificates serves GET and PUT /v1/machines/{node}/certificates. A machine has the name of its node.
func (m *API) certificates(r *http.Request, _ gateway.Caller) (any, error) {
	renewal := admin.Renewal{Machine: r.PathValue("node")}
	if r.Method == http.MethodPut {
		if err := httpio.ReadJSON(r, &renewal.Certificates); err != nil {
			return nil, err
		}
	}
	return m.Gateway.Deps.Admin.Certificates(r.Context(), m.admin.zoneOf(r), renewal)
}

// revoke serves POST /v1/revocations. A second request changes nothing, and has the same response.
func (s *fleetRoutes) revoke(r *http.Request, c gateway.Caller) (any, error) {
	var revocation api.Revocation
	if err := cmp.Or(httpio.ReadJSON(r, &revocation), s.finder.Ready()); err != nil {
		return nil, err
	}
	if revocation.BeforeMs > time.Now().UnixMilli() {
		return nil, fmt.Errorf("%w: before_ms is in the future, which would lock out new users, too", api.ErrInvalid)
	}
	stored, err := s.store.ChangeAccess(r.Context(), api.KindRevocation, "", revocation.ID(), c.RequestID,
		func(r *api.Resource) error {
			r.Revocation = &revocation
			return nil
		})
	return map[string]uint64{"revision": stored.Rev}, err
}

// sites serves GET /v1/sites.
func (s *fleetRoutes) sites(*http.Request, gateway.Caller) (any, error) {
	all := map[string]*api.Site{}
	for _, r := range s.store.Resources(api.KindSite, "") {
		all[r.Name] = r.Site
	}
	return all, s.finder.Ready()
}

// putSite serves PUT /v1/sites/{name}.
func (s *fleetRoutes) putSite(r *http.Request, c gateway.Caller) (any, error) {
	var site api.Site
	if err := cmp.Or(httpio.ReadJSON(r, &site), s.finder.Ready()); err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	if err := (&api.Resource{Kind: api.KindSite, Name: name, Site: &site}).Validate(); err != nil {
		return nil, err
	}
	for _, tenant := range site.Tenants {
		if err := s.accounts.checkGrantee(tenant); err != nil {
			return nil, err
		}
	}
	stored, err := s.store.ChangeAccess(r.Context(), api.KindSite, "", name, c.RequestID, func(r *api.Resource) error {
		r.Site = cmp.Or(r.Site, &api.Site{Account: site.Account})
		if r.Site.Account != site.Account {
			return fmt.Errorf("%w: site %s has another account: choose another name", api.ErrExists, name)
		}
		r.Site.Zones = slices.Compact(slices.Sorted(slices.Values(site.Zones)))
		r.Site.Assign(site.Tenants, time.Now().UnixMilli())
		return nil
	})
	return stored.Site, err
}

// noteRevoked turns the gaps of revoked sites into notes: they can never be filled.
func noteRevoked(store gateway.AccessStore, report *api.UsageReport) {
	if len(report.Missing) == 0 {
		return
	}
	gaps, revocations := report.Missing, store.Resources(api.KindRevocation, "")
	report.Missing = []api.UsageGap{}
	for _, gap := range gaps {
		revoked := slices.ContainsFunc(revocations, func(r api.Resource) bool {
			return gap.Site != "" && gap.Site == r.Revocation.Site || slices.Contains(r.Revocation.Zones, gap.Zone)
		})
		if revoked {
			report.Notes = append(slices.Clip(report.Notes), gap.Message+", and is revoked")
		} else {
			report.Missing = append(report.Missing, gap)
		}
	}
}
