package setup

import (
	"fmt"
	"os"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Untrusted is the part of a plan that gives every node the safe defaults for untrusted tenants.
type Untrusted struct {
	// GVisor is the node setting gvisor. Empty means that functions run without it.
	GVisor string `yaml:"gvisor"`
}

// nodeSettings are the settings of a machine's node that differ from the defaults.
type nodeSettings struct {
	UntrustedTenants bool   `yaml:"untrusted_tenants"`
	GVisor           string `yaml:"gvisor"`
}

// nodeSettings returns nil if a machine needs none.
func (p *Plan) nodeSettings(name string) *nodeSettings {
	if p.Untrusted == nil || !slices.Contains(p.Machines[name].Roles, allinone.RoleNode) {
		return nil
	}
	return &nodeSettings{UntrustedTenants: true, GVisor: p.Untrusted.GVisor}
}

// Distrust prepares an existing cluster for untrusted tenants: its nodes, and those that are added later. It appends
// the machines that must restart to c.Changed. Their other settings stay, also those that allow more.
func (c *Cluster) Distrust(u Untrusted) error {
	c.Plan.Untrusted = &u
	edited := map[string][]byte{} // nothing is written if a file is missing or malformed
	for _, name := range c.Plan.names() {
		if c.Plan.nodeSettings(name) == nil {
			continue
		}
		file := c.path(name, fileSite)
		text, err := os.ReadFile(file)
		if err == nil {
			text, err = set(text, true, "node", "untrusted_tenants")
		}
		if err == nil {
			text, err = set(text, u.GVisor, "node", "gvisor")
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
