package gateway

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// platforms serves GET /v1/platforms?zone=ZONE&tag=TAG&accelerator=CLASS: what the nodes that meet these needs can
// run. As for a deployment, lost and drained nodes count.
func (z zones) platforms(r *http.Request, c Caller) (any, error) {
	q := r.URL.Query()
	need := api.Labels{Accelerator: q.Get("accelerator"), Tags: q["tag"]}
	if err := need.Validate(); err != nil {
		return nil, err
	}
	found, silent, err := queryAll(r.Context(), z, func(ctx context.Context, zone, _ string) ([]zoneview.Node, error) {
		if q.Has("zone") && !slices.Contains(q["zone"], zone) {
			return nil, nil
		}
		return z.admin.LargestNodes(ctx, zone)
	}, "")
	if err != nil {
		return nil, err
	}
	distinct := map[string]api.Platform{}
	for _, n := range slices.Concat(found...) {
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
