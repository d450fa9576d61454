//go:build integration

package dashboard

import (
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
)

func twoNodes(o *daemons.Options) { o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 2, 1 }

// deploySerial deploys the example "sleep" with a concurrency limit of 1.
func (w *world) deploySerial(t *testing.T, name string) {
	t.Helper()
	w.deploy(t, name, functions.Spec{Name: "sleep"}.Script(), "")
	if _, err := w.client.SetMaxRunning(t.Context(), name, new(1)); err != nil {
		t.Fatal(err)
	}
}

// enqueue queues n calls, and returns the ID of the last.
func (w *world) enqueue(t *testing.T, n int, function, payload string) (id string) {
	t.Helper()
	for range n {
		var err error
		id, err = w.client.InvokeAsync(t.Context(), client.Invocation{Function: function, Payload: []byte(payload)})
		if err != nil {
			t.Fatal(err)
		}
	}
	return id
}

// reasonHelpers are for scripts that read the page of a call.
const reasonHelpers = `
	const {api} = await import("./lib.js");
	const why = pattern => until(() => pattern.test(document.querySelector(".call-why")?.innerText));
	const lacks = pattern => {
		if (pattern.test(document.querySelector("main").textContent)) throw new Error("the page has " + pattern);
	};`

func TestIntegrationALimitIsTheReasonForAWait(t *testing.T) {
	t.Parallel()
	w := start(t, twoNodes)
	w.deploySerial(t, "serial")
	see := w.open(t, "timeline")
	var calls sync.WaitGroup
	for range 3 {
		calls.Go(func() {
			call := client.Invocation{Function: "serial", Payload: []byte(`{"ms": 1000}`)}
			if _, err := w.client.Invoke(t.Context(), call); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	see("a queued call on the timeline", `
		const line = await until(() => document.querySelector(".line-window"));
		for (let i = 0; !text().includes("concurrency limit (max-running 1)"); i++) {
			if (i === 40) throw new Error("no call has a reason");
			press(line, i % 6 < 3 ? "ArrowLeft" : "ArrowRight");
			await new Promise(done => setTimeout(done, 300));
		}`)
	see("the last call, and no absurd bound in any", reasonHelpers+`
		const {calls} = await api("/activity/calls");
		for (const {id} of calls.toReversed()) {
			open("call?id=" + id);
			await until(() => text().includes(id) && text().includes("Full explanation"));
			lacks(/upper bound \d{8}/);
		}
		await why(/^It first waited .* concurrency limit \(max-running 1\)/);
		await until(() => /Latency breakdown\s+Concurrency limit\s+[\d.]+ s/.test(text()));
		lacks(/no free slot|ran immediately/i);`)

	id := w.enqueue(t, 4, "serial", `{"ms": 3000}`)
	see("an asynchronous call while it waits", reasonHelpers+`
		open("call?id=`+id+`");
		await why(/It is waiting.* [\d.]+ s in the backlog/);
		await until(() => /Time\s+(2\d{3}-\S+ )?\d\d:/.test(text()));`)
	see("and afterwards", reasonHelpers+`
		await why(/ ([4-9]|\d\d)\.\d s in the backlog.*It succeeded/);
		await until(() => /Backlog \(since acceptance\)\s+[\d.]+ s/.test(text()));
		lacks(/ran immediately/);`)
	see("a gateway of 0.11.0 sends only the full explanation", `
		const send = fetch.bind(window);
		window.fetch = async (path, options) => {
			const response = await send(path, options);
			if (!path.includes("/explain")) return response;
			return Response.json({...await response.json(), summary: undefined, backlog_ms: undefined});
		};
		open("call?zone=edge&id=`+id+`");
		await until(() => !document.querySelector(".call-why") && /Full explanation[^]*concurrency limit/.test(text()));`)
}

func TestIntegrationDrainedNodesAreTheReasonForAWait(t *testing.T) {
	t.Parallel()
	w := start(t, twoNodes)
	w.deploy(t, "nap", functions.Spec{Name: "sleep"}.Script(), "")
	see := w.open(t, "overview")
	const drain = `
		const ask = async node => {
			open("node?zone=edge&name=" + node);
			await until(() => document.querySelector("h1")?.innerText === node);
			await click(/^Drain$/);
			return until(() => document.querySelector("dialog"));
		};
		const drain = async (node, warning) => {
			const dialog = await ask(node);
			if (!dialog.innerText.includes(warning)) throw new Error(dialog.innerText);
			dialog.querySelector(".primary").click();
			await until(() => /drained[^]*Undo drain/.test(text()));
		};`
	see("going back closes the dialog", drain+`
		await ask("edge-n2");
		history.back();
		await until(() => !document.querySelector("dialog"));`)
	see("a drained node is named among the candidates", drain+reasonHelpers+`
		await drain("edge-n1", "new calls go to other nodes");
		const response = await api("/functions/nap/invoke", {method: "POST", body: {ms: 1}, raw: true});
		open("call?id=" + response.headers.get("X-Request-Id"));
		await until(() => /Candidate nodes[^]*edge-n1 is drained/.test(text()));`)
	see("the drain of the last node has a warning", drain+`await drain("edge-n2", "new calls will fail");`)
	see("a call says that all nodes are drained", `
		open("function?name=default/nap");
		await click(/^Send$/);
		await click(/^View call$/);
		await until(() => location.hash.startsWith("#call") && text().includes("all nodes are drained"));`)

	id := w.enqueue(t, 1, "nap", `{"ms": 1}`)
	see("the wait of an asynchronous call in Overview", `
		open("overview");
		await until(() => /longest wait ([5-9]|\d\d)[\d.]* s/.test(text()));`)
	if err := w.client.Undrain(t.Context(), "edge", "edge-n1", new(any)); err != nil {
		t.Fatal(err)
	}
	got := see("and on its page", reasonHelpers+`
		open("call?id=`+id+`");
		await why(/It succeeded/);
		return text();`)
	if !strings.Contains(got, " s in the backlog") || strings.Contains(got, "ran immediately") {
		t.Error(got)
	}
}
