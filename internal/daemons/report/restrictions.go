package report

import (
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// Restrictions is what follows from the restrictions of a zone's nodes.
type Restrictions struct {
	// Forbidden are the newest and the published versions that no node of the zone allows, at most MaxListed.
	Forbidden []Forbidden `json:"forbidden,omitempty"`
}

// Forbidden is a version that may run in a zone, but that no node there allows.
type Forbidden struct {
	Version string `json:"version"` // TENANT/NAME:VERSION
	Reason  string `json:"reason"`  // of one of the nodes
	// Zones is the number of zones that it is pinned to; 0 if it may run in all.
	Zones int `json:"zones,omitempty"`
}

// AddRestrictions compares versions with the restrictions of the nodes that run functions. Lost ones count.
func (r *Report) AddRestrictions(versions []*api.Function, nodes []zoneview.Node) {
	var distinct []*api.Restrictions
	for i := range nodes {
		if n := &nodes[i]; n.Server == nil && !slices.ContainsFunc(distinct, n.Restrictions.Equivalent) {
			distinct = append(distinct, n.Restrictions)
		}
	}
	out := &Restrictions{}
	if r.Restrictions = out; len(distinct) == 0 {
		return
	}
	forbidden, _ := firstVersions(versions, func(f *api.Function) bool {
		allows := func(n *api.Restrictions) bool { return n.Forbids(f) == "" }
		return !f.IsModel() && api.ZoneAllowed(f.Sites, r.Zone) && !slices.ContainsFunc(distinct, allows)
	})
	for _, f := range forbidden {
		out.Forbidden = append(out.Forbidden, Forbidden{
			Version: fmt.Sprintf("%s:%d", f.ID(), f.Version), Reason: distinct[0].Forbids(f), Zones: len(f.Sites),
		})
	}
}
