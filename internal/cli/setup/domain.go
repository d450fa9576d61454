package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hosts"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Wildcard is the prefix of the extra host name that covers function URLs, like *.fn.example.com. A site or the hub has
// at most one. The rest of the name is the setting gateway.domain of its schedulers.
const Wildcard = "*."

func isWildcard(host string) bool { return strings.HasPrefix(host, Wildcard) }

// domainOf returns the wildcard domain of a site or of the hub, or "".
func (p *Plan) domainOf(place string) string {
	for _, h := range p.hostsOf(place) {
		if domain, ok := strings.CutPrefix(h, Wildcard); ok {
			return domain
		}
	}
	return ""
}

// checkHost checks an extra host name.
func checkHost(host string) error {
	if domain, ok := strings.CutPrefix(host, Wildcard); ok {
		if err := hosts.CheckDomain(domain); err != nil {
			return fmt.Errorf("%w: domain %w", api.ErrInvalid, err)
		}
	} else if allinone.CheckAddress(host) != nil {
		return fmt.Errorf("%w: host %q: want a name such as rubato.example.com, without a port", api.ErrInvalid, host)
	}
	return nil
}

// checkDomains rejects a wildcard domain that includes a name of a gateway, where a function would replace the API.
func (p *Plan) checkDomains() error {
	for _, name := range p.names() {
		place := p.place(name)
		domain := p.domainOf(place)
		for _, h := range append([]string{p.Machines[name].Address}, p.hostsOf(place)...) {
			if domain != "" && !isWildcard(h) && hosts.Below(hosts.Name(h), domain) {
				return fmt.Errorf("%w: domain %s includes %s: use a dedicated domain for functions, such as fn.%[2]s",
					api.ErrInvalid, domain, h)
			}
		}
	}
	return nil
}

// configureDomain writes the wildcard domain of their place into the configuration of those machines that have a
// scheduler, and returns them.
func (c *Cluster) configureDomain(machines []string) (changed []string, err error) {
	for _, name := range machines {
		if !slices.Contains(c.Plan.Machines[name].Roles, allinone.RoleScheduler) {
			continue
		}
		if err := c.configure(name, c.Plan.domainOf(c.Plan.place(name)), "scheduler", "gateway", "domain"); err != nil {
			return nil, err
		}
		changed = append(changed, name)
	}
	return changed, nil
}
