package setup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// fileSite is the configuration of a machine.
const fileSite = "site.yaml"

// settings are those of a machine's configuration.
type settings struct {
	Name        string            `yaml:"name,omitempty"`
	Address     string            `yaml:"address,omitempty"`
	Servers     map[string]string `yaml:"servers"`
	Site        string            `yaml:"site,omitempty"`
	SiteRole    api.SiteRole      `yaml:"site_role,omitempty"`
	Joined      bool              `yaml:"joined,omitempty"`
	Hub         []string          `yaml:"hub,omitempty,flow"`
	HubProxy    string            `yaml:"hub_proxy,omitempty"`
	HubTLSFirst bool              `yaml:"hub_tls_first,omitempty"`
	Metered     bool              `yaml:"metered,omitempty"`
	Zone        string            `yaml:"zone"`
	Tier        string            `yaml:"tier"`
	Region      string            `yaml:"region"`
	Roles       []string          `yaml:"roles,flow"`
	ByUse       bool              `yaml:"by_use,omitempty"`
	Peers       bool              `yaml:"peers,omitempty"`
	Listen      string            `yaml:"listen,omitempty"`
	Ports       struct {
		Sites int `yaml:"sites"`
	} `yaml:"ports,omitempty"`
	// Scheduler has only what differs from the defaults.
	Scheduler struct {
		Gateway struct {
			Domain     string  `yaml:"domain,omitempty"`
			TokensFile *string `yaml:"tokens_file,omitempty"`
		} `yaml:"gateway,omitempty"`
		Async struct {
			MaxRunning string `yaml:"max_running"`
		} `yaml:"async,omitempty"`
		Zone struct {
			Scheduler struct {
				HomeZones bool `yaml:"home_zones"`
			} `yaml:"scheduler"`
		} `yaml:"zone,omitempty"`
	} `yaml:"scheduler,omitempty"`
	Coordinator *coordinatorSettings `yaml:"coordinator,omitempty"`
	Node        *nodeSettings        `yaml:"node,omitempty"`
}

// settings returns those of a machine. hub has the addresses for the servers of a site.
func (p *Plan) settings(name string, hub []string) *settings {
	m, z := p.Machines[name], p.Zones[p.Machines[name].Zone]
	s := &settings{
		Servers: map[string]string{}, Site: z.Site, Zone: m.Zone, Tier: z.Tier, Region: z.Region, Roles: m.Roles,
		ByUse: slices.Contains(m.Roles, allinone.RoleNode), Node: p.nodeSettings(name), SiteRole: p.roleOf(z.Site),
		Peers:  p.Peers && m.Release == "" && slices.Contains(m.Roles, allinone.RoleNode), // a chart has its own value
		Joined: p.IsJoined(z.Site), Coordinator: p.coordinatorSettings(name),
	}
	if slices.Contains(m.Roles, allinone.RoleScheduler) {
		s.Scheduler.Gateway.Domain = p.domainOf(z.Site)
		s.Scheduler.Zone.Scheduler.HomeZones = p.HomeZones && p.At(z.Site).Trusted() && z.Tier == "core"
		if p.AutoAsync {
			s.Scheduler.Async.MaxRunning = "auto"
		}
		if p.Tokenless(z.Site) {
			s.Scheduler.Gateway.TokensFile = new("")
		}
	}
	switch { // machines that share their files use their host names
	case m.Release != "" || m.Pool && slices.Contains(m.Roles, allinone.RoleScheduler):
		s.Listen = "0.0.0.0"
	case !m.Pool:
		s.Name, s.Address = name, m.Address
	}
	// In Kubernetes only a Service exposes the port, and sites then need no restart.
	if (m.Release != "" || p.Control) && slices.Contains(p.Servers, name) {
		s.Ports.Sites = SitesPort
	}
	for _, server := range p.serversOf(z.Site) {
		s.Servers[server] = p.Machines[server].Address
		if server == name && z.Site != "" {
			s.Hub = hub
		}
	}
	p.Links[z.Site].apply(s)
	return s
}

// file returns the configuration of a machine. Its only secret can be a proxy's password.
func (s *settings) file() ([]byte, error) {
	text := bytes.NewBufferString("# \"rubato site --print-config\" prints all settings.\n")
	if s.Servers[s.Name] != "" {
		text.WriteString("# This machine is a server: see docs/guides/servers.md before you edit name, address or servers.\n")
	}
	e := yaml.NewEncoder(text)
	e.SetIndent(2)
	if err := e.Encode(s); err != nil {
		return nil, err
	}
	return text.Bytes(), e.Close()
}

// nodesOf returns the names of the nodes that use a machine's node.creds.
func (c *Cluster) nodesOf(name string) ([]string, error) {
	if c.Plan.Machines[name].Pool {
		return []string{"*"}, nil
	}
	file := c.path(name, fileSite)
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	nodes, err := allinone.NodesOfFile(name, text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return nodes, nil
}

// SitesPort is where the hub accepts sites, unless its files name another port. It is NATS' default for leaf nodes.
const SitesPort = 7422

// openHub lets the hub's servers accept sites, and sets c.hub to their addresses. A cluster without sites has no such
// port. Other settings of the files stay.
func (c *Cluster) openHub() error {
	c.hub = nil
	if release := c.Plan.releaseAt(""); release != "" {
		hosts, err := c.Plan.sitesHosts(release)
		for _, host := range hosts {
			c.hub = append(c.hub, net.JoinHostPort(host, strconv.Itoa(SitesPort)))
		}
		return err
	}
	for _, name := range c.Plan.Servers {
		var has struct{ Ports struct{ Sites int } }
		found, err := readYAML(c.path(name, fileSite), &has)
		switch {
		case err != nil:
			return err
		case !found:
			c.ByHand = append(c.ByHand, name)
		case has.Ports.Sites == 0:
			if err := c.configure(name, SitesPort, "ports", "sites"); err != nil {
				return err
			}
			c.Changed = append(c.Changed, name)
		}
		if !exists(c.path(name, keyring.File)) && c.hasKey(name) && !c.schedules(name) && !slices.Contains(c.Changed, name) {
			c.Changed = append(c.Changed, name) // for the first joined site
		}
		port := strconv.Itoa(cmp.Or(has.Ports.Sites, SitesPort))
		c.hub = append(c.hub, net.JoinHostPort(c.Plan.Machines[name].Address, port))
	}
	return c.machines(c.Changed, false) // NATS users from before the first site may lack permissions
}

// CheckServers rejects edits of the servers' names. The files of the last command show which machines were servers.
func (c *Cluster) CheckServers() error {
	for _, name := range c.Plan.names() {
		var has struct{ Servers map[string]string }
		if _, err := readYAML(c.path(name, fileSite), &has); err != nil {
			return err
		}
		planned := slices.Sorted(slices.Values(c.Plan.serversOf(c.Plan.place(name))))
		serves, served := slices.Contains(planned, name), exists(c.path(name, allinone.FileAccounts))
		switched := serves != served && exists(c.path(name, allinone.FileKey)) // its files may be kept elsewhere
		renamed := serves && len(planned) > 1 && c.users.Complete && c.users.Keys[name] == nil
		disagrees := serves && len(has.Servers) > 0 && !slices.Equal(planned, slices.Sorted(maps.Keys(has.Servers)))
		if switched || renamed || disagrees {
			return fmt.Errorf("%w: machine %s: the names of the servers have changed: undo the edit, or add --new-servers "+
				"if all servers will start without data (see docs/guides/servers.md). If it never ran as a server and "+
				"should not, delete its %s", api.ErrInvalid, name, allinone.FileAccounts)
		}
	}
	return nil
}

// readYAML decodes a file into v, which stays as it is if the file does not exist.
func readYAML(file string, v any) (found bool, _ error) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = yaml.Unmarshal(text, v)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("%w: %s: %w", api.ErrInvalid, file, err)
	}
	return err == nil, nil
}

// configure changes one setting of a machine.
func (c *Cluster) configure(name string, value any, path ...string) error {
	file := c.path(name, fileSite)
	text, err := os.ReadFile(file)
	if err == nil {
		text, err = set(text, value, path...)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", api.ErrInvalid, file, err)
	}
	return durable.Write(file, text)
}

// set changes one setting in a YAML file. The others and the comments stay.
func set(text []byte, value any, path ...string) ([]byte, error) {
	doc := yaml.Node{}
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	if doc.Kind == 0 { // an empty file
		doc = yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}
	}
	at := doc.Content[0]
	for _, key := range path {
		if at.Kind != yaml.MappingNode {
			return nil, fmt.Errorf("line %d: want settings, with %s", at.Line, key)
		}
		i := 0
		for i < len(at.Content) && at.Content[i].Value != key {
			i += 2 // a mapping has keys and values in turn
		}
		if i == len(at.Content) {
			at.Content = append(at.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &yaml.Node{Kind: yaml.MappingNode})
		}
		at = at.Content[i+1]
	}
	if err := at.Encode(value); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := errors.Join(e.Encode(&doc), e.Close())
	return out.Bytes(), err
}
