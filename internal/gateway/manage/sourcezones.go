package manage

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Which zones consume a source: those that may run its function and have its broker.

const (
	// brokersTimeout limits the wait for the zones' lists of brokers.
	brokersTimeout = 2 * time.Second
	// sourceCheckTimeout limits the checks of all zones together. Those that take longer count as failed.
	sourceCheckTimeout = 4 * admin.Timeout
)

// allowedZones returns the zones that the tenant's limit and the pins of a source's function allow; none means all.
func (s *sources) allowedZones(r *api.Resource) ([]string, error) {
	name, qualifier, _ := strings.Cut(r.Source.Function, ":")
	f, _, err := s.finder.Resolve(r.Tenant, name, qualifier)
	if err != nil {
		return nil, err
	}
	return s.limits.Placed(&f).Sites, s.limits.Of(r.Tenant).CheckZones(&f)
}

// checkAllowed rejects a source whose zone is not among those of allowedZones.
func (s *sources) checkAllowed(r *api.Resource, allowed []string) error {
	zone, limits := r.Source.Zone, s.limits.Of(r.Tenant)
	switch {
	case zone == api.AllZones || api.ZoneAllowed(allowed, zone):
		return nil
	case !limits.AllowsZone(zone):
		return fmt.Errorf("%w: zone %q: %s", api.ErrDenied, zone, limits.DescribeZones(r.Tenant))
	}
	return fmt.Errorf("%w: zone %q: function %s runs only in %s", api.ErrInvalid, zone, r.Source.Function,
		nameZones(allowed))
}

// brokersOf asks zones which brokers a tenant may use.
func (s *sources) brokersOf(ctx context.Context, tenant string, in fanout.Zones) *fanout.Result[[]api.Broker] {
	return fanout.Ask(ctx, in, brokersTimeout, func(ctx context.Context, zone string) ([]api.Broker, error) {
		return s.zones.admin.Brokers(ctx, zone, tenant)
	})
}

// brokerSurvey says which zones have a broker.
type brokerSurvey struct {
	asked fanout.Zones
	// found is sorted by zone, and others has the names of the zones' other brokers.
	found    []api.Broker
	others   []string
	failures []zoneError
}

func (b *brokerSurvey) zones() (names []string) {
	for _, found := range b.found {
		names = append(names, found.Zone)
	}
	return names
}

// findBroker looks for a source's broker in a zone, or with api.AllZones in all that are allowed.
func (s *sources) findBroker(ctx context.Context, r *api.Resource, zone string, allowed []string) (b brokerSurvey) {
	b.asked = s.zones.expand(ctx, r.Tenant, zone, allowed)
	for _, reply := range s.brokersOf(ctx, r.Tenant, b.asked).Replies {
		if reply.Err != nil {
			b.failures = append(b.failures, zoneError{reply.Zone, reply.Err})
		}
		for _, offered := range reply.Value {
			if offered.Zone = reply.Zone; offered.Name == r.Source.Broker {
				b.found = append(b.found, offered)
			} else {
				b.others = append(b.others, offered.Name)
			}
		}
	}
	b.others = slices.Compact(slices.Sorted(slices.Values(b.others)))
	return b
}

// errMissing returns the error for a broker that no zone has reported.
func (b *brokerSurvey) errMissing(r *api.Resource, allowed []string) error {
	switch {
	case b.asked.Err != nil: // nothing could be stored either
		return b.asked.Err
	case len(b.failures) > 0 && len(b.failures) == len(b.asked.Names):
		return b.failures[0].err
	}
	text := fmt.Sprintf("tenant %s has no broker %s in %s", r.Tenant, r.Source.Broker, nameZones(b.asked.Names))
	if len(allowed) > 0 {
		text += ", where function " + r.Source.Function + " may run"
	}
	if len(b.others) > 0 {
		text += "; it has " + nameSome(b.others) + " (rubato source brokers)"
	} else {
		text += `; an operator adds brokers to the schedulers' setting "brokers", or with "rubato up --broker"`
	}
	if len(b.failures) > 0 {
		text += ". " + b.failures[0].describe("the brokers are unknown")
	}
	return fmt.Errorf("%w: %s", api.ErrNotFound, text)
}

// chooseZone returns this zone if it has a new source's broker, or else the first allowed one that has it. Since a
// source cannot move, it chooses no other while this zone does not reply.
func (s *sources) chooseZone(ctx context.Context, r *api.Resource, allowed []string) (string, error) {
	if err := s.zones.checkRuns(s.zones.own, "--zone"); err != nil {
		return "", err
	}
	if api.ZoneAllowed(allowed, s.zones.own) {
		switch own := s.findBroker(ctx, r, s.zones.own, nil); {
		case len(own.failures) > 0:
			return "", own.failures[0].err
		case len(own.found) > 0:
			return s.zones.own, nil
		}
	}
	all := s.findBroker(ctx, r, api.AllZones, allowed)
	if len(all.found) == 0 {
		return "", all.errMissing(r, allowed)
	}
	return all.found[0].Zone, nil
}

// check has the zones of a source try its broker, and fails if none of them succeeds. It leaves that out if the source
// replaces one with the same subscription, so that an outage of the broker does not prevent other changes.
func (s *sources) check(ctx context.Context, r api.Resource, old *api.EventSource) (warnings []string, _ error) {
	if old != nil {
		if old.Secret == r.Source.Secret && slices.Equal(old.Topics, r.Source.Topics) {
			return nil, nil
		}
		r.Source.ID = old.ID
	}
	var allowed []string
	if r.Source.Zone == api.AllZones {
		allowed, _ = s.allowedZones(&r) // complete has reported the error
	}
	survey := s.findBroker(ctx, &r, r.Source.Zone, allowed)
	if len(survey.found) == 0 {
		return nil, survey.errMissing(&r, allowed)
	}
	zones := survey.zones()
	var failures []zoneError
	check := func(ctx context.Context, zone string) (any, error) {
		return nil, s.zones.admin.CheckSource(ctx, zone, &r)
	}
	for _, reply := range fanout.Ask(ctx, fanout.Only(zones...), sourceCheckTimeout, check).Replies {
		if reply.Err != nil {
			failures = append(failures, zoneError{reply.Zone, reply.Err})
		}
	}
	switch {
	case len(failures) < len(zones):
	case len(zones) == 1:
		return nil, failures[0].err
	default:
		return nil, fmt.Errorf("%w (in zone %s; the check has failed in all %d zones with this broker)",
			failures[0].err, failures[0].zone, len(zones))
	}
	warnings = warnOfZones("the check has failed", failures)
	survey.found = slices.DeleteFunc(survey.found, func(b api.Broker) bool { return b.Kind == string(broker.Kafka) })
	if copying := survey.zones(); len(copying) > 1 { // zones share a Kafka group
		warnings = append(warnings, fmt.Sprintf("%s consume broker %s: if that is one server, the function gets each "+
			"message once from each of them", nameZones(copying), r.Source.Broker))
	}
	return warnings, nil
}

// brokers serves GET /v1/brokers. It omits the zones that do not reply, and fails if none does.
func (s *sources) brokers(r *http.Request, c gateway.Caller) (any, error) {
	asked := s.zones.of(r.Context(), c.Tenant).Among(s.limits.Of(c.Tenant).Zones)
	found, all := s.brokersOf(r.Context(), c.Tenant, asked), []api.Broker{}
	for _, reply := range found.Replies {
		for _, b := range reply.Value {
			b.Zone = reply.Zone
			all = append(all, b)
		}
	}
	if err := cmp.Or(asked.Err, found.Err()); err != nil && len(found.Values) == 0 {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b api.Broker) int { return cmp.Compare(a.Name, b.Name) })
	return gateway.PartialList[api.Broker]{Items: all, Missing: found.Missing}, nil
}
