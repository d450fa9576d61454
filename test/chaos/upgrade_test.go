//go:build integration

package chaos

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// previous is the commit of the only release whose clusters can be upgraded to this version while they run.
const previous = "f2017737"

// Three machines are upgraded from the previous release under load. No call with a key fails, and no call runs twice.
// With the leader first, each release leads the other once. make chaos tries all orders.
func TestIntegrationRollingUpgrade(t *testing.T) {
	c := newCluster(t, options{release: previous, site: true})
	l := startLoad(c, 40*time.Millisecond, time.Minute)
	if err := upgradeMachines(c, l, []int{0, 1, 2}); err != nil {
		t.Error(err)
	}
	if v := finish(t, l); v.keyed == 0 || v.late > 0 {
		t.Errorf("%d of %d calls with a key failed", v.late, v.keyed)
	}
}

// upgrades returns the rolling upgrades of make chaos: of separate daemons, and of three machines in each order.
func upgrades() []fault {
	all := []fault{{
		name: "upgrade/daemons", title: "all daemons are upgraded",
		release: previous, inject: upgradeDaemons,
	}}
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {2, 0, 1}, {1, 2, 0}, {2, 1, 0}} {
		digits := fmt.Sprintf("%d%d%d", order[0], order[1], order[2])
		all = append(all, fault{
			name: "upgrade/" + digits, title: "three machines are upgraded in the order " + digits + " (0 leads)",
			release: previous, site: true,
			inject: func(c *cluster, l *load) error { return upgradeMachines(c, l, order) },
		})
	}
	return all
}

// upgradeDaemons follows docs/guides/upgrades.md: the coordinator, the nodes, then the schedulers.
func upgradeDaemons(c *cluster, l *load) error {
	for _, p := range c.processes() {
		p.program = c.current // from its next start on
	}
	if err := restart(l, nil, c.global); err != nil {
		return err
	}
	for _, z := range c.zones {
		for _, n := range z.nodes {
			if err := restart(l, z, n); err != nil {
				return err
			}
		}
	}
	return restartAll(c, l)
}

// upgradeMachines upgrades one machine after another. In order, 0 is the machine that leads the zone at the start.
func upgradeMachines(c *cluster, l *load, order []int) error {
	z := c.zones[0]
	lead, err := z.leader()
	if err != nil {
		return err
	}
	machines := slices.Concat(z.schedulers[lead:], z.schedulers[:lead])
	roll := func(p *process, program string) error {
		// An earlier release drops the results that it has not saved when it stops, and their calls run again. Saving
		// can take seconds after the previous machine's restart.
		if p.program != c.current {
			l.awaitResults()
		}
		p.program = program
		if err := restart(l, z, p); err != nil {
			return err
		}
		if err := z.serving(); err != nil {
			return err
		}
		pause(time.Second) // load for this mix of versions
		return nil
	}
	for i, m := range order {
		// The scheduler that has run longest leads, so the upgrade alone never puts an old machine under a new leader.
		if i == len(order)-1 && m != 0 {
			if err := roll(machines[m], c.rubato); err != nil {
				return err
			}
		}
		if err := roll(machines[m], c.current); err != nil {
			return err
		}
	}
	return nil
}
