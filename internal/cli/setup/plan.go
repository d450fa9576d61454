package setup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// Plan lists the machines of a cluster. It is stored as admin/cluster.yaml.
type Plan struct {
	// Servers are the machines with NATS, etcd and a coordinator. They cannot change later.
	Servers []string `yaml:"servers"`
	// Sites has the machines with NATS and etcd of each edge site. They cannot change later, either.
	Sites    map[string][]string `yaml:"sites,omitempty"`
	Zones    map[string]Zone     `yaml:"zones"`
	Machines map[string]Machine  `yaml:"machines"`
	// Regions are the trusted ones of the Sites. Control means that the hub is only their control plane.
	Regions []string `yaml:"regions,omitempty,flow"`
	Control bool     `yaml:"control_plane,omitempty"`
	// Joined are the Sites that are confined to some tenants. The catalog has those.
	Joined []string `yaml:"joined_sites,omitempty,flow"`
	// Links has those of the joined sites. A stored plan can lack some.
	Links map[string]Link `yaml:"links,omitempty"`
	// Revoked are the names of revoked sites and their zones.
	Revoked []string `yaml:"revoked,omitempty,flow"`
	// Hosts are extra names in the certificates of the hub's gateways and servers, for example that of a load balancer.
	// SiteHosts has those of each edge site. See also Wildcard.
	Hosts     []string            `yaml:"hosts,omitempty"`
	SiteHosts map[string][]string `yaml:"site_hosts,omitempty"`
	// SecretSites are the edge sites whose schedulers get the key for secrets.
	SecretSites []string `yaml:"secret_sites,omitempty,flow"`
	// CatalogTokens makes new edge sites accept only the catalog's tokens. They get no token file, and so no operator's
	// token. Untrusted implies it. TokenlessSites are the sites that were added so.
	CatalogTokens  bool     `yaml:"catalog_tokens,omitempty"`
	TokenlessSites []string `yaml:"tokenless_sites,omitempty,flow"`
	// Peers lets nodes fetch from each other. Clusters of earlier releases lack it, so that they open no new port.
	Peers bool `yaml:"peers,omitempty"`
	// AutoAsync sets async.max_running to auto. Clusters of earlier releases lack it, since the fixed limit may be all
	// that protects a database.
	AutoAsync bool `yaml:"auto_async,omitempty"`
	// HomeZones turns on that setting at the hub and in regions. Clusters of earlier releases lack it.
	HomeZones bool `yaml:"home_zones,omitempty"`
	// LimitAccelerator has no effect, but stored plans have it.
	LimitAccelerator bool `yaml:"limit_accelerator,omitempty"`
	// Untrusted is nil unless the tenants' code is not trusted.
	Untrusted *Untrusted `yaml:"untrusted_tenants,omitempty"`
	// Releases are the installations in Kubernetes, by their names in Helm.
	Releases map[string]Release `yaml:"releases,omitempty"`
	// EdgeByName are the zones that this command has made edge zones because of their names.
	EdgeByName []string `yaml:"-"`
}

// Zone is a group of machines near each other.
type Zone struct {
	Tier   string `yaml:"tier"`
	Region string `yaml:"region"`
	// Site is the edge site of the zone. If it is empty, the zone uses the servers of the hub.
	Site string `yaml:"site,omitempty"`
}

// Machine is one machine, or a pool: any number of machines with the same files, which run either a node or a
// scheduler.
type Machine struct {
	Address string   `yaml:"address,omitempty"`
	Zone    string   `yaml:"zone"`
	Roles   []string `yaml:"roles,flow"`
	Pool    bool     `yaml:"pool,omitempty"`
	// Release is set for pods of the Helm chart.
	Release string `yaml:"release,omitempty"`
}

// schedulersPerZone is how many machines of a zone get a scheduler: a leader and two standbys.
const schedulersPerZone = 3

// Named is a machine as given on the command line. It need not have a zone.
type Named struct {
	Zone, Name, Address string
	// Role is its only role. Without one it runs a node, and a scheduler if its zone needs another.
	Role string
	// ZoneRegion is the region of its zone, if the operator has named one. See SetZoneRegion.
	ZoneRegion string
	// Tier is that of its zone, if the operator has named one. See SetTiers.
	Tier string
}

// defaultZone is for machines without a zone. At an edge site, the site's name is the default.
const defaultZone = "main"

// ParseMachine reads [ZONE/]NAME[:ROLE]=ADDRESS.
func ParseMachine(s string) (Named, error) {
	place, addr, found := strings.Cut(s, "=")
	zone, name, zoned := strings.Cut(place, "/")
	if !zoned {
		zone, name = "", place
	}
	if !found || addr == "" {
		return Named{}, fmt.Errorf("%w: machine %q: want NAME=ADDRESS or ZONE/NAME=ADDRESS", api.ErrInvalid, s)
	}
	name, role, hasRole := strings.Cut(name, ":")
	if hasRole && role != allinone.RoleNode && role != allinone.RoleScheduler {
		return Named{}, fmt.Errorf("%w: machine %q: want the role node or scheduler", api.ErrInvalid, s)
	}
	errs := []error{api.CheckName("machine", name), allinone.CheckAddress(addr)}
	if zoned {
		errs = append(errs, api.CheckName("zone", zone))
	}
	return Named{Zone: zone, Name: name, Address: addr, Role: role}, errors.Join(errs...)
}

// NewPlan makes the plan of a new cluster. Of three machines or more, the first three are servers, unless servers names
// others. A zone with "edge" in its name is an edge zone.
func NewPlan(machines []Named, servers, hosts []string) (*Plan, error) {
	return newPlan(false, machines, servers, hosts)
}

func newPlan(control bool, machines []Named, servers, hosts []string) (*Plan, error) {
	p := &Plan{Control: control, Zones: map[string]Zone{}, Machines: map[string]Machine{}, Servers: servers}
	p.Peers = true
	p.AutoAsync = true
	p.HomeZones = true
	if len(servers) == 0 {
		p.Servers = firstServers(machines)
	}
	if err := errors.Join(p.Add("", machines), p.addHosts("", hosts), p.checkDomains()); err != nil {
		return nil, err
	}
	if n := len(p.Servers); n != 1 && n != 3 && n != 5 {
		return nil, fmt.Errorf("%w: servers: %d machines: want one, three or five", api.ErrInvalid, n)
	}
	for _, s := range p.Servers {
		if _, ok := p.Machines[s]; !ok {
			return nil, fmt.Errorf("%w: servers: %q is not one of the machines", api.ErrInvalid, s)
		}
	}
	return p, nil
}

// firstServers chooses the first machine, or the first three if there are as many. It skips those that only run a node,
// since servers have keys for the whole cluster.
func firstServers(machines []Named) (names []string) {
	machines = slices.DeleteFunc(slices.Clone(machines), func(m Named) bool { return m.Role == allinone.RoleNode })
	n := 1
	if len(machines) >= 3 {
		n = 3
	}
	for _, m := range machines[:min(n, len(machines))] {
		names = append(names, m.Name)
	}
	return names
}

// Add adds machines: to an edge site, or where their zones are if place is empty. The first machines of a new site are
// its servers.
func (p *Plan) Add(place string, machines []Named) error {
	if _, ok := p.Sites[place]; !ok && place != "" {
		if err := p.newSite(place, machines); err != nil {
			return err
		}
	}
	for _, m := range machines {
		if _, ok := p.Machines[m.Name]; ok {
			return fmt.Errorf("%w: duplicate machine name %q", api.ErrInvalid, m.Name)
		}
		m, err := p.atControlPlane(place, m)
		if err != nil {
			return err
		}
		zone := cmp.Or(m.Zone, place, defaultZone)
		if err := p.zone(zone, place, m.ZoneRegion, m.Tier); err != nil {
			return err
		}
		for name, other := range p.Machines {
			if other.Release != "" && p.directory(name) == m.Name {
				return fmt.Errorf("%w: release %s has a directory named %s", api.ErrInvalid, other.Release, m.Name)
			}
			// Two sites may use the same private addresses. All sites must reach the hub.
			at, there := p.Zones[zone].Site, p.place(name)
			if other.Address == m.Address && (at == there || at == "" || there == "") {
				return fmt.Errorf("%w: %s and %s have the same address, %s", api.ErrInvalid, name, m.Name, m.Address)
			}
		}
		roles := []string{allinone.RoleNode}
		if m.Role != "" {
			roles = []string{m.Role}
		} else if p.schedulers(zone) < schedulersPerZone {
			roles = []string{allinone.RoleScheduler, allinone.RoleNode}
		}
		p.Machines[m.Name] = Machine{Address: m.Address, Zone: zone, Roles: roles}
	}
	for _, m := range machines {
		if zone := p.Machines[m.Name].Zone; p.schedulers(zone) == 0 {
			return fmt.Errorf("%w: %s only runs a node, and zone %s has no scheduler: name another zone, as in "+
				`ZONE/%[2]s:node=ADDRESS, or add a machine without ":node"`, api.ErrInvalid, m.Name, zone)
		}
	}
	return nil
}

// newSite chooses the servers of a new site among its machines.
func (p *Plan) newSite(place string, machines []Named) error {
	if err := cmp.Or(servers.CheckSite(place), p.checkNotRevoked(place)); err != nil {
		return err
	}
	if len(machines) == 0 {
		return fmt.Errorf("%w: site %s is new: specify its machines", api.ErrInvalid, place)
	}
	for _, s := range p.Servers {
		if addr := p.Machines[s].Address; Loopback(addr) && !Loopback(machines[0].Address) {
			return fmt.Errorf("%w: other machines cannot reach the hub server %s at %s: a cluster with edge sites "+
				"needs routable addresses", api.ErrInvalid, s, addr)
		}
	}
	if p.Sites == nil {
		p.Sites = map[string][]string{}
	}
	p.Sites[place] = firstServers(machines)
	if p.IsJoined(place) { // one link, and so one relay
		p.Sites[place] = p.Sites[place][:min(len(p.Sites[place]), 1)]
	} else if !p.At(place).Trusted() && (p.CatalogTokens || p.Untrusted != nil) {
		p.TokenlessSites = append(p.TokenlessSites, place)
	}
	return nil
}

// Tokenless reports whether the gateways of an edge site have no token file.
func (p *Plan) Tokenless(site string) bool { return slices.Contains(p.TokenlessSites, site) }

// Pools names the zones that get a pool of nodes, and one of gateways. Both may be empty.
type Pools struct{ Nodes, Gateways string }

// AddPool adds a pool of machines with one role to a zone, and returns its name.
func (p *Plan) AddPool(zone, role string) (string, error) {
	if _, ok := p.Zones[zone]; !ok {
		return "", fmt.Errorf("%w: zone %q: want one of %s", api.ErrInvalid, zone,
			strings.Join(slices.Sorted(maps.Keys(p.Zones)), ", "))
	}
	name := "pool-" + zone
	if role == allinone.RoleScheduler {
		name = "gateways-" + zone
	}
	if _, ok := p.Machines[name]; ok {
		return "", fmt.Errorf("%w: zone %s already has a pool, %s", api.ErrInvalid, zone, p.directory(name))
	}
	p.Machines[name] = Machine{Zone: zone, Roles: []string{role}, Pool: true}
	return name, nil
}

// zone makes sure that there is a zone, and that it is at a site if place names one. region and tier may be empty.
func (p *Plan) zone(name, place, region, tier string) error {
	if region != "" && (place != "" || p.Control) {
		return fmt.Errorf("%w: --zone-region is for a hub that runs functions: the zones of a --region are siblings "+
			"already, and an edge site has none", api.ErrInvalid)
	}
	if z, ok := p.Zones[name]; ok {
		if region != "" && z.Region != region {
			return fmt.Errorf("%w: zone %s already has the region %s: change that in %s/%s and in each %s of the zone",
				api.ErrInvalid, name, z.Region, admin, filePlan, fileSite)
		}
		if tier != "" && z.Tier != tier {
			return fmt.Errorf("%w: zone %s already has the tier %s: change that in %s/%s and in each %s of the zone",
				api.ErrInvalid, name, z.Tier, admin, filePlan, fileSite)
		}
		if place != "" && z.Site != place {
			return fmt.Errorf("%w: zone %s is already at %s: use another zone name, such as "+
				"%s-%s/NAME=ADDRESS", api.ErrInvalid, name,
				cmp.Or(z.Site, "the hub"), place, name)
		}
		return nil
	}
	tier, err := p.tierOf(name, place, tier)
	if err != nil {
		return err
	}
	p.Zones[name] = Zone{Tier: tier, Region: cmp.Or(place, region, name), Site: place}
	return cmp.Or(p.checkNotRevoked(name), p.checkZoneLimits(name))
}

// Loopback reports whether only the machine itself reaches this address.
func Loopback(addr string) bool {
	ip := net.ParseIP(addr)
	return ip != nil && ip.IsLoopback()
}

// serversOf returns the machines with the servers of a site, or of the hub.
func (p *Plan) serversOf(place string) []string {
	if place == "" {
		return p.Servers
	}
	return p.Sites[place]
}

// zonesOf returns the zones of a site, each with the user of its schedulers.
func (p *Plan) zonesOf(place string) map[string]string {
	out := map[string]string{}
	for name, z := range p.Zones {
		if z.Site == place {
			out[name] = schedulerUser(name)
		}
	}
	return out
}

// hostsOf returns the extra host names of a site, or of the hub.
func (p *Plan) hostsOf(place string) []string {
	if place == "" {
		return p.Hosts
	}
	return p.SiteHosts[place]
}

// named reports whether the extra host names of a machine's site are in its certificate.
func (p *Plan) named(name string) bool {
	return slices.Contains(p.Machines[name].Roles, allinone.RoleScheduler) ||
		slices.Contains(p.serversOf(p.place(name)), name)
}

// addHosts adds names to a site, or to the hub.
func (p *Plan) addHosts(place string, hosts []string) error {
	all := slices.Clone(p.hostsOf(place))
	for _, h := range hosts {
		if err := checkHost(h); err != nil {
			return err
		}
		if isWildcard(h) {
			all = slices.DeleteFunc(all, isWildcard)
		}
		if !slices.Contains(all, h) {
			all = append(all, h)
		}
	}
	if place == "" {
		p.Hosts = all
	} else if len(all) > 0 {
		if p.SiteHosts == nil {
			p.SiteHosts = map[string][]string{}
		}
		p.SiteHosts[place] = all
	}
	return nil
}

// place returns the site of a machine, or "" for the hub.
func (p *Plan) place(name string) string { return p.Zones[p.Machines[name].Zone].Site }

func (p *Plan) schedulers(zone string) (n int) {
	for _, m := range p.Machines {
		if m.Zone == zone && !m.Pool && slices.Contains(m.Roles, allinone.RoleScheduler) {
			n++
		}
	}
	return n
}

// names returns the names of all machines and pools, sorted.
func (p *Plan) names() []string { return slices.Sorted(maps.Keys(p.Machines)) }

func readPlan(text []byte) (*Plan, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	p := &Plan{}
	if err := d.Decode(p); err != nil {
		return nil, err
	}
	return p, nil
}
