package setup

import (
	"fmt"
	"os"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Untrusted is the part of a plan that gives every node the safe defaults for untrusted tenants.
type Untrusted struct {
	// GVisor is the node setting gvisor. Empty means that functions run without it.
	GVisor string `yaml:"gvisor"`
	// Limits adds the limits for greedy tenants. Stored plans can lack it.
	Limits bool `yaml:"limits,omitempty"`
}

// The limits for greedy tenants.
const (
	sandboxDiskMB    = 512 // the default of AWS Lambda
	minWarmPercent   = 75
	namesPerFunction = 40
)

// coordinatorSettings are the settings of a machine's coordinator that differ from the defaults.
type coordinatorSettings struct {
	NamesPerFunction int `yaml:"names_per_function"`
}

// coordinatorSettings returns nil if a machine needs none.
func (p *Plan) coordinatorSettings(name string) *coordinatorSettings {
	if p.Untrusted == nil || !p.Untrusted.Limits || !slices.Contains(p.Servers, name) {
		return nil
	}
	return &coordinatorSettings{namesPerFunction}
}

// nodeSettings are the settings of a machine's node that differ from the defaults.
type nodeSettings struct {
	MinIsolation     string  `yaml:"min_isolation,omitempty"`
	UntrustedTenants bool    `yaml:"untrusted_tenants,omitempty"`
	GVisor           *string `yaml:"gvisor,omitempty"`
	FairCPU          bool    `yaml:"fair_cpu,omitempty"`
	SandboxDiskMB    int     `yaml:"sandbox_disk_mb,omitempty"`
	MinWarmPercent   int     `yaml:"min_warm_percent,omitempty"`
}

// nodeSettings returns nil if a machine needs none.
func (p *Plan) nodeSettings(name string) *nodeSettings {
	switch {
	case !slices.Contains(p.Machines[name].Roles, allinone.RoleNode):
		return nil
	case p.Untrusted == nil && p.JoinedSiteOf(name) != "": // its default is process
		return &nodeSettings{MinIsolation: api.IsolationLandlock}
	case p.Untrusted == nil:
		return nil
	}
	s := &nodeSettings{UntrustedTenants: true, GVisor: &p.Untrusted.GVisor}
	if p.Untrusted.Limits {
		s.FairCPU, s.SandboxDiskMB, s.MinWarmPercent = true, sandboxDiskMB, minWarmPercent
	}
	return s
}

// distrust adds a machine's settings for untrusted tenants to the text of its file. Limits that it has stay.
func (p *Plan) distrust(name string, text []byte) ([]byte, error) {
	var has struct{ Node, Coordinator map[string]any }
	err := yaml.Unmarshal(text, &has)
	setUnless := func(present map[string]any, section, key string, value any) {
		if err == nil && present[key] == nil {
			text, err = set(text, value, section, key)
		}
	}
	if s := p.nodeSettings(name); s != nil {
		setUnless(nil, "node", "untrusted_tenants", true)
		setUnless(nil, "node", "gvisor", s.GVisor)
		if has.Node["min_isolation"] == api.IsolationLandlock { // as in a join file
			setUnless(nil, "node", "min_isolation", api.IsolationNamespaces)
		}
		setUnless(has.Node, "node", "fair_cpu", s.FairCPU)
		setUnless(has.Node, "node", "sandbox_disk_mb", s.SandboxDiskMB)
		setUnless(has.Node, "node", "min_warm_percent", s.MinWarmPercent)
	}
	if s := p.coordinatorSettings(name); s != nil {
		setUnless(has.Coordinator, "coordinator", "names_per_function", s.NamesPerFunction)
	}
	return text, err
}

// Distrust prepares an existing cluster for untrusted tenants: its nodes, and those that are added later. It appends
// the machines that must restart to c.Changed. Their other settings stay, also those that allow more.
func (c *Cluster) Distrust(u Untrusted) error {
	c.Plan.Untrusted = &u
	edited := map[string][]byte{} // nothing is written if a file is missing or malformed
	for _, name := range c.Plan.names() {
		if c.Plan.nodeSettings(name) == nil && c.Plan.coordinatorSettings(name) == nil {
			continue
		}
		file := c.path(name, fileSite)
		text, err := os.ReadFile(file)
		if err == nil {
			text, err = c.Plan.distrust(name, text)
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", api.ErrInvalid, file, err)
		}
		if edited[file] = text; !slices.Contains(c.New, name) && !slices.Contains(c.Changed, name) {
			c.Changed = append(c.Changed, name)
		}
	}
	for file, text := range edited {
		if err := durable.Write(file, text); err != nil {
			return err
		}
	}
	c.Renamed = slices.DeleteFunc(c.Renamed, func(name string) bool { return slices.Contains(c.Changed, name) })
	return c.savePlan()
}
