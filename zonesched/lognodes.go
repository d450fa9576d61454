package zonesched

import "strings"

// TenantLogNodes is LogNodes for all functions of a tenant.
func (in *Inspector) TenantLogNodes(tenant string, most int) (names []string) {
	if len(in.fleet.nodes) <= most {
		return in.LogNodes("", most)
	}
	for key, h := range in.fleet.holdings {
		if !strings.HasPrefix(key, tenant+"/") {
			continue
		}
		for _, n := range h.nodes {
			if n.health.live {
				names = append(names, n.name)
			}
		}
	}
	return names
}
