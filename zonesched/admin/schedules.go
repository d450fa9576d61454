package admin

import (
	"context"

	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// Schedules returns the state of a tenant's schedules in a zone, by name.
func (c *Client) Schedules(ctx context.Context, zone, tenant string) (map[string]schedule.Status, error) {
	return query[map[string]schedule.Status](ctx, c, zone, "schedules", tenant)
}

// Schedule returns the state of one schedule with its recent ticks, or the zero value if the zone does not have it.
func (c *Client) Schedule(ctx context.Context, zone, tenant, name string) (schedule.Status, error) {
	s, err := query[schedule.Status](ctx, c, zone, "schedule", tenant+"/"+name)
	return s, leaderError(zone, err)
}

// RunSchedule queues a call of a schedule now.
func (c *Client) RunSchedule(ctx context.Context, zone, tenant, name string) (schedule.Run, error) {
	run, err := query[schedule.Run](ctx, c, zone, "run-schedule", tenant+"/"+name)
	return run, leaderError(zone, err)
}
