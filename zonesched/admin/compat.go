package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// retiredCounters are always 0. They are in ZoneView for programs written against c1c5be32.
type retiredCounters struct{ Scouted, ShadowSlots, RuleDropped, RuleRestored uint64 }

// RetiredResort is the constant value of ZoneView.Resort, for the same programs.
const RetiredResort = `{"fallback":false,"by_rule":0,"by_fallback":0,"loss":0,"doubt":-1,"share":1}`

// UnmarshalJSON also reads the plain list of all nodes with which a leader of c1c5be32 replies.
func (p *NodePage) UnmarshalJSON(b []byte) error {
	if bytes.HasPrefix(b, []byte("[")) {
		return json.Unmarshal(b, &p.Nodes)
	}
	type page NodePage
	return json.Unmarshal(b, (*page)(p))
}

// liveNodes replaces the query "printers", which a leader of c1c5be32 does not know.
func (c *Client) liveNodes(ctx context.Context) (names []string, err error) {
	nodes, err := c.Nodes(ctx, c.zone)
	for i := range nodes {
		if nodes[i].Live {
			names = append(names, nodes[i].Name)
		}
	}
	return names, err
}

// notFoundIfUnknown maps the error of a leader of c1c5be32 about a query that it does not know to "not found", with
// which gateways of that release respond as well.
func notFoundIfUnknown(err error) error {
	if errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), "unknown query") {
		return fmt.Errorf("%w: the zone's leader runs an older release, which does not know this", api.ErrNotFound)
	}
	return err
}
