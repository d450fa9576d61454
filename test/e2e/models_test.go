package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestTwoOllamas(t *testing.T) {
	t.Parallel()
	twoOllamas(t, func(t testing.TB, m ...servertest.Model) servertest.AnyOllama { return servertest.Ollama(t, m...) },
		plainClient)
}

// fleet is "rubato up" with two attached servers.
type fleet struct {
	t       *testing.T
	base    string
	call    modelClient
	admin   *client.Client
	servers map[string]servertest.AnyOllama // by their nodes' names
}

// twoOllamas is the life of two servers. gpu1 has memory for one model at a time.
func twoOllamas(t *testing.T, start func(testing.TB, ...servertest.Model) servertest.AnyOllama, call modelClient) {
	type model = servertest.Model
	gpu1 := start(t, model{Name: "a"}, model{Name: "b"}, model{Name: "both"})
	gpu2 := start(t, model{Name: "both"}, model{Name: "broken", Broken: true}, model{Name: "embed", Embedding: true})
	gpu1.Load("b") // before the node starts
	addr, cluster := up(t, "--nodes", "1",
		"--attach", gpu1.BaseURL()+",name=gpu1,memory=1MB", "--attach", gpu2.BaseURL()+",name=gpu2")
	f := &fleet{t, "http://" + addr + "/v1", call, connect(t, "default", addr),
		map[string]servertest.AnyOllama{"gpu1": gpu1, "gpu2": gpu2}}
	polltest.NoError(t, "listed", func() error {
		list, err := call(f.base, "list", "")
		if err == nil && strings.ReplaceAll(list, ":latest", "") != "a b both broken embed" {
			err = fmt.Errorf("the list is %q", list)
		}
		return err
	})
	f.awaitIdle("gpu1", "b")

	f.want("cancel", "a", 1) // which evicts b
	if m := f.awaitIdle("gpu1", "a").Find("a"); m.TokensPerS != 0 {
		t.Errorf("the canceled stream was read to its end: %+v", m)
	}
	// An unload waits for the generation, so this shows that it has stopped. It also frees Ollama's slot, which
	// 0.24 leaks if a token is ready at the moment of the disconnect, as it often is with a tiny model.
	gpu1.Unload("a")
	f.awaitIdle("gpu1")
	f.want("chat", "a", 5)
	f.want("stream", "A:latest", 5)
	if m := f.awaitIdle("gpu1", "a").Find("a"); m.TokensPerS <= 0 {
		t.Errorf("no rate after two calls: %+v", m)
	}
	f.want("chat", "b", 5)
	f.awaitIdle("gpu1", "b")

	gpu1.Unload("b")
	f.awaitIdle("gpu1")
	f.want("stream", "b", 5)
	f.want("embed", "embed", 1)
	for model, want := range map[string]string{"broken": servertest.LoadFailure, "missing": "404"} {
		if _, err := call(f.base, "chat", model); err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("%s: %v, want %q", model, err, want)
		}
	}
	f.killInLoad()

	before := slices.Concat(gpu1.Loaded(), gpu2.Loaded())
	cluster.stop()
	if after := slices.Concat(gpu1.Loaded(), gpu2.Loaded()); len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("loaded before the shutdown: %v; after it: %v", before, after)
	}
}

// killInLoad kills the first server that loads the model of both. The call runs on the other one.
func (f *fleet) killInLoad() {
	var victim atomic.Pointer[string]
	for name, s := range f.servers {
		s.OnLoad(func() {
			if victim.CompareAndSwap(nil, &name) {
				s.Kill()
			}
		})
	}
	f.want("stream", "both", 5)
	if victim.Load() == nil {
		f.t.Fatal("no server was killed")
	}
	name := *victim.Load()
	if n, err := f.node(name); err != nil || n.Server.Down == "" {
		f.t.Errorf("%s is not down: %+v, %v", name, n.Server, err)
	}
	f.servers[name].Restart()
	f.awaitIdle(name)
	f.want("chat", "a", 5)
	f.want("embed", "embed", 1)
}

// want runs an operation, whose result must have at least so many words.
func (f *fleet) want(operation, model string, words int) {
	f.t.Helper()
	if text, err := f.call(f.base, operation, model); err != nil || len(strings.Fields(text)) < words {
		f.t.Fatalf("%s %s: %q, %v", operation, model, text, err)
	}
}

func (f *fleet) node(name string) (zoneview.Node, error) {
	var nodes []zoneview.Node
	if err := f.admin.Look(f.t.Context(), "nodes", &nodes); err != nil {
		return zoneview.Node{}, err
	}
	for _, n := range nodes {
		if n.Name == name && n.Server != nil {
			return n, nil
		}
	}
	return zoneview.Node{}, fmt.Errorf("no server %s", name)
}

// awaitIdle waits until a server is up and runs nothing, and it and the zone agree that these models are loaded.
func (f *fleet) awaitIdle(name string, loaded ...string) (state *api.ModelServer) {
	f.t.Helper()
	polltest.NoError(f.t, fmt.Sprintf("%s idle with %v", name, loaded), func() error {
		n, err := f.node(name)
		if err != nil {
			return err
		}
		var warm []string
		for _, s := range n.Sandboxes {
			if s.Idle > 0 && s.Busy == 0 {
				warm = append(warm, strings.TrimPrefix(s.Function, api.ModelKey("")))
			}
		}
		state = n.Server
		if actual := f.servers[name].Loaded(); n.Running > 0 || state.Down != "" || !slices.Equal(warm, loaded) ||
			!slices.Equal(actual, loaded) {
			return fmt.Errorf("the server has %v; the zone sees %d calls, %+v, %+v", actual, n.Running, n.Sandboxes, state)
		}
		return nil
	})
	return state
}

// Calls of models go on at the next leader, whether or not their response has begun. None runs twice.
func TestLeaderKilledOverModelCalls(t *testing.T) {
	t.Parallel()
	ollama := servertest.Ollama(t, servertest.Model{Name: "a"})
	ollama.Kill() // the node starts without it
	s := newSystem(t)
	s.globals(1)
	leader := connect(t, "default", s.zone("edge", "edge", "edge-s1"))
	s.start("gpu1", progtest.Program(t, "cmd/node"), fmt.Sprintf("nats:\n  urls: [%q]\nhttp:\n  listen: 127.0.0.1:0\n"+
		"node:\n  zone: edge\n  name: gpu1\n  dir: %s\nattach:\n  url: %s\n  parallel: 2\n",
		s.sub.NATSURL, filepath.Join(s.dir, "gpu1"), ollama.URL))
	nodesUp(t, leader, 1)
	ollama.Restart()
	base := "http://" + s.zone("edge", "edge", "edge-s2") + "/v1"
	polltest.NoError(t, "known at the standby", func() error {
		_, err := plainClient(base, "chat", "a")
		return err
	})

	before, results := len(ollama.Requests()), make(chan string, 2)
	var releases []func()
	for i, stage := range []servertest.Stage{servertest.Streaming, servertest.Generating} {
		releases = append(releases, ollama.Hold(stage))
		go func() {
			text, err := plainClient(base, []string{"stream", "chat"}[i], "a")
			results <- fmt.Sprint(len(strings.Fields(text)), err)
		}()
		polltest.NoError(t, "at the server", func() error {
			if ollama.Held(stage) == 0 {
				return fmt.Errorf("no call at stage %d", stage)
			}
			return nil
		})
	}
	s.procs["edge-s1"].kill()
	polltest.NoError(t, "listed by the next leader", func() error {
		_, err := plainClient(base, "list", "")
		return err
	})
	for _, release := range releases {
		release()
	}
	for range cap(results) {
		if got := <-results; got != "5 <nil>" {
			t.Errorf("words and error: %s", got)
		}
	}
	if got := len(ollama.Requests()) - before; got != cap(results) {
		t.Errorf("the server got %d requests for %d calls", got, cap(results))
	}
}
