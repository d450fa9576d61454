package nodeagent

import (
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// purgeTenant stops a tenant's calls and streams, and drops its sandboxes, code and inputs as far as they are unused.
func (n *Node) purgeTenant(now time.Time, tenant string, out []Action) []Action {
	for _, id := range n.callsOf(tenant) {
		out = n.stop(now, id, api.OutcomeCanceled, api.CodeCanceled, "its tenant was deleted", out)
	}
	for _, s := range slices.Clone(n.pool.all) {
		if s.belongsTo(tenant) && s.up && len(s.runs)+s.streams == 0 { // also if it still works after a result
			out = n.dropSandbox(s, out)
		}
	}
	for _, key := range keysOf(tenant, n.artsOf) {
		out = n.purge(key, out)
	}
	for _, key := range keysOf(tenant, n.objs) {
		if o := n.objs[key]; o.present && o.pins == 0 {
			out = n.dropObject(o, out)
		}
	}
	return out
}

// Holds reports whether the node has calls, sandboxes, code or inputs of a tenant.
func (n *Node) Holds(tenant string) bool {
	return len(n.callsOf(tenant))+len(keysOf(tenant, n.artsOf))+len(keysOf(tenant, n.objs)) > 0 ||
		slices.ContainsFunc(n.pool.all, func(s *sandboxState) bool { return s.belongsTo(tenant) })
}

// LastSandbox returns the ID of the newest sandbox. IDs only grow.
func (n *Node) LastSandbox() uint64 { return n.pool.lastID }

// belongsTo is false for a loaded model, which all tenants share.
func (s *sandboxState) belongsTo(tenant string) bool {
	return s.model == "" && strings.HasPrefix(s.fnKey, tenant+"/")
}

// callsOf returns the IDs of a tenant's calls and streams, sorted.
func (n *Node) callsOf(tenant string) (ids []string) {
	for id, r := range n.runs {
		if r.m.Call.Tenant == tenant {
			ids = append(ids, id)
		}
	}
	for id, s := range n.streams {
		if s.sb.belongsTo(tenant) || s.slot != nil && s.slot.m.Call.Tenant == tenant {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// keysOf returns the keys "tenant/..." of a map, sorted.
func keysOf[V any](tenant string, m map[string]V) (keys []string) {
	prefix := tenant + "/"
	for k := range m {
		if strings.HasPrefix(k, prefix) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}
