package setup

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Gateways returns the URLs for callers at a site, or at the hub: first its extra host names, then all gateways. A name
// may not resolve yet, and "rubato doctor" queries each gateway directly.
//
// A gateway's port comes from its site.yaml. Without one, a port that the user wrote into client.env is kept: site.yaml
// may have been edited only on its machine. An extra host name also keeps such a port, and otherwise gets that of the
// first gateway.
func (c *Cluster) Gateways(place string) (urls []string, err error) {
	defaultPort, edited, first := allinone.DefaultConfig().Ports.Gateway, c.clientPorts(), 0
	at := func(host string, port int) string { return "https://" + net.JoinHostPort(host, strconv.Itoa(port)) }
	for _, name := range c.Plan.gateways(place) {
		if !c.schedules(name) {
			continue
		}
		host, port := "localhost", 0 // for kubectl port-forward
		if m := c.Plan.Machines[name]; m.Release == "" {
			if port, err = c.gatewayPort(name); err != nil {
				return nil, err
			}
			host = m.Address
		}
		port = cmp.Or(port, edited[host], defaultPort)
		urls, first = append(urls, at(host, port)), cmp.Or(first, port)
	}
	var named []string
	for _, host := range c.Plan.hostsOf(place) {
		// A name of all regions may lead to another one, which lacks this one's objects and results.
		ofAll := c.Plan.At(place).IsRegion() && slices.Contains(c.Plan.Hosts, host)
		if !isWildcard(host) && !ofAll {
			named = append(named, at(host, cmp.Or(edited[host], first, defaultPort)))
		}
	}
	return slices.Compact(append(named, urls...)), nil
}

// gateways returns the machines with a gateway at a site, or at the hub, beginning with the servers. It omits pools.
func (p *Plan) gateways(place string) []string {
	names := slices.DeleteFunc(p.names(), func(name string) bool {
		m := p.Machines[name]
		return m.Pool || !slices.Contains(m.Roles, allinone.RoleScheduler) || p.place(name) != place
	})
	slices.SortStableFunc(names, func(a, b string) int {
		rank := func(name string) int { return slices.Index(append(slices.Clone(p.serversOf(place)), name), name) }
		return rank(a) - rank(b)
	})
	return names
}

// gatewayPort returns ports.gateway of a machine, or 0 if its site.yaml does not set it or is not here.
func (c *Cluster) gatewayPort(name string) (int, error) {
	var has struct{ Ports struct{ Gateway int } }
	_, err := readYAML(c.path(name, fileSite), &has)
	return has.Ports.Gateway, err
}

// clientPorts returns the ports in client.env that are not the default, by host.
func (c *Cluster) clientPorts() map[string]int {
	ports := map[string]int{}
	for server := range strings.SplitSeq(strings.Trim(c.clientSetting("RUBATO_SERVER"), "\"' \r"), ",") {
		u, err := url.Parse(server)
		if err != nil {
			continue
		}
		if port, _ := strconv.Atoi(cmp.Or(u.Port(), "443")); port != allinone.DefaultConfig().Ports.Gateway {
			ports[u.Hostname()] = port
		}
	}
	return ports
}
