package setup

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// Link says how a joined site reaches the hub.
type Link struct {
	// Hub replaces the addresses of the hub's servers, each HOST:PORT.
	Hub     []string `yaml:"hub,omitempty,flow"`
	Proxy   string   `yaml:"proxy,omitempty"`
	Metered bool     `yaml:"metered,omitempty"`
}

// SetLink sets the link of a joined site that is about to be added.
func (p *Plan) SetLink(site string, l Link) error {
	if l.Proxy != "" {
		if _, err := servers.ParseProxy(l.Proxy); err != nil {
			return err
		}
	}
	for _, address := range l.Hub {
		host, port, err := net.SplitHostPort(address)
		if _, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil {
			return fmt.Errorf("%w: --hub %q: want HOST:PORT, such as hub.example.com:443", api.ErrInvalid, address)
		}
		isServer := slices.ContainsFunc(p.Servers, func(name string) bool { return p.Machines[name].Address == host })
		if !isServer && !slices.Contains(p.hostsOf(""), host) {
			return fmt.Errorf(`%w: --hub %s: the hub's certificates lack this name: run "rubato init add --host %s" first`,
				api.ErrInvalid, address, host)
		}
	}
	if p.Links == nil {
		p.Links = map[string]Link{}
	}
	p.Links[site] = l
	return nil
}

// apply adds the link to the settings of a machine.
func (l Link) apply(s *settings) {
	s.Metered = l.Metered
	if len(s.Hub) == 0 { // it is no server
		return
	}
	s.HubProxy = l.Proxy
	if len(l.Hub) > 0 {
		s.Hub = l.Hub
		s.HubTLSFirst = strings.HasSuffix(l.Hub[0], ":443")
	}
}
