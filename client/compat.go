package client

import (
	"context"
	"slices"

	"github.com/rubato-faas/rubato/api/wire"
)

// searchOldLogs is SearchLogs for gateways up to 0.4.0, which have only the completed calls of their own zone.
func (c *Client) searchOldLogs(ctx context.Context, q *LogQuery, last int) (wire.LogPage, error) {
	period := wire.LogFilter{SinceMs: q.Since.UnixMilli(), UntilMs: max(0, q.Until.UnixMilli())}
	page := wire.LogPage{Logs: wire.Logs{Lines: []wire.LogLine{}}, Outdated: []string{"gateway"}}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(q.Functions))) {
		lines, err := c.Logs(ctx, name, MaxLogEntries)
		if err != nil {
			return wire.LogPage{}, err
		}
		for _, l := range lines {
			if l.Function = name; (q.Call == "" || l.ID == q.Call) && period.Overlaps(l.UnixMs, l.UnixMs) {
				page.Lines = append(page.Lines, l)
			}
		}
	}
	page.Trim(last, 0)
	return page, nil
}
