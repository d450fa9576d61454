package admin

import (
	"context"
	"strconv"
)

// AwaitRevision waits briefly until the leaders of the zones have a revision of the catalog. It returns the error of
// each zone.
func (c *Client) AwaitRevision(ctx context.Context, zones []string, revision uint64) []error {
	_, errs := queryZones[struct{}](ctx, c, zones, "revision", strconv.FormatUint(revision, 10), allZonesTimeout)
	for i, zone := range zones {
		errs[i] = leaderError(zone, errs[i])
	}
	return errs
}
