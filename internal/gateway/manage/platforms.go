package manage

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// platforms serves GET /v1/platforms?zone=ZONE&tag=TAG&accelerator=CLASS: what the nodes that meet these needs can
// run. As for a deployment, lost and drained nodes count.
func (z zones) platforms(r *http.Request, c gateway.Caller) (any, error) {
	q := r.URL.Query()
	need := api.Labels{Accelerator: q.Get("accelerator"), Tags: q["tag"]}
	if err := need.Validate(); err != nil {
		return nil, err
	}
	nodes, silent := z.largestNodes(r.Context(), c.Tenant, q["zone"])
	distinct := map[string]api.Platform{}
	for _, n := range nodes {
		if n.Labels.Meet(&need) && n.Restrictions.Admits(c.Tenant) {
			p := api.Platform{Zone: n.Zone, Arch: n.Labels.Arch, Interpreters: n.Labels.Interpreters()}
			distinct[fmt.Sprint(p)] = p
		}
	}
	out := api.Platforms{Platforms: []api.Platform{}, Silent: silent}
	for _, key := range slices.Sorted(maps.Keys(distinct)) {
		out.Platforms = append(out.Platforms, distinct[key])
	}
	return &out, nil
}
