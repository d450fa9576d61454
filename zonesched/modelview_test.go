package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// viewedServer reports a server with the models a and b, of which a is loaded unless the server is down.
func (b *bed) viewedServer(name, down string) {
	s := &api.ModelServer{URL: "http://" + name, Kind: api.ServerOllama, Down: down, MemoryMB: 1000, Parallel: 1}
	hb := b.report(name, 2, 0)
	hb.Server, hb.Labels.Runs, hb.HTTP = s, []string{api.RunsModels}, true
	if down == "" {
		s.Models = []api.ServedModel{
			{Name: "a", ID: "a", MemoryMB: 600, Loaded: true, TokensPerS: 40}, {Name: "b", ID: "B:latest", MemoryMB: 300},
		}
		hb.Labels.Models = []string{"a", "b"}
		hb.Sandboxes = []wire.SandboxReport{{Function: api.ModelKey("a"), Idle: 1, Servers: 1, MemoryMB: 600}}
	}
	b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb})
	for i := range s.Models {
		f := api.FunctionOf("t", &s.Models[i])
		f.Version = 1
		b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	}
}

func TestModelServersShowLoadsCallsAndQueues(t *testing.T) {
	b := newBed(t, nil)
	b.node("plain", 1, 1)
	b.viewedServer("off", "connection reset")
	b.viewedServer("gpu", "")
	shows := func(want string) {
		t.Helper()
		var got []string
		v := b.view().ModelServers(b.now)
		for _, s := range v.Servers {
			var models []string
			for _, m := range s.Models {
				models = append(models, fmt.Sprintf("{%s %s %d %d %v}", m.Name, m.State, m.MemoryMB, m.Running, m.TokensPerS))
			}
			got = append(got, fmt.Sprintf("%s %s %q %d %d %v %v", s.Node, s.State, s.Down, s.MemoryUsedMB, s.Running,
				s.TokensPerS, models))
		}
		if s := fmt.Sprint(strings.Join(got, "; "), " ", v.Queues); s != want {
			t.Errorf("got  %s\nwant %s", s, want)
		}
	}
	const off = `; off down "connection reset" 0 0 0 [] `
	shows(`gpu up "" 600 0 0 [{a loaded 600 0 40} {b available 300 0 0}]` + off + "[]")

	for i, model := range []string{"a", "b", "a", "a"} {
		b.invoke(fmt.Sprint("i", i), api.ModelFunction(model))
		b.after(10 * time.Millisecond)
	}
	shows(`gpu up "" 900 2 40 [{a loaded 600 1 40} {b loading 300 1 0}]` + off + "[{z a 2 20}]")

	d, _ := b.view().Decision("i1")
	if words := d.Explain(); !strings.Contains(words, "of the model b.") || !strings.Contains(words, "gpu (not loaded") {
		t.Errorf("the explanation is\n%s", words)
	}
	if c := b.view().Timeline(0, "").Calls[0]; c.Model != "a" {
		t.Errorf("the timeline has %+v", c)
	}

	b.silence(b.z.cfg.NodeTimeout + TickInterval)
	for _, s := range b.view().ModelServers(b.now).Servers {
		if s.State != zoneview.NodeLost || s.Down != "" || len(s.Models) > 0 {
			t.Errorf("a lost node has the server %+v", s)
		}
	}
}

func TestModelServersAreLimited(t *testing.T) {
	b := newBed(t, nil)
	for i := range maxServerEntries/3 + 3 {
		b.viewedServer(fmt.Sprint("gpu", i), "")
	}
	if v := b.view().ModelServers(b.now); v.More != 2 {
		t.Errorf("%d servers are listed and %d are not, want 2", len(v.Servers), v.More)
	}
}
