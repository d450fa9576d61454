package setup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Move makes an edge site of a zone that uses the hub's servers. Its machines keep their names, addresses and settings.
// hosts are extra names of its gateways, whose certificates lose those of the hub.
func (c *Cluster) Move(zone, place string, hosts ...string) error {
	c.New, c.Changed, c.Renamed, c.ByHand = nil, nil, nil, nil
	machines, err := c.Plan.move(zone, place, c.schedules)
	if err != nil {
		return err
	}
	if err := errors.Join(c.Plan.addHosts(place, hosts), c.Plan.checkDomains()); err != nil {
		return err
	}
	if err := c.openHub(); err != nil {
		return err
	}
	if err := c.machines(machines, false); err != nil {
		return err
	}
	for _, name := range machines {
		if err := c.moveFile(name); err != nil {
			return err
		}
	}
	if c.Plan.domainOf(place) != c.Plan.domainOf("") {
		if _, err := c.configureDomain(machines); err != nil {
			return err
		}
	}
	c.Changed = append(c.Changed, machines...)
	return errors.Join(c.savePlan(), c.saveClient(""))
}

// move changes the plan and returns the machines of the zone. Only those with a scheduler become servers.
func (p *Plan) move(zone, place string, schedules func(name string) bool) (machines []string, err error) {
	z, ok := p.Zones[zone]
	if !ok || z.Site != "" {
		return nil, fmt.Errorf("%w: the hub has no zone %q", api.ErrInvalid, zone)
	}
	if _, ok := p.Sites[place]; ok {
		return nil, fmt.Errorf("%w: site %s already exists", api.ErrInvalid, place)
	}
	var own []Named
	for _, name := range p.names() {
		m := p.Machines[name]
		if m.Zone != zone {
			continue
		}
		if slices.Contains(p.Servers, name) {
			return nil, fmt.Errorf("%w: %s is one of the hub's servers and cannot be moved", api.ErrInvalid, name)
		}
		machines = append(machines, name)
		if !m.Pool && schedules(name) {
			own = append(own, Named{Name: name, Address: m.Address})
		}
	}
	if err := p.newSite(place, own); err != nil {
		return nil, err
	}
	z.Site = place
	p.Zones[zone] = z
	return machines, nil
}

// moveFile changes the configuration of a machine whose zone has moved.
func (c *Cluster) moveFile(name string) error {
	var was struct {
		Scheduler struct{ Etcd struct{ Generation int } }
	}
	_, err := readYAML(c.path(name, fileSite), &was)
	change := func(value any, path ...string) {
		if err == nil {
			err = c.configure(name, value, path...)
		}
	}
	now := c.Plan.settings(name, c.hub)
	change(now.Servers, "servers")
	change(now.Site, "site")
	if len(now.Hub) > 0 {
		change(now.Hub, "hub")
	}
	if file := now.Scheduler.Gateway.TokensFile; file != nil {
		change(*file, "scheduler", "gateway", "tokens_file")
	}
	// The site's etcd counts leaders from the beginning. With the old generation, nodes would ignore the next ones.
	change(max(was.Scheduler.Etcd.Generation, 1)+1, "scheduler", "etcd", "generation")
	return err
}
