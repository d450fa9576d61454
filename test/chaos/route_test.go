//go:build integration

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/zonesched/admin"
)

// breakRoutes breaks the route between the leader and one standby, four times. All three machines stay healthy, and the
// third one reaches both others. The standbys take turns, since only the older one is the leader's successor.
func breakRoutes(c *cluster, l *load) error {
	for round := range 4 {
		lead, err := c.zones[0].leader()
		if err != nil {
			return err
		}
		standby := (lead + 1 + round%2) % 3
		if err := c.breakRoute(l, lead, standby); err != nil {
			return err
		}
		pause(10 * time.Second)
	}
	return nil
}

// breakRoute drops the packets between two machines for 20 s. The zone's leader may change once in that time.
func (c *cluster) breakRoute(l *load, lead, standby int) error {
	z := c.zones[0]
	a, b := z.schedulers[lead], z.schedulers[standby]
	route := func(verb string) error { // via a namespace that forwards nothing
		return errors.Join(
			a.machine.ip(fmt.Sprintf("route %s %s via %s", verb, b.machine.addr, hub)),
			b.machine.ip(fmt.Sprintf("route %s %s via %s", verb, a.machine.addr, hub)),
		)
	}
	// The leader loses the standby's node, and a successor loses the leader's. Either retries the calls that it may.
	const outage = 20 * time.Second
	for _, p := range []*process{a, b} {
		l.record(event{what: "break " + a.name + " to " + b.name, zone: z.name, node: p.name, silence: 2 * near})
	}
	if err := route("add"); err != nil {
		return err
	}
	leaders := z.watchLeaders(3-lead-standby, a.name, outage)
	l.mark("mend "+a.name+" to "+b.name, z.name, "")
	if err := route("del"); err != nil {
		return err
	}
	if len(leaders) > 2 {
		return fmt.Errorf("one broken route changed the leader %d times: %v", len(leaders)-1, leaders)
	}
	return nil
}

// watchLeaders returns the successive leaders that a gateway names during a period, beginning with the given one.
func (z *zone) watchLeaders(gateway int, first string, period time.Duration) []string {
	ctx, cancel := context.WithTimeout(context.Background(), period)
	defer cancel()
	leaders := []string{first}
	for ctx.Err() == nil {
		var view admin.ZoneView
		err := z.at(gateway, 1).Look(ctx, "zone", &view)
		if err == nil && view.Leader != leaders[len(leaders)-1] {
			leaders = append(leaders, view.Leader)
		}
		pause(100 * time.Millisecond)
	}
	return leaders
}
