package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/base/fanout"
)

// findTimeout limits FindCall.
const findTimeout = 3 * time.Second

// CallLookup names an asynchronous call.
type CallLookup struct {
	Tenant string `json:"tenant"`
	ID     string `json:"id"`
	// Cancel cancels the call if it is pending.
	Cancel bool `json:"cancel,omitempty"`
}

// FindCall returns the zone that has accepted a call, and its response, which is nil while the call is pending. The
// error is api.ErrNotFound only if all zones have replied.
func (c *Client) FindCall(ctx context.Context, zones []string, lookup CallLookup) (string, *wire.Response, error) {
	if i := slices.IndexFunc(zones, lookup.Names); i >= 0 {
		zone, response, err := c.findCallIn(ctx, zones[i:i+1], lookup)
		if !errors.Is(err, api.ErrNotFound) { // otherwise the ID may have that mark by chance
			return zone, response, err
		}
	}
	return c.findCallIn(ctx, zones, lookup)
}

// Names reports whether the call's ID has the mark of a zone. Those of nested calls, ticks, S3 events and retries have
// none.
func (l CallLookup) Names(zone string) bool { return callid.Marked(l.ID, callid.ZoneOwner(zone)) }

func (c *Client) findCallIn(ctx context.Context, zones []string, lookup CallLookup) (string, *wire.Response, error) {
	ctx, found := context.WithCancel(ctx)
	defer found()
	all := fanout.Ask(ctx, fanout.Only(zones...), findTimeout, func(ctx context.Context, zone string) ([]byte, error) {
		encoded, err := ask(ctx, c, zone, QueryFindCall, lookup)
		if err == nil {
			found()
		}
		return encoded, err
	})
	err := fmt.Errorf("%w: invocation %s", api.ErrNotFound, lookup.ID)
	for _, r := range all.Replies {
		switch {
		case r.Err == nil && len(r.Value) == 0:
			return r.Zone, nil, nil
		case r.Err == nil:
			response := &wire.Response{}
			return r.Zone, response, wire.Decode(r.Value, response)
		case errors.Is(r.Err, api.ErrOverloaded):
			err = r.Err
		case !errors.Is(r.Err, api.ErrNotFound):
			err = fmt.Errorf("%w: invocation %s is not in this zone, and zone %s does not reply",
				api.ErrUnavailable, lookup.ID, r.Zone)
		}
	}
	return "", nil, err
}

// DrainZone takes a zone out of service, or with drained false returns it.
func (c *Client) DrainZone(ctx context.Context, zone string, drained bool) (ZoneView, error) {
	return ask(ctx, c, zone, QueryDrainZone, drained)
}
