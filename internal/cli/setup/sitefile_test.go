package setup

import (
	"os"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyChangedNamesOfServersAreRejected(t *testing.T) {
	edit := func(c *Cluster, servers ...string) {
		c.Plan.Servers = servers
		for _, name := range servers {
			must(t, c.configure(name, c.Plan.settings(name, nil).Servers, "servers"))
		}
	}
	for _, tc := range []struct {
		name     string
		change   func(*Cluster)
		rejected bool
	}{
		{"order", func(c *Cluster) { edit(c, "c", "b", "a") }, false},
		{"address", func(c *Cluster) { must(t, c.configure("a", "10.0.0.9", "servers", "c")) }, false},
		{"directory kept elsewhere", func(c *Cluster) { must(t, os.RemoveAll(c.path("a", ""))) }, false},
		{"users of 0.6.0", func(c *Cluster) { c.users = issued{} }, false},
		{"moved zone", func(c *Cluster) { must(t, c.Move("edge", "shop")) }, false},
		{"site in Kubernetes", func(c *Cluster) { must(t, c.AddRelease("r", Release{Namespace: "n"}, "shop", nil)) }, false},
		{"joined site", func(c *Cluster) {
			c.Plan.Joined = []string{"shop"}
			c.siteTenant = "main"
			c.Register = func(api.Site) error { return nil }
			must(t, c.Add("shop", machines(t, "x=10.1.0.1", "y=10.1.0.2"), Pools{Nodes: "shop"}))
		}, false},
		{"fewer, and renewed", func(c *Cluster) { edit(c, "a"); must(t, c.Renew()) }, false},
		{"fewer", func(c *Cluster) { edit(c, "a") }, true},
		{"more", func(c *Cluster) { edit(c, "a", "b", "c", "d", "e") }, true},
		{"only site.yaml", func(c *Cluster) { must(t, c.configure("a", "10.0.0.4", "servers", "d")) }, true},
		{"renamed", func(c *Cluster) {
			must(t, os.Rename(c.path("c", ""), c.path("x", "")))
			c.Plan.Machines["x"] = c.Plan.Machines["c"]
			delete(c.Plan.Machines, "c")
			edit(c, "a", "b", "x")
		}, true},
	} {
		p, err := NewPlan(machines(t, "a=10.0.0.1", "b=10.0.0.2", "c=10.0.0.3", "d=10.0.0.4", "edge/e=10.0.0.5"), nil, nil)
		must(t, err)
		c, err := Create(t.TempDir(), p, time.Now(), time.Hour)
		must(t, err)
		tc.change(c)
		if err := c.CheckServers(); (err != nil) != tc.rejected {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}
