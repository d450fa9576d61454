package manage

import (
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// rollouts serves GET /v1/rollouts.
func (s *Functions) rollouts(_ *http.Request, c gateway.Caller) (any, error) {
	all := []api.Rollout{}
	for _, f := range s.finder.Functions(c.Tenant) {
		if r := s.finder.Published(f.ID()).Rollout; r != nil {
			all = append(all, r.Status)
		}
	}
	return all, s.finder.Ready()
}

// stepRollout serves POST /v1/functions/{name}/rollout.
func (s *Functions) stepRollout(r *http.Request, c gateway.Caller) (any, error) {
	var step api.RolloutStep
	if err := httpio.ReadJSON(r, &step); err != nil {
		return nil, err
	}
	return nil, s.controller.StepRollout(r.Context(), c.Tenant, r.PathValue("name"), step)
}

// setPlan checks the plan in the request's body, which may be nil.
func (r *putRequest) setPlan(plan *api.RolloutPlan) error {
	if plan == nil {
		return nil
	}
	if r.limit != nil {
		return fmt.Errorf("%w: max_running holds for all versions: set it after the rollout", api.ErrInvalid)
	}
	r.plan = plan
	return plan.Validate()
}

// firstZones returns the zones that get a version first, or nil if all do. The plan may be nil.
func firstZones(plan *api.RolloutPlan) []string {
	for i := 0; plan != nil && i < len(plan.Waves); i++ {
		if zones := plan.Waves[i].Zones; len(zones) > 0 {
			return zones
		}
	}
	return nil
}
