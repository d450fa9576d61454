package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

// Status returns the coordinator's view of all zones: the JSON of a globald.Status.
func (c *Client) Status(ctx context.Context) (json.RawMessage, error) {
	return queryCoordinator[json.RawMessage](ctx, c, "status", "")
}

// Coordinators is Status with the state of each replica.
func (c *Client) Coordinators(ctx context.Context) (json.RawMessage, error) {
	return queryCoordinator[json.RawMessage](ctx, c, "replicas", "")
}

// status is the part of a globald.Status that schedulers use.
type status struct {
	Zones []struct {
		Name       string
		Generation uint64
		Stale      bool
		Digest     api.Digest
	}
	Unlinked []struct{ Name string }
	Replicas []struct {
		Name        string
		HealthCheck *wire.HealthCheck `json:"checkup"`
	}
	Shares    []api.Share
	Forgotten []string
	Tenants   map[string]catalog.Usage
}

// OtherZones returns the names of all zones that the coordinator knows, except this one.
func (c *Client) OtherZones(ctx context.Context) (names []string, err error) {
	return c.zonesWhere(ctx, func(zone string, _ places.Place) bool { return zone != c.zone })
}

// OtherWorkingZones is OtherZones without those of a hub that has no nodes.
func (c *Client) OtherWorkingZones(ctx context.Context) (names []string, err error) {
	return c.zonesWhere(ctx, func(zone string, p places.Place) bool { return zone != c.zone && p.RunsFunctions() })
}

func (c *Client) zonesWhere(ctx context.Context, wanted func(string, places.Place) bool) (names []string, _ error) {
	s, err := queryCoordinator[status](ctx, c, "status", "")
	for i := range s.Zones {
		if z := &s.Zones[i]; wanted(z.Name, places.Of(&z.Digest)) {
			names = append(names, z.Name)
		}
	}
	return names, err
}

// IsJoined reports whether the catalog has a joined site with this zone, even if that has never linked.
func (c *Client) IsJoined(zone string) bool {
	hasZone := func(r api.Resource) bool { return r.Site.HasZone(zone) }
	return c.deps.Resources != nil && slices.ContainsFunc(c.deps.Resources(api.KindSite, ""), hasZone)
}

// EdgeZones returns the zones at edge sites that may run functions of a tenant. A joined site counts even if it is
// offline or has never linked, until it is revoked or its zones are forgotten.
func (c *Client) EdgeZones(ctx context.Context, tenant string) ([]string, error) {
	s, err := queryCoordinator[status](ctx, c, "status", "")
	if err != nil {
		return nil, err
	}
	var zones []string
	for i := range s.Zones {
		if z := &s.Zones[i]; !places.Of(&z.Digest).Trusted() {
			zones = append(zones, z.Name)
		}
	}
	for _, z := range s.Unlinked {
		zones = append(zones, z.Name)
	}
	if c.deps.Resources != nil {
		for _, r := range c.deps.Resources(api.KindRevocation, "") {
			zones = slices.DeleteFunc(zones, func(zone string) bool { return slices.Contains(r.Revocation.Zones, zone) })
		}
	}
	return c.Hosting(zones, tenant), nil
}

// allZonesTimeout is the time that first the coordinators, and then the zones have to reply.
const allZonesTimeout = 2 * time.Second

// allZones returns the zones that may have something of a tenant, or with "" all.
func (c *Client) allZones(ctx context.Context, tenant string) fanout.Zones {
	zones := fanout.All(ctx, c.zone, allZonesTimeout, c.OtherZones)
	zones.Names = c.Hosting(zones.Names, tenant)
	return zones
}

// Hosting returns zones without those of the joined sites that lack a tenant. The tenant may be that of
// "TENANT/FUNCTION", or "" for any.
func (c *Client) Hosting(zones []string, tenant string) []string {
	closed := c.closedTo(tenant)
	return slices.DeleteFunc(slices.Clone(zones), func(zone string) bool { return closed[zone] })
}

// closedTo returns the zones that Hosting leaves out.
func (c *Client) closedTo(tenant string) map[string]bool {
	tenant, _, _ = strings.Cut(tenant, "/")
	if tenant == "" || c.deps.Resources == nil {
		return nil
	}
	closed := map[string]bool{}
	for _, r := range c.deps.Resources(api.KindSite, "") {
		for _, zone := range r.Site.Zones {
			closed[zone] = !r.Site.Hosts(tenant)
		}
	}
	return closed
}

// Shares returns the coordinator's whole table of shares.
func (c *Client) Shares(ctx context.Context) ([]api.Share, error) {
	s, err := queryCoordinator[status](ctx, c, "status", "")
	return s.Shares, err
}

// Versions returns the versions of "tenant/name" that the coordinator keeps, oldest first. The last one is in use.
func (c *Client) Versions(ctx context.Context, function string) ([]api.Function, error) {
	return queryCoordinator[[]api.Function](ctx, c, "versions", function)
}

// History is Versions with the earlier ones, which only a rollback can use.
func (c *Client) History(ctx context.Context, function string) ([]api.Function, error) {
	return queryCoordinator[[]api.Function](ctx, c, "history", function)
}

// ReclaimCode deletes the code that only a tenant's deleted or replaced versions have used. It returns its digests.
func (c *Client) ReclaimCode(ctx context.Context, tenant string) ([]string, error) {
	return queryCoordinator[[]string](ctx, c, "reclaim", tenant)
}

// electionRetryInterval is how often a query is retried while the coordinators have no leader.
const electionRetryInterval = 200 * time.Millisecond

// requestStatus sends a query to the coordinators' leader. It waits for an election, for at most Timeout.
func (c *Client) requestStatus(ctx context.Context, q *wire.Query, reply *wire.QueryReply) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	err := c.deps.Conn.Request(ctx, wire.SubjectStatus, q, reply)
	for errors.Is(err, messaging.ErrNoResponders) && tasks.Sleep(ctx, electionRetryInterval) {
		retried := c.deps.Conn.Request(ctx, wire.SubjectStatus, q, reply)
		if retried == nil || ctx.Err() == nil { // otherwise the missing leader explains more than the timeout
			err = retried
		}
	}
	return err
}

func queryCoordinator[T any](ctx context.Context, c *Client, kind, arg string) (result T, err error) {
	var reply wire.QueryReply
	err = c.deps.Linked(ctx) // it has its own timeout: two round trips of a slow link can exceed Timeout
	if err == nil {
		err = c.requestStatus(ctx, &wire.Query{Kind: kind, Arg: arg, TakesZip: true}, &reply)
	}
	switch {
	case errors.Is(err, api.ErrCutOff):
		return result, err
	case errors.Is(err, messaging.ErrNoResponders):
		return result, fmt.Errorf("%w: the coordinator has no leader now: calls go on, deploys and settings wait",
			api.ErrUnavailable)
	case err != nil:
		return result, fmt.Errorf("%w: coordinator: %w", api.ErrUnavailable, err)
	}
	return decode[T](&reply)
}
