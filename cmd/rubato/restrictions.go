package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// maxListedTenants is how many of a node's tenants a table names. It counts more.
const maxListedTenants = 3

// restrictions formats a node's restrictions for a table: "min=namespaces no-wasm tenants=a,b", or "-".
func restrictions(n *zoneview.Node) string {
	r := cmp.Or(n.Restrictions, &api.Restrictions{})
	var words []string
	add := func(set bool, word string) {
		if set {
			words = append(words, word)
		}
	}
	tenants := "tenants=" + strings.Join(r.Tenants, ",")
	if len(r.Tenants) > maxListedTenants {
		tenants = fmt.Sprintf("%d-tenants", len(r.Tenants))
	}
	add(n.GVisor, "gvisor")
	add(r.Floor() != api.IsolationProcess, "min="+r.Floor())
	add(r.BelowFloor, "below-floor")
	add(r.NoHostNetwork, "no-host-network")
	add(r.NoWasm, "no-wasm")
	add(r.NoAccelerators, "no-accelerators")
	add(len(r.ClosedRanges) > 0, fmt.Sprintf("closed-ranges=%d", len(r.ClosedRanges)))
	add(len(r.Tenants) > 0, tenants)
	return cmp.Or(strings.Join(words, " "), "-")
}
