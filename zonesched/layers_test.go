package zonesched

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A new function starts where another one has brought its layers. The node's report names only that other function.
func TestColdStartsWhereTheLayersAre(t *testing.T) {
	b := newBed(t, nil)
	deploy := func(name string, version uint64, layers ...string) {
		f, _ := b.view().Function("t/f")
		f.Name, f.Version, f.Artifact = name, version, strings.Repeat(name, 64)[:64]
		for _, l := range layers {
			f.Layers = append(f.Layers, api.Layer{Artifact: strings.Repeat(l, 64), Bytes: wire.LargeBytes / 5})
		}
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	for i, node := range []string{"n1", "n2", "n3"} { // each has another function
		hb := b.report(node, 4, 0)
		hb.Labels.Runs = []string{api.RunsZip}
		hb.Sandboxes = []wire.SandboxReport{
			{Function: []string{"t/x@1", "t/y@1", "t/z@1"}[i], State: api.SandboxFetched, MemoryMB: 100},
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	deploy("x", 1, "1")
	deploy("y", 1, "1", "2")
	deploy("z", 1)
	deploy("x", 2) // n1 still has version 1, and its layer
	for _, c := range []struct {
		names  []string
		layers []string
		want   string
	}{
		{[]string{"a", "b", "c"}, []string{"1"}, "n1"},
		{[]string{"d", "e", "g"}, []string{"1", "2"}, "n2"},
	} {
		for _, name := range c.names {
			deploy(name, 1, c.layers...)
			b.invoke(name, name)
			b.ran(name, c.want)
		}
	}
}

// The assumed time for layers is no reason to refuse a call. Otherwise no node would ever fetch them.
func TestLayersDoNotMakeCallsLate(t *testing.T) {
	b := newBed(t, func(c *Config) { c.WhenLate = LateReject })
	f, _ := b.view().Function("t/deadline")
	f.Name, f.Layers = "new", []api.Layer{{Artifact: strings.Repeat("1", 64), Bytes: wire.LargeBytes - 1<<20}}
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	hb := b.report("n1", 1, 0)
	hb.Labels.Runs = []string{api.RunsZip}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	b.invoke("i1", "new")
	b.ran("i1", "n1")
}

// Images share single layers.
func TestImagesStartWhereMostOfTheirLayersAre(t *testing.T) {
	b := newBed(t, nil)
	deploy := func(name string, layers ...string) {
		f, _ := b.view().Function("t/f")
		f.Name, f.Artifact, f.Package = name, strings.Repeat(name, 64)[:64], api.PackageImage
		for _, l := range layers {
			f.Layers = append(f.Layers, api.Layer{Artifact: strings.Repeat(l, 64), Bytes: wire.LargeBytes / 5})
		}
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
	for i, node := range []string{"n1", "n2", "n3"} {
		hb := b.report(node, 4, 0)
		hb.Labels.Runs = []string{api.RunsImage}
		hb.Sandboxes = []wire.SandboxReport{
			{Function: []string{"t/x@1", "t/y@1", "t/z@1"}[i], State: api.SandboxFetched, MemoryMB: 100},
		}
		b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	}
	deploy("x", "1", "5")
	deploy("y", "1", "2", "6")
	deploy("z", "7")
	deploy("new", "1", "2", "3")
	b.invoke("i1", "new")
	b.ran("i1", "n2")
}
