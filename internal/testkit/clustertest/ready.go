// Package clustertest has what the tests of live clusters share, however they start their daemons. It is safe for
// concurrent use.
package clustertest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// attemptTimeout limits one check. A request that a starting daemon has missed would otherwise wait much longer.
const attemptTimeout = 10 * time.Second

// AwaitReady waits until Ready holds at each gateway.
func AwaitReady(t testing.TB, nodes int, gateways ...*client.Client) {
	t.Helper()
	for _, gateway := range gateways {
		polltest.NoError(t, "the cluster is ready", func() error { return Ready(t.Context(), gateway, nodes) })
	}
}

// WaitForURLs is AwaitReady for the URLs of gateways, and for callers without a test, such as TestMain.
func WaitForURLs(ctx context.Context, nodes int, urls []string, options ...client.Option) error {
	for _, url := range urls {
		gateway, err := client.New([]string{url}, options...)
		if err != nil {
			return err
		}
		err = polltest.Poller{}.Wait(url+" is ready", func() error { return Ready(ctx, gateway, nodes) })
		if err != nil {
			return err
		}
	}
	return nil
}

// Ready returns nil if a test can begin to use a gateway, and otherwise what is missing. An open port or /readyz is not
// enough, since the other daemons find each other later. A gateway is ready when:
//
//   - it has the catalog, and knows the leader of its zone
//   - that leader has at least this many nodes in service
//   - the coordinators have a leader, which has a current report of the zone. At a site, that needs the link.
//
// The client needs an operator's token. Only fields that all releases have are read, so tests of upgrades can use it.
func Ready(ctx context.Context, gateway *client.Client, nodes int) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var state state
	for _, view := range []struct {
		name string
		into any
	}{{"functions", new(any)}, {"zone", &state.zone}, {"nodes", &state.nodes}, {"zones", &state.coordinators}} {
		if err := gateway.Look(ctx, view.name, view.into); err != nil {
			return fmt.Errorf("get %s: %w", view.name, err)
		}
	}
	return state.check(nodes)
}

// state is what a gateway reports of its cluster.
type state struct {
	zone         struct{ Zone, Leader string }
	nodes        []struct{ Live, Draining bool }
	coordinators struct {
		Leader string
		Zones  []struct {
			Name      string
			HasReport bool `json:"Heard"`
			Stale     bool
		}
	}
}

func (s *state) check(nodes int) error {
	inService := 0
	for _, n := range s.nodes {
		if n.Live && !n.Draining {
			inService++
		}
	}
	reported := false
	for _, z := range s.coordinators.Zones {
		if z.Name == s.zone.Zone {
			reported = z.HasReport && !z.Stale
		}
	}
	switch {
	case s.zone.Leader == "":
		return fmt.Errorf("zone %s has no leader", s.zone.Zone)
	case inService < nodes:
		return fmt.Errorf("zone %s has %d of %d nodes in service", s.zone.Zone, inService, nodes)
	case s.coordinators.Leader == "":
		return errors.New("the coordinators have no leader")
	case !reported:
		return fmt.Errorf("the coordinators have no current report of zone %s", s.zone.Zone)
	}
	return nil
}
