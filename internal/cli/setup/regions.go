package setup

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Region is a region with some of its machines, as given on the command line.
type Region struct {
	Name     string
	Machines []Named
}

// controlZone is the zone of the hub's machines in a cluster of regions.
const controlZone = "control"

// ParseRegion reads NAME:MACHINE[,MACHINE]..., with machines as for ParseMachine.
func ParseRegion(s string) (Region, error) {
	name, machines, _ := strings.Cut(s, ":")
	if machines == "" || api.CheckName("region", name) != nil {
		return Region{}, fmt.Errorf("%w: region %q: want its name and its machines, such as eu:a=10.1.0.1,b=10.1.0.2",
			api.ErrInvalid, s)
	}
	r := Region{Name: name}
	for text := range strings.SplitSeq(machines, ",") {
		m, err := ParseMachine(strings.TrimSpace(text))
		if err != nil {
			return Region{}, err
		}
		r.Machines = append(r.Machines, m)
	}
	return r, nil
}

// NewRegionsPlan is NewPlan for a cluster whose hub is only the control plane. Each region gets the hosts, too, so that
// one name can lead to any of them.
func NewRegionsPlan(hub []Named, regions []Region, servers, hosts []string) (*Plan, error) {
	if len(hub) == 0 {
		return nil, fmt.Errorf("%w: regions need a hub: name its machines before --region, one in each of three "+
			"regions", api.ErrInvalid)
	}
	p, err := newPlan(true, hub, servers, hosts)
	if err != nil {
		return nil, err
	}
	for _, r := range regions {
		if err := p.DeclareRegion(r.Name); err != nil {
			return nil, err
		}
		if err := p.Add(r.Name, r.Machines); err != nil {
			return nil, err
		}
	}
	return p, p.checkDomains()
}

// DeclareRegion makes the site that is added under this name a region. It rejects an existing edge site.
func (p *Plan) DeclareRegion(name string) error {
	if p.At(name).IsRegion() {
		return nil
	}
	if _, exists := p.Sites[name]; exists {
		return fmt.Errorf("%w: %s is an edge site, and cannot become a region: choose another name", api.ErrInvalid, name)
	}
	p.Regions = append(p.Regions, name)
	if !p.Control {
		return nil
	}
	return p.addHosts(name, p.Hosts)
}

// roleOf returns the role of a site, or of the hub.
func (p *Plan) roleOf(place string) api.SiteRole {
	switch {
	case place == "" && p.Control:
		return api.SiteControl
	case slices.Contains(p.Regions, place):
		return api.SiteRegion
	}
	return ""
}

// At returns a site of the plan, or with "" its hub.
func (p *Plan) At(site string) places.Place {
	return places.New(site, p.roleOf(site), p.IsJoined(site))
}

// atControlPlane returns a machine as it is added to a place. At a control plane, it only runs a scheduler.
func (p *Plan) atControlPlane(place string, m Named) (Named, error) {
	if !p.Control || place != "" || p.Zones[m.Zone].Site != "" {
		return m, nil
	}
	if m.Role == allinone.RoleNode || len(p.Regions) > 0 && m.Role == "" {
		return m, fmt.Errorf("%w: the hub of a cluster of regions runs no functions: use --region REGION:%s=ADDRESS",
			api.ErrInvalid, m.Name)
	}
	m.Zone, m.Role = cmp.Or(m.Zone, controlZone), allinone.RoleScheduler
	return m, nil
}

// clientPlaces returns the places that have a file for the command line. That of the first one is Client.
func (p *Plan) clientPlaces() []string {
	if p.Control {
		return slices.Concat(p.Regions, p.Joined)
	}
	return slices.Concat([]string{""}, p.Regions, p.Joined)
}

// ClientOf returns the name of the file with the command line's settings for a region or a joined site.
func (p *Plan) ClientOf(place string) string {
	if slices.Index(p.clientPlaces(), place) <= 0 {
		return Client
	}
	return "client-" + place + ".env"
}

// IsClientFile reports whether a path relative to a cluster directory is one that ClientOf can return.
func IsClientFile(path string) bool {
	ofRegion, _ := filepath.Match("client-*.env", path) // the pattern is valid
	return path == Client || ofRegion
}
