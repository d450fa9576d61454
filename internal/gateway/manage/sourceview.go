package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// sourceReplies are the states of a tenant's sources in each zone that was asked, sorted by zone.
type sourceReplies struct {
	zones []fanout.Reply[[]api.SourceStatus]
	// listErr says why the zones of a source with api.AllZones are not all known.
	listErr error
}

// views describes sources of a tenant, with what the leaders of their zones reply in time.
func (s *sources) views(ctx context.Context, tenant string, all []api.Resource) []client.Source {
	var replies sourceReplies
	var names []string
	for i := range all {
		names = append(names, all[i].Source.Zone)
	}
	if slices.Contains(names, api.AllZones) {
		known := s.zones.of(ctx, tenant).Among(s.limits.Of(tenant).Zones)
		replies.listErr = known.Err
		names = append(slices.DeleteFunc(names, func(zone string) bool { return zone == api.AllZones }), known.Names...)
	}
	slices.Sort(names)
	replies.zones = askAbout(ctx, fanout.Only(slices.Compact(names)...), tenant, s.zones.admin.Sources).Replies
	out := make([]client.Source, len(all))
	for i := range all {
		out[i] = s.describe(&all[i], &replies)
	}
	return out
}

// await describes a source when its zones have its revision, and have subscribed or failed to.
func (s *sources) await(ctx context.Context, r *api.Resource) client.Source {
	var replies sourceReplies
	names := []string{r.Source.Zone}
	if r.Source.Zone == api.AllZones { // a zone without the broker would wait in vain
		allowed, _ := s.allowedZones(r) // describe reports the error
		survey := s.findBroker(ctx, r, api.AllZones, allowed)
		names, replies.listErr = survey.zones(), survey.asked.Err
		for _, f := range survey.failures {
			replies.zones = append(replies.zones, fanout.Reply[[]api.SourceStatus]{Zone: f.zone, Err: f.err})
		}
	}
	replies.zones = append(replies.zones, fanout.Ask(ctx, fanout.Only(names...), 2*admin.Timeout,
		func(ctx context.Context, zone string) ([]api.SourceStatus, error) {
			status, err := s.zones.admin.AwaitSource(ctx, zone, r)
			if err == nil && status.State == api.SourceStarting { // by default, Kafka delays a new group by 3 seconds
				status, err = s.zones.admin.AwaitSource(ctx, zone, r)
			}
			return []api.SourceStatus{status}, err
		}).Replies...)
	slices.SortFunc(replies.zones, func(a, b fanout.Reply[[]api.SourceStatus]) int { return cmp.Compare(a.Zone, b.Zone) })
	return s.describe(r, &replies)
}

// describe returns a view with at least one zone.
func (s *sources) describe(r *api.Resource, replies *sourceReplies) client.Source {
	v := client.Source{Name: r.Name, EventSource: *r.Source}
	unknown := func(zone, problem string) {
		v.Zones = append(v.Zones, api.SourceStatus{
			Tenant: r.Tenant, Name: r.Name, Zone: zone, State: api.SourceUnknown, Problem: problem, Lag: -1,
		})
	}
	allowed, cannotRun := s.allowedZones(r)
	if cannotRun == nil {
		cannotRun = s.checkAllowed(r, allowed)
	}
	for _, reply := range replies.zones {
		i := slices.IndexFunc(reply.Value, func(status api.SourceStatus) bool { return status.Name == r.Name })
		switch {
		case !v.RunsIn(reply.Zone):
		case reply.Err != nil && (v.Zone == reply.Zone || api.ZoneAllowed(allowed, reply.Zone)):
			unknown(reply.Zone, reply.Err.Error())
		case reply.Err == nil && i >= 0:
			status := reply.Value[i]
			if status.Zone = reply.Zone; cannotRun != nil {
				status.Problem = cmp.Or(status.Problem, cannotRun.Error())
			}
			v.Zones = append(v.Zones, status)
		}
	}
	switch {
	case v.Zone == api.AllZones && replies.listErr != nil:
		unknown(api.AllZones, replies.listErr.Error())
	case len(v.Zones) > 0:
	case cannotRun != nil:
		unknown(v.Zone, cannotRun.Error())
	default:
		unknown(v.Zone, fmt.Sprintf("nothing consumes it: broker %s is no longer available to it (rubato source "+
			"brokers), or the source has not arrived there yet", v.Broker))
	}
	return v
}

// stateWarnings returns the warnings for the response to a change.
func stateWarnings(v *client.Source) []string {
	var unconfirmed, unsubscribed, troubled []zoneError
	for i := range v.Zones {
		z := &v.Zones[i]
		problem := zoneError{z.Zone, errors.New(cmp.Or(z.Problem, z.LastError, "messages may be missed until it has"))}
		switch {
		case z.State == api.SourceUnknown:
			unconfirmed = append(unconfirmed, problem)
		case z.State == api.SourceStarting:
			unsubscribed = append(unsubscribed, problem)
		case z.State == api.SourceDisconnected || z.Problem != "":
			troubled = append(troubled, problem)
		}
	}
	return slices.Concat(warnOfZones("the change is not confirmed", unconfirmed),
		warnOfZones("the source has not subscribed yet", unsubscribed), warnOfZones("the source has a problem", troubled))
}
