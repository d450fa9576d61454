package daemons_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// A deployment starts a function in its home zone, where the calls of both zones then find it warm.
func TestHomeZones(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones = []daemons.ZoneSpec{{Name: "east", Tier: "core", Region: "eu"}, {Name: "west", Tier: "core", Region: "eu"}}
	o.Nodes, o.Schedulers, o.Coordinators = 1, 1, 1
	o.Zone.Gateway.Auth, o.Zone.Zone.Sched.HomeZones = "off", true
	cl := startCluster(ctx, t, o)
	east, err := client.New([]string{cl.GatewayURL("east")})
	must(t, err)
	west, err := client.New([]string{cl.GatewayURL("west")})
	must(t, err)
	example, err := functions.Find("sleep")
	must(t, err)
	file := filepath.Join(t.TempDir(), "sleep")
	must(t, os.WriteFile(file, example.Script(), 0o600))
	f := client.Function{Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, east, file), MemoryMB: 256}

	deployed := 0
	polltest.NoError(t, "a function with its home in the west", func() error { // the zones need their first plan
		deployed++
		f.Name = fmt.Sprint("f", deployed)
		_, _, err := east.DeployChecked(ctx, f, "")
		must(t, err)
		for _, c := range []*client.Client{east, west} {
			res, err := c.Invoke(ctx, client.Invocation{Function: f.Name, Payload: []byte("{}")})
			if err != nil {
				return err
			}
			var d record.Decision
			must(t, c.Look(ctx, "invocations/"+res.ID+"/explain", &d))
			if d.Home.Zone != "west" || d.Timing.Zone != "west" || d.Start != api.SandboxWarm.String() {
				return fmt.Errorf("a call of %s: %s", f.Name, d.Explain())
			}
		}
		return nil
	})
}
