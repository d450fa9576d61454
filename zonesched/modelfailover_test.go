package zonesched

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// modelBed has servers with the model llama.
type modelBed struct {
	*bed
	status map[string]int // of each server's responses; 200 by default
	calls  int
}

func newModelBed(t *testing.T, servers ...string) *modelBed {
	b := &modelBed{bed: newBed(t, nil), status: map[string]int{}}
	b.discover("t")
	for _, name := range servers {
		b.attach(name, llama)
	}
	return b
}

func (b *modelBed) start(path string) (id string) {
	b.calls++
	id = fmt.Sprint(b.calls)
	b.invoke(id, api.ModelFunction("llama"), func(inv *api.Invocation) { inv.HTTP = &api.HTTPRequest{Target: path} })
	return id
}

// call runs a call to its end. It returns the servers that it has run on, and the status that its caller gets.
func (b *modelBed) call(path string) (servers []string, status int) {
	b.t.Helper()
	id := b.start(path)
	for run := find(b.acts, ActRun, id); run != nil; run = find(b.acts, ActRun, id) {
		servers = append(servers, run.Node)
		attempt := run.Run.Call.Attempt
		b.done(id, run.Node, idleLlama, func(c *wire.Completion) {
			c.Attempt, c.HTTP = attempt, &api.HTTPResponse{Status: max(b.status[c.Node], 200)}
		})
	}
	return servers, b.responded(id, api.CodeOK).HTTP.Status
}

func (b *modelBed) ejected() (servers []string) {
	for _, s := range b.view().ModelServers(b.now).Servers {
		if s.Models[0].EjectedForMs > 0 {
			servers = append(servers, s.Node)
		}
	}
	return servers
}

func TestFailingServerIsEjectedWithABackoff(t *testing.T) {
	b := newModelBed(t, "a", "b")
	first, _ := b.call(api.PathChat)
	sick, well := b.z.fleet.byName[first[0]], b.z.fleet.byName[map[string]string{"a": "b", "b": "a"}[first[0]]]
	b.status[sick.name] = 500
	// failOver begins a call on the sick server, since the other one has paused.
	failOver := func() {
		t.Helper()
		well.health.pause(b.now)
		id := b.start(api.PathChat)
		b.ran(id, sick.name)
		b.after(rejectionPause)
		b.done(id, sick.name, idleLlama, func(c *wire.Completion) { c.HTTP = &api.HTTPResponse{Status: 500} })
		b.ran(id, well.name)
		b.done(id, well.name, idleLlama, func(c *wire.Completion) { c.Attempt, c.HTTP = 1, &api.HTTPResponse{Status: 200} })
		if got := b.responded(id, api.CodeOK).HTTP.Status; got != 200 {
			t.Fatal("status ", got)
		}
	}
	for range ejectAfter {
		if got := b.ejected(); got != nil {
			t.Fatal("ejected early: ", got)
		}
		failOver()
	}
	servers, _ := b.call(api.PathChat)
	if !slices.Equal(servers, []string{well.name}) || !slices.Equal(b.ejected(), first) {
		t.Fatalf("ran on %v; ejected: %v", servers, b.ejected())
	}
	b.after(minEjection)
	failOver()
	if b.after(minEjection); !slices.Equal(b.ejected(), first) {
		t.Fatal("the second ejection is no longer than the first")
	}
	b.attach(well.name) // the last server of a model keeps its calls
	if servers, status := b.call(api.PathChat); !slices.Equal(servers, first) || status != 500 {
		t.Errorf("ran on %v with status %d", servers, status)
	}
}

func TestRequestThatFailsEverywhereEjectsNobody(t *testing.T) {
	b := newModelBed(t, "a", "b", "c", "d")
	for status, attempts := range map[int]int{500: maxServers, 429: maxServers, 400: 1} {
		b.status = map[string]int{"a": status, "b": status, "c": status, "d": status}
		for range 2 * ejectAfter {
			servers, got := b.call(api.PathChat)
			if slices.Sort(servers); got != status || len(servers) != attempts || len(slices.Compact(servers)) != attempts {
				t.Fatalf("status %d after %v, want %d after %d servers", got, servers, status, attempts)
			}
		}
	}
	if got := b.ejected(); got != nil || b.z.Check() != nil {
		t.Errorf("ejected: %v; %v", got, b.z.Check())
	}
}

func TestCallGoesToAServerWithItsPath(t *testing.T) {
	b := newModelBed(t, "a", "b")
	b.call(api.PathChat)
	b.status = map[string]int{"a": 404, "b": 404}
	if servers, status := b.call(api.PathRerank); len(servers) != 1 || status != 404 {
		t.Errorf("without such a server: status %d after %v", status, servers)
	}
	b.attachServer("c", &api.ModelServer{
		MemoryMB: 8000, Parallel: 1, Models: []api.ServedModel{llama}, Paths: api.ModelPaths,
	})
	if servers, status := b.call(api.PathRerank); !slices.Equal(servers, []string{"c"}) || status != 200 {
		t.Errorf("status %d after %v", status, servers)
	}
}

func TestEmbeddingsKeepTheirWeights(t *testing.T) {
	b := newModelBed(t)
	for _, name := range []string{"a", "b"} {
		m := llama
		m.Weights = name
		b.attach(name, m)
	}
	first, _ := b.call(api.PathEmbeddings)
	b.status[first[0]] = 500
	if servers, status := b.call(api.PathEmbeddings); !slices.Equal(servers, first) || status != 500 {
		t.Errorf("embeddings: status %d after %v, want only %v", status, servers, first)
	}
	if servers, status := b.call(api.PathChat); status != 200 {
		t.Errorf("chat: status %d after %v", status, servers)
	}
}
