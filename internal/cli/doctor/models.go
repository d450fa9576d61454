package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// modelServers compares the attached servers of all zones.
func (c *checker) modelServers(zones map[string]*gatewayResponse) {
	weights := map[string]map[string][]string{} // nodes, by model and weights
	stamps := map[string]string{}               // the first node with each
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		for _, n := range zones[zone].Report.Nodes {
			if n.Server == nil || !n.Live {
				continue
			}
			node := zone + "/" + n.Name
			if first, ok := stamps[n.Server.Stamp]; ok && n.Server.Stamp != "" {
				c.add(severityProblem, "node "+node,
					fmt.Sprintf("has the same model server as node %s, so its memory and its calls count twice", first),
					"Attach each server once, under one of its addresses.")
			} else {
				stamps[n.Server.Stamp] = node
			}
			for _, m := range n.Server.Models {
				if m.Weights == "" {
					continue
				}
				if weights[m.Name] == nil {
					weights[m.Name] = map[string][]string{}
				}
				weights[m.Name][m.Weights] = append(weights[m.Name][m.Weights], node)
			}
		}
	}
	for _, model := range slices.Sorted(maps.Keys(weights)) {
		if len(weights[model]) > 1 {
			c.otherWeights(model, weights[model])
		}
	}
}

// otherWeights reports a model whose servers disagree. nodes are by weights.
func (c *checker) otherWeights(model string, nodes map[string][]string) {
	var versions, all []string
	for _, w := range slices.Sorted(maps.Keys(nodes)) {
		versions, all = append(versions, w+" on "+joinPlaces(nodes[w])), append(all, nodes[w]...)
	}
	problem := fmt.Sprintf("the model %s has different weights: %s. Embeddings of different weights cannot be compared",
		model, strings.Join(versions, "; "))
	for _, node := range all {
		c.add(severityWarning, "node "+node, problem,
			"Pull the same version on each server, or give the versions different names.")
	}
}
