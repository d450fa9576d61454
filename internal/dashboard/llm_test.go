//go:build integration

package dashboard

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// The page follows the cluster, and what servers say stays text.
func TestIntegrationModelServersAreShown(t *testing.T) {
	t.Parallel()
	view := func(state string) http.Handler {
		return cluster(map[string]string{"/llm": fmt.Sprintf(`{"more":0,"missing":["far"],"servers":[
			{"node":"gpu1","zone":"edge","state":"up","url":"http://gpu1:11434","kind":"ollama","memory_mb":8192,
				"memory_basis":"estimated","memory_used_mb":6144,"parallel":4,"running":2,"tokens_per_s":84,"models":[
				{"name":"llama3.2","state":"loaded","memory_mb":2048,"running":2,"tokens_per_s":42},
				{"name":%q,"state":%q,"memory_mb":4096,"running":0,"tokens_per_s":0},
				{"name":"qwen3","state":"available","memory_mb":5000,"running":0,"tokens_per_s":0}]},
			{"node":"gpu2","zone":"edge","state":"down","url":"http://gpu2:11434","down":%[1]q,"running":0,"models":[]}],
			"queues":[{"zone":"edge","model":"qwen3","waiting":3,"longest_wait_ms":4200}]}`, evil, state)}, nil)
	}
	var requests atomic.Int32
	got := visit(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= 2 { // of the navigation and of the view
			view("loading").ServeHTTP(w, r)
		} else {
			view("loaded").ServeHTTP(w, r)
		}
	}), "llm", `
		const view = document.getElementById("view");
		await until(() => view.querySelector(".meter .loading"));
		await until(() => !view.querySelector(".meter .loading") && !document.querySelector("#nav [hidden]"));
		return [document.querySelectorAll("img").length, ...[...view.querySelectorAll(".meter i")].map(i => i.style.width),
			view.innerText].join(" ");`)
	for _, want := range []string{"0 25% 50% Models", "no response from far",
		"2 servers, 1 down. 2 calls running, 3 waiting.",
		"84\ntokens/s", "6 GB of 8 GB (estimated)", "llama3.2 2 GB · 2 calls · 42 tokens/s per call",
		"qwen3\t0\t3\t4.2 s\t4.9 GB\t–\tgpu1"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
	if strings.Count(got, evil) != 3 {
		t.Errorf("the page has\n%s", got)
	}
}

func TestIntegrationModelsAreOfferedOnlyIfThereAreAny(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/llm": `{"servers":[],"queues":[],"missing":[]}`, "/functions?all=1": "[]",
	}, nil), "function", `
		await until(() => performance.getEntriesByName(location.origin + "/api/llm").length &&
			document.getElementById("view").innerText.includes("No functions yet"));
		return document.getElementById("nav").innerText;`)
	if strings.Contains(got, "Models") {
		t.Errorf("without servers, the navigation has %q", got)
	}
	got = visit(t, cluster(map[string]string{
		"/llm": `403 {"code":"denied","message":"for operators"}`, "/models": `{"data":[{"id":"llama3.2"}]}`,
	}, nil), "function", `
		(await until(() => document.querySelector('#nav [href="#llm"]:not([hidden])'))).click();`+text("llama3.2"))
	if !strings.Contains(got, "You can call 1 model.") {
		t.Errorf("a tenant sees\n%s", got)
	}
}

// Other views name a model by its own name, and do not count a server that is down as healthy.
func TestIntegrationOtherViewsKnowModels(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/zones": `{"zones":[{"Name":"edge","State":"live"}]}`, "/zone?zone=edge": `{"zone":"edge","load":{"Slots":8}}`,
		"/nodes?zone=edge&sandboxes=0": `[{"name":"gpu","zone":"edge","state":"live","live":true,` +
			`"server":{"down":"timeout"}}]`,
		"/functions?all=1": `[{"name":"llama3-2-0a1b","tenant":"default","runtime":"model",` +
			`"model":"Llama3.2:latest"}]`,
	}, nil), "nodes", `
		const view = document.getElementById("view");
		await until(() => view.innerText.includes("down model server"));
		location.hash = "function?name=default/llama3-2-0a1b";
		await until(() => view.querySelector("h1")?.innerText === "llama3.2");
		return view.innerText;`)
	if !strings.Contains(got, "Where it is loaded") || strings.Contains(got, "Test call") {
		t.Errorf("the page of a model has\n%s", got)
	}
}
