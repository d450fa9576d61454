package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

func TestRestrictionFindings(t *testing.T) {
	safe := func() *api.Restrictions {
		return &api.Restrictions{
			MinIsolation: api.IsolationNamespaces, NoHostNetwork: true, NoWasm: true, NoAccelerators: true,
			ClosedRanges: api.PrivateRanges(), Untrusted: true,
		}
	}
	wasm := []*api.Function{{Tenant: "t", Name: "w", Version: 2, Runtime: api.RuntimeWasm}}
	noWasm := []zoneview.Node{{Restrictions: safe()}}
	for _, c := range []struct {
		name   string
		change func(r *report.Report, first *report.Node)
		want   []string // each is in the text, or is not after "! "
		toDo   int
	}{
		{"safe", func(*report.Report, *report.Node) {}, []string{"no setting removes", "shares its machine", "! gVisor"}, 0},
		{"never asked", func(r *report.Report, _ *report.Node) {
			for i := range r.Nodes {
				r.Nodes[i].Restrictions, r.Nodes[i].GVisor = &api.Restrictions{NoWasm: true}, false
			}
		}, []string{"! NOTE"}, 0},
		{"forgotten node", func(_ *report.Report, n *report.Node) { n.Restrictions, n.GVisor = nil, false },
			[]string{"node edge/a: lets any tenant run code as the node's user"}, 1},
		{"reserved node", func(_ *report.Report, n *report.Node) {
			n.Restrictions, n.GVisor = &api.Restrictions{Tenants: []string{"own"}}, false
		}, []string{"! edge/a"}, 0},
		{"all open again", func(_ *report.Report, n *report.Node) {
			n.Restrictions, n.Accelerator, n.GVisor = &api.Restrictions{Untrusted: true}, "gpu-t4", false
		}, []string{"isolation process", "host network", "private networks", "WASM", "accelerator", "gVisor"}, 4},
		{"chosen ranges, no gVisor", func(_ *report.Report, n *report.Node) {
			n.Restrictions.ClosedRanges, n.GVisor = []string{"10.1.0.0/16", "100.0.0.0/8", "128.0.0.0/1"}, false
		}, []string{"reach addresses in 10.0.0.0/8\n", "apt install runsc"}, 0},
		{"stored versions", func(r *report.Report, _ *report.Node) {
			r.AddRestrictions(wasm, noWasm)
		}, []string{"function t/w:2: is not allowed on any node"}, 1},
		{"another zone may allow it", func(r *report.Report, _ *report.Node) {
			r.Zones = append(r.Zones, coordinator.ZoneStatus{Name: "core", State: "live"})
			r.AddRestrictions(wasm, noWasm)
		}, []string{"! t/w"}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			gateways := healthy()
			for _, g := range gateways {
				r := g.Report
				r.Restrictions = &report.Restrictions{}
				for i := range r.Nodes {
					r.Nodes[i].Live, r.Nodes[i].GVisor, r.Nodes[i].Restrictions = true, true, safe()
				}
				c.change(r, &r.Nodes[0])
			}
			d := diagnose(gateways, nil, time.Time{})
			text := d.Text(1000)
			if d.ToDo() != c.toDo {
				t.Errorf("%d to do, want %d:\n%s", d.ToDo(), c.toDo, text)
			}
			for _, w := range c.want {
				if part, not := strings.CutPrefix(w, "! "); strings.Contains(text, part) == not {
					t.Errorf("want %q in\n%s", w, text)
				}
			}
		})
	}
}
