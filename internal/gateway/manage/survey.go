package manage

import (
	"context"
	"slices"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/fanout"
)

// zoneSurvey is what the leaders of the zones in which a function may run say about it. All lists are sorted by zone.
type zoneSurvey struct {
	Zones []string `json:"zones"`
	// Silent are those that did not reply, and "coordinator" if the other zones are not known.
	Silent []string `json:"silent_zones,omitempty"`
	// Usage has the state of the function's concurrency limit in the others.
	Usage []zoneview.Limit `json:"usage,omitempty"`
}

// survey asks the leaders of the zones only, or without them of all zones, about "tenant/name". It need not exist.
func (z zones) survey(ctx context.Context, function string, only []string) zoneSurvey {
	asked := fanout.Only(slices.Compact(slices.Sorted(slices.Values(only)))...)
	if len(only) == 0 {
		asked = z.of(ctx, function)
	}
	found := askAbout(ctx, asked, function, z.admin.Limits)
	return zoneSurvey{Zones: asked.Names, Silent: found.Missing, Usage: slices.Concat(found.Values...)}
}
