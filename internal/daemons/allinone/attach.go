package allinone

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// attachedNodes returns the configurations of the nodes for Attach. They run no untrusted code, so they may share the
// NATS user of the machine's scheduler, which covers all nodes of the zone. Without one, they use that of its node.
func (c *Config) attachedNodes() ([]daemons.NodeConfig, error) {
	list, err := daemons.NameAttachments(c.Attach, c.Name)
	base := c.Node
	if c.Runs(RoleScheduler) {
		base.NATS = c.Scheduler.NATS
	}
	var nodes []daemons.NodeConfig
	for _, a := range list {
		if a.APIKeyFile != "" && !filepath.IsAbs(a.APIKeyFile) {
			a.APIKeyFile = c.file(a.APIKeyFile)
		}
		nodes = append(nodes, a.Node(base, c.Dir))
	}
	return nodes, err
}

// NodesOfFile returns the names of the nodes that use FileNode on a machine with this site.yaml.
func NodesOfFile(machine string, text []byte) ([]string, error) {
	var c struct {
		Roles  []string
		Attach []daemons.Attachment
	}
	if err := yaml.Unmarshal(text, &c); err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	names := []string{machine}
	if slices.Contains(c.Roles, RoleScheduler) {
		return names, nil
	}
	list, err := daemons.NameAttachments(c.Attach, machine)
	for _, a := range list {
		names = append(names, a.Name)
	}
	return names, err
}

// checkAttached checks the nodes for Attach.
func (c *Config) checkAttached(v *api.Validator) {
	nodes, err := c.attachedNodes()
	if v.Add(err); err != nil {
		return
	}
	for i := range nodes {
		n := &nodes[i]
		name := n.Node.Name
		if err := n.Validate(); err != nil {
			v.Add(fmt.Errorf("server %s: %w", name, err))
		}
		v.Require(name != c.Node.Node.Name || !c.Runs(RoleNode), "attach: name %s: the machine's own node has it", name)
		v.Require(c.Runs(RoleScheduler) || permitted(n), "attach: %s does not permit the node %s: add the server to "+
			`%s/site.yaml in the directory of "rubato init", run "rubato init renew", and copy the files again`,
			FileNode, name, c.Name)
	}
}

// permitted reports whether a node's NATS user can receive its calls. Otherwise, the node would only look healthy.
func permitted(n *daemons.NodeConfig) bool {
	user, err := servers.ReadUser(n.NATS.CredsFile)
	if err != nil {
		return true // Validate reports a missing file, and there are other kinds of credentials
	}
	allowed := user.Sub.Allow
	return len(allowed) == 0 || allowed.Contains(wire.SubjectNode(n.Node.Zone, n.Node.Name, "*")) ||
		allowed.Contains(wire.SubjectNode(n.Node.Zone, "*", "*"))
}

// attachedPart runs the nodes for Attach. They are one part, so that they drain at the same time.
func (c *Config) attachedPart(log *slog.Logger) *part {
	return &part{name: "model servers", takesCalls: true, start: func(context.Context) (*instance, error) {
		nodes, err := c.attachedNodes()
		return &instance{run: func(ctx context.Context) error {
			g, ctx := errgroup.WithContext(ctx)
			for _, n := range nodes {
				g.Go(func() error { return runPart(ctx, nodePart("node "+n.Node.Name, n, log), log, func() {}) })
			}
			return g.Wait()
		}}, err
	}}
}
