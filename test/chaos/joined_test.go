//go:build integration

package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
)

// joinedSiteFault lets calls fail while the machine with the site's only NATS and etcd servers is down.
var joinedSiteFault = fault{
	name: "joined-site", title: "a joined site that forwards calls loses its link, its leader, and both", late: .2,
	edge: 2, wholeSlots: true, inject: failJoinedSite,
}

// offlineTime is long enough for both sides to notice a cut, and for the site to retry the calls that it had forwarded.
const offlineTime = 12 * time.Second

// failJoinedSite injects each failure while the site forwards calls to the hub. The site's two machines take turns
// as its leader, so each kind of failure hits both: the one with the servers, and the other one.
func failJoinedSite(c *cluster, l *load) error {
	site := c.zones[0]
	cut := func() {
		l.record(event{what: "cut " + site.name, zone: site.name, cut: true})
		c.cutLinks(true)
	}
	failures := []func() error{
		func() error { return killLeadingMachine(l, site) },
		func() error {
			cut()
			pause(offlineTime)
			if clustertest.Ready(context.Background(), site.at(0, 1), 0) == nil {
				return errors.New("the site still reaches the hub")
			}
			return killLeadingMachine(l, site)
		},
		func() error {
			cut()
			err := killLeadingMachine(l, site)
			pause(offlineTime)
			return err
		},
	}
	for _, fail := range failures {
		for range site.schedulers {
			l.overload(550 * time.Millisecond) // 40 calls a second then take 22 slots of its 16
			if err := c.awaitForwarding(site); err != nil {
				return err
			}
			pause(2 * time.Second) // so that calls of all kinds are at the hub
			l.overload(0)          // without the hub, the site could only reject the excess
			if err := fail(); err != nil {
				return err
			}
			c.cutLinks(false)
			pause(5 * time.Second) // until the restarted standby knows the nodes
		}
	}
	return site.serving()
}

// killLeadingMachine kills the "rubato site" that leads a zone, with its node and any servers, and restarts it.
func killLeadingMachine(l *load, z *zone) error {
	lead, err := z.leader()
	if err != nil {
		return err
	}
	p := z.schedulers[lead]
	l.mark("SIGKILL "+p.name, z.name, p.name)
	p.kill()
	pause(time.Second)
	return errors.Join(p.start(), all(z.schedulers, (*process).up))
}

// awaitForwarding waits until another zone starts a call of this one.
func (c *cluster) awaitForwarding(z *zone) error {
	since := time.Now()
	forwarded := func(r run) bool {
		return r.began.After(since) && strings.HasPrefix(r.key, z.name+"-") && !r.in(z.name)
	}
	return ledgerPoller.Wait(z.name+" forwards calls", func() error {
		runs, err := readLedger(c.ledger())
		if err == nil && !slices.ContainsFunc(runs, forwarded) {
			err = errors.New("all its calls ran in the zone")
		}
		return err
	})
}
