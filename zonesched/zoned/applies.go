package zoned

import (
	"cmp"
	"context"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

// maxApplyRecords limits the records in a reply. A region has two at most, and the hub also those of all other places,
// unless deleting them keeps failing.
const maxApplyRecords = 2 * api.MaxZones

// applyRecords serves admin.QueryApplies.
func (q *queries) applyRecords(ctx context.Context, app query.Name) (admin.PlaceRecords, error) {
	out := admin.PlaceRecords{Place: q.place().Name()}
	if err := cmp.Or(api.CheckName("tenant", app.Tenant), api.CheckName("app", app.Name)); err != nil {
		return out, err
	}
	base := objectstore.ObjectKey(app.Tenant, "")
	infos, _, err := q.deps.Objects.Page(ctx, base+objectstore.ApplyDir+app.Name+"/", "", maxApplyRecords)
	for _, info := range infos {
		out.Keys = append(out.Keys, strings.TrimPrefix(info.Key, base))
	}
	return out, err
}
