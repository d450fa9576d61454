package zoned

import (
	"context"
	"encoding/json"

	"github.com/rubato-faas/rubato/api/wire"
)

// NodeCheckup is what a node said about itself, for "rubato doctor". Nodes of older releases have no Checkup.
type NodeCheckup struct {
	Name    string        `json:"name"`
	State   string        `json:"state"` // as in zonesched.NodeView, like all fields but the last
	SeenMs  float64       `json:"seen_ms_ago"`
	Live    bool          `json:"live"`
	Slower  float64       `json:"slower,omitempty"` // only the leader knows it
	SlowMs  float64       `json:"slow_for_ms,omitempty"`
	Checkup *wire.Checkup `json:"checkup,omitempty"`
}

// Nodes returns what this scheduler has heard from the zone's nodes, also if it is a standby.
func (d *Daemon) Nodes(ctx context.Context) ([]NodeCheckup, error) {
	all, _, err := d.nodesFrom(ctx, "", 0)
	if err != nil {
		return nil, err
	}
	var nodes []NodeCheckup
	for _, n := range all {
		nodes = append(nodes, NodeCheckup{n.Name, n.State, n.SeenMsAgo, n.Live, n.Slower, n.SlowForMs, n.Checkup})
	}
	return nodes, nil
}

// Coordinators returns the coordinator's view of all zones, like Zones, and the state of each coordinator. A leading
// coordinator of an older release leaves the second part out.
func (d *Daemon) Coordinators(ctx context.Context) (json.RawMessage, error) {
	return d.askCoordinator(ctx, "replicas", "")
}
