package attached_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

var contractModels = []servertest.Model{
	{Name: "a"}, {Name: "B:7b"}, {Name: "c"}, {Name: "alias", From: "a"}, {Name: "embed", Embedding: true},
	{Name: "broken", Broken: true}, {Name: "deleted"}, {Name: "short", From: "a", Context: 512},
}

func TestFakeOllamaContract(t *testing.T) {
	t.Parallel()
	fake := servertest.Ollama(t, contractModels...)
	fake.SetMemory(servertest.MaxLoaded * 120)
	contract(t, fake)
}

// contract is all that a node expects of Ollama. Each case has a new node, and begins with no model loaded.
func contract(t *testing.T, o servertest.AnyOllama) {
	for _, c := range []struct {
		name string
		run  func(*testing.T, *node, servertest.AnyOllama)
	}{
		{"lists", lists}, {"loads and unloads", loadsAndUnloads}, {"generates", generates}, {"cancels", cancels},
		{"embeds", embeds}, {"aliases", sharesCopies}, {"outside changes", followsOutsideChanges},
		{"variants", keepsVariantsApart}, {"two names", hasOneStamp},
		{"protocols", func(t *testing.T, n *node, _ servertest.AnyOllama) { speaksAllProtocols(t, n, "c") }},
		{"own evictions", learnsMemory}, {"broken model", reportsBrokenModel}, {"killed in a load", recoversFromKill},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, name := range o.Loaded() {
				o.Unload(name)
			}
			polltest.Until(t, "nothing is loaded", func() bool { return len(o.Loaded()) == 0 })
			c.run(t, attach(t, attached.Config{URL: o.BaseURL()}), o)
		})
	}
}

func lists(t *testing.T, n *node, _ servertest.AnyOllama) {
	s := n.State()
	if s.Kind != api.ServerOllama || s.Down != "" || s.Parallel != 1 || len(s.Models) != len(contractModels) {
		t.Fatalf("%+v", s)
	}
	if a, b := s.Find("a"), s.Find("b:7b"); a.ID != "a:latest" || b.ID != "B:7b" || a.MemoryMB < 1 || a.Loaded {
		t.Errorf("%+v, %+v", a, b)
	}
	if a, embed := s.Find("a"), s.Find("embed"); a.Parallel != 0 || embed.Parallel != 1 || a.Weights == embed.Weights {
		t.Errorf("%+v, %+v", a, embed)
	}
}

func loadsAndUnloads(t *testing.T, n *node, o servertest.AnyOllama) {
	n.load("a")
	n.wantLoaded("a alias")
	n.Unload("a")
	n.wantLoaded("")
	n.load("b:7b")
	n.wantLoaded("b:7b")
	n.stop()
	if got := o.Loaded(); !slices.Equal(got, []string{"b:7b"}) {
		t.Errorf("the server has %v", got)
	}
}

func generates(t *testing.T, n *node, _ servertest.AnyOllama) {
	n.load("c")
	head, body := n.call("c", chat("C:latest", `, "max_tokens": 5, "stream": true`))
	if head.Header["Content-Type"][0] != "text/event-stream" || strings.Count(body, `"finish_reason":null`) != 5 ||
		!strings.HasSuffix(body, "data: [DONE]\n\n") || n.State().Find("c").TokensPerS <= 0 {
		t.Errorf("stream: %+v, %s, %+v", head, body, n.State().Find("c"))
	}
	n.load("a")
	head, body = n.call("a", post("/v1/completions", `{"model": "a", "prompt": "hi", "max_tokens": 5}`))
	if head.Status != http.StatusOK || !strings.Contains(body, `"completion_tokens":5`) ||
		n.State().Find("a").TokensPerS <= 0 {
		t.Errorf("whole: %+v, %s, %+v", head, body, n.State().Find("a"))
	}
	head, body = n.call("a", chat("a", `, "max_tokens": "many"`))
	if head.Status != http.StatusBadRequest || !strings.Contains(body, `{"error":{"message":`) {
		t.Errorf("invalid: %+v, %s", head, body)
	}
}

func cancels(t *testing.T, n *node, o servertest.AnyOllama) {
	n.load("c")
	res, err := n.Model("c").Invoke(t.Context(), chat("c", `, "max_tokens": 100000000, "stream": true`))
	if err != nil || len(res.Payload) == 0 || res.Rest == nil {
		t.Fatalf("%+v, %v", res, err)
	}
	o.Unload("c") // which waits for the generation
	n.Refresh(t.Context())
	n.wantLoaded("c")
	if err := res.Rest.Close(); err != nil {
		t.Error(err)
	}
	polltest.Until(t, "the generation has stopped", func() bool { return len(o.Loaded()) == 0 })
}

func embeds(t *testing.T, n *node, o servertest.AnyOllama) {
	const inputs = 1000
	n.load("embed")
	n.wantLoaded("embed")
	_, body := n.call("embed", post(embedPath, `{"model": "embed", "input": ["x"`+strings.Repeat(`, "x"`, inputs-1)+`]}`))
	if got := strings.Count(body, `"index"`); got != inputs || len(body) <= api.InlineBytes {
		t.Errorf("%d embeddings in %d bytes: %.200s", got, len(body), body)
	}
	if head, body := n.call("embed", chat("embed", "")); head.Status != http.StatusBadRequest {
		t.Errorf("chat: %+v, %s", head, body)
	}
	n.Unload("embed")
	polltest.Until(t, "it is unloaded", func() bool { return len(o.Loaded()) == 0 })
}

func sharesCopies(t *testing.T, n *node, o servertest.AnyOllama) {
	n.load("a")
	mb := n.State().Find("a").MemoryMB
	n.call("alias", chat("alias", `, "max_tokens": 1`))
	n.Unload("a") // the copy is now that of its alias
	if names, sum := n.loaded(); names != "a alias" || sum != mb || len(o.Loaded()) != 1 {
		t.Fatalf("%s with %d MB, want %d MB; the server has %v", names, sum, mb, o.Loaded())
	}
	n.Unload("alias")
	n.wantLoaded("")
	polltest.Until(t, "the copy is unloaded", func() bool { return len(o.Loaded()) == 0 })
}

func keepsVariantsApart(t *testing.T, n *node, o servertest.AnyOllama) {
	n.load("a")
	s := n.State()
	if short := s.Find("short"); short.Loaded || short.Context != 512 || !s.Replaces(short, "a") ||
		s.Replaces(short, "c") || s.Find("a").Context != servertest.DefaultContext {
		t.Fatalf("%+v", s)
	}
	o.Load("short")
	n.Refresh(t.Context())
	n.wantLoaded("short")
}

func hasOneStamp(t *testing.T, n *node, o servertest.AnyOllama) {
	n.load("a")
	twin := attach(t, attached.Config{URL: strings.Replace(o.BaseURL(), "127.0.0.1", "localhost", 1)})
	polltest.Until(t, "both nodes have one stamp", func() bool {
		return n.State().Stamp != "" && n.State().Stamp == twin.State().Stamp
	})
}

// speaksAllProtocols calls a model in each protocol, streamed and not. Each call counts.
func speaksAllProtocols(t *testing.T, n *node, model string) {
	n.load(model)
	const messages = `"messages": [{"role": "user", "content": "hi"}], "max_tokens": 5`
	var before api.ModelUsage
	for path, fields := range map[string]string{
		api.PathChat: messages, api.PathCompletions: `"prompt": "hi", "max_tokens": 5`, api.PathMessages: messages,
		api.PathResponses: `"input": "hi", "max_output_tokens": 5`,
	} {
		for _, stream := range []bool{false, true} {
			head, body := n.call(model, post(path, fmt.Sprintf(`{"model": %q, %s, "stream": %v}`, model, fields, stream)))
			usage := n.State().Usage
			if head.Status != http.StatusOK || strings.Contains(body, `"choices":[]`) || len(usage) != 1 ||
				usage[0].InputTokens <= before.InputTokens || usage[0].OutputTokens != before.OutputTokens+5 {
				t.Fatalf("%s: %+v after %+v: %+v, %s", path, usage, before, head, body)
			}
			before = usage[0]
		}
	}
}

var routerModels = []servertest.Model{{Name: "a"}, {Name: "Big"}, {Name: "broken", Broken: true}}

func TestFakeRouterContract(t *testing.T) {
	t.Parallel()
	routerContract(t, servertest.Router(t, routerModels...).URL)
}

// routerContract is all that a node expects of llama.cpp in router mode.
func routerContract(t *testing.T, url string) {
	n := attach(t, attached.Config{URL: url})
	n.wantLoaded("")
	if s := n.State(); s.Kind != api.ServerRouter || s.MaxLoaded != 1 || s.ParallelOf("a") != servertest.RouterSlots {
		t.Fatalf("%+v", s)
	}
	n.load("a")
	n.load("a")
	n.wantLoaded("a")
	n.Unload("a")
	speaksAllProtocols(t, n, "big")
	n.wantLoaded("big")
	if m := n.State().Find("a"); m.Context != servertest.DefaultContext {
		t.Errorf("after its unload: %+v", m)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if _, err := n.Load(ctx, "broken"); ctx.Err() == nil { // a real router sometimes misses the failure
		wantError(t, err, api.ErrFunction, "cannot load")
	}
	n.load("a")
}

func TestRouterLoadIsAbortedAtItsTimeout(t *testing.T) {
	t.Parallel()
	router := servertest.Router(t, routerModels...)
	n := attach(t, attached.Config{URL: router.URL})
	defer router.Hold(servertest.Loading)()
	polltest.Until(t, "a load has begun before its timeout", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err := n.Load(ctx, "a")
		wantError(t, err, api.ErrDeadline, "")
		return router.Held(servertest.Loading) > 0
	})
	resp, err := http.Get(router.URL + "/v1/models")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if list, _ := io.ReadAll(resp.Body); strings.Count(string(list), `"unloaded"`) != len(routerModels) {
		t.Errorf("want all models unloaded: %s", list)
	}
}

func followsOutsideChanges(t *testing.T, n *node, o servertest.AnyOllama) {
	o.Load("c")
	polltest.Until(t, "a poll shows the load", func() bool { return n.State().Find("c").Loaded })
	o.Unload("c")
	polltest.Until(t, "a poll shows the unload", func() bool { return !n.State().Find("c").Loaded })
	o.Remove("deleted")
	wantError(t, <-n.invoke(t.Context(), "deleted", chat("deleted", "")), api.ErrUnavailable, "no longer has")
	if n.State().Find("deleted") != nil {
		t.Error("the state still has the deleted model")
	}
}

func learnsMemory(t *testing.T, n *node, _ servertest.AnyOllama) {
	for _, model := range []string{"embed", "b:7b", "c"} {
		n.load(model)
	}
	_, full := n.loaded()
	if limit := n.State().MemoryMB; limit <= full {
		t.Fatalf("a limit of %d MB before any eviction, with %d MB loaded", limit, full)
	}
	n.load("a")
	if _, now := n.loaded(); n.State().MemoryMB != max(full, now) || n.State().MemoryBasis != api.MemoryEstimated {
		t.Errorf("a limit of %d MB, after %d MB and %d MB were loaded", n.State().MemoryMB, full, now)
	}
}

func reportsBrokenModel(t *testing.T, n *node, _ servertest.AnyOllama) {
	_, err := n.Load(t.Context(), "broken")
	if !errors.Is(err, api.ErrFunction) || !regexp.MustCompile(servertest.LoadFailure).MatchString(err.Error()) {
		t.Fatalf("got %v, want Ollama's message", err)
	}
	if down := n.State().Down; down != "" {
		t.Error("down: ", down)
	}
}

func recoversFromKill(t *testing.T, n *node, o servertest.AnyOllama) {
	o.OnLoad(o.Kill)
	_, err := n.Load(t.Context(), "c")
	wantError(t, err, api.ErrUnavailable, "is down")
	if s := n.State(); s.Down == "" || len(s.Models) > 0 || !strings.Contains(n.remarks(), "is down") {
		t.Fatalf("%+v, %s", s, n.remarks())
	}
	o.OnLoad(nil)
	o.Restart()
	polltest.Until(t, "the server is up", func() bool { return n.State().Down == "" })
	n.load("c")
}
