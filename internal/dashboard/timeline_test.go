//go:build integration

package dashboard

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// zone answers like the leader of a zone with two nodes, of which one is lost. A call let n1 pass and waited for n2,
// another one failed. After the first answer, another scheduler leads.
type zone struct {
	tenant bool // the token is a tenant's
	idle   bool // nothing has been called yet
	asked  atomic.Int32
}

func (z *zone) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	now := time.Now().Truncate(time.Millisecond)
	ago := func(ms int) time.Time { return now.Add(-time.Duration(ms) * time.Millisecond) }
	ring := "s1 1.1"
	d := record.Decision{
		ID: "waited", Function: "default/f", Arrived: ago(3000), At: ago(3000), Kind: "delayed", Now: 0, Best: 1,
		Clause: "gain_no_deadline",
		Candidates: []record.Candidate{
			{Node: "n1", Free: true, ExpectedMs: 400, LowMs: 200, HighMs: 800, Sandbox: "none"},
			{Node: "n2", ExpectedMs: 120, LowMs: 90, HighMs: 150, Sandbox: "warm"},
		},
		Ended: true, TotalMs: 115, Start: "warm", Timing: wire.Timing{DelayMs: 15, RunMs: 100, Node: "n2"},
		Hindsight: record.Hindsight{
			CameMs: 115, Node: "n1", AlternativeMs: 400, Basis: "predicted", RegretMs: -285, SavedMs: 280,
		},
	}
	d.Candidates[1].StartMs = 20
	var v any
	path := r.URL.Path
	if z.tenant && (path == "/v1/zone" || path == "/v1/zones" || path == "/v1/nodes") {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `{"code": "denied", "message": "for operators"}`)
		return
	}
	switch path {
	case "/v1/zone":
		v = map[string]any{"zone": "edge"}
	case "/v1/zones":
		v = map[string]any{"zones": []map[string]any{{"Name": "edge"}}}
	case "/v1/nodes":
		v = []zoneview.Node{{Name: "n1", State: "lost", Slots: 2, SeenMsAgo: 100}, {Name: "n2", State: "live", Slots: 2}}
	case "/v1/timeline":
		if z.asked.Add(1) > 1 {
			ring = "s2 1.2"
		}
		if z.idle {
			v = map[string]any{"ring": ring, "now": now, "zone": "edge", "next": 0, "calls": []int{}}
			break
		}
		v = map[string]any{"ring": ring, "now": now, "zone": "edge", "next": 2, "calls": []zoneview.TimelineCall{
			{
				ID: d.ID, Function: d.Function, State: "ended", Arrived: d.Arrived, Started: ago(2985), Ended: ago(2885),
				Node: "n2", Start: "warm", Delayed: true, RunMs: 100, Code: "ok",
			},
			{
				ID: "failed", Function: "default/" + evil, State: "ended", Arrived: ago(2000), Started: ago(2000),
				Ended: ago(1900), Node: "n2", Start: "warm", RunMs: 100, Code: "function_error", Message: evil,
			},
		}}
	case "/v1/calls":
		v = map[string]any{"ring": ring, "now": now, "next": 1, "calls": []record.Decision{d}}
	case "/v1/invocations/waited/explain":
		v = admin.Explanation{Decision: d, Summary: d.Summarize()}
	default:
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(v)
}

func TestIntegrationTimelineShowsWhyACallWaited(t *testing.T) {
	t.Parallel()
	got := visit(t, &zone{}, "timeline", `
		const {color} = await import("./lib.js");
		const text = selector => document.querySelector(selector)?.textContent ?? "";
		const press = key => document.querySelector(".line-window").dispatchEvent(new KeyboardEvent("keydown", {key}));
		// A block of the function's colour is on the canvas.
		const drawn = () => {
			const canvas = document.querySelector(".line canvas"), c = canvas.getContext("2d");
			const one = new OffscreenCanvas(1, 1).getContext("2d");
			one.fillStyle = color("default/f");
			one.fillRect(0, 0, 1, 1);
			const want = new Uint32Array(one.getImageData(0, 0, 1, 1).data.buffer)[0];
			return new Uint32Array(c.getImageData(0, 0, canvas.width, canvas.height).data.buffer).includes(want);
		};
		await until(() => text(".line-labels").includes("n1lost") && drawn());
		press("ArrowRight");
		press("ArrowRight");
		await until(() => text(".line-detail").includes("failed: <img src=x"));
		[...document.querySelectorAll("button")].find(b => b.textContent === "Show a delayed call").click();
		await until(() => text(".line-detail").includes("It skipped n1"));
		press("Enter");
		await until(() => text(".call-phases"));
		const said = [location.hash, document.images.length, text(".call-why"), text(".call-won")];
		history.back();
		await until(() => text(".line-detail").includes("It skipped n1")); // the timeline is unchanged
		return [...said, text(".line-pause")].join("\n");`)
	want := `#call?id=waited&zone=edge
0
It skipped n1 (free, but cold) and waited for n2. It succeeded on n2 after 115.0 ms.
The decision saved 280 ms, assuming the predicted run times.
Resume`
	if got != want {
		t.Errorf("the page says\n%s\nwant\n%s", got, want)
	}
}

// A link restores a paused timeline. On a phone, the chart is on the first screen.
func TestIntegrationTimelineIsRestored(t *testing.T) {
	t.Parallel()
	page := open(t, &zone{}, fmt.Sprintf("timeline?span=4000&at=%d&call=waited", time.Now().UnixMilli()))
	page.SetViewport(400, 640, "light")
	got, err := page.Run(`
		const text = selector => document.querySelector(selector)?.textContent ?? "";
		await until(() => text(".line-detail").includes("It skipped n1"));
		const top = document.querySelector(".line").getBoundingClientRect().top;
		return [text(".line-pause"), text(".line-span"), top < innerHeight / 2].join(" ");`)
	if got != "Resume 4 s true" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

// Some of these names have the same hash, so the order of their first use decides.
func TestIntegrationColorsSurviveAReload(t *testing.T) {
	t.Parallel()
	page := open(t, &zone{}, "call")
	const colors = `
		const {color} = await import("./lib.js"), names = ["a", "q", "A", "Q"];
		names%s.forEach(color);
		return [new Set(names.map(color)).size, names.map(color)].join(" ");`
	before, err := page.Run(fmt.Sprintf(colors, ""))
	if err != nil {
		t.Fatal(err)
	}
	page.Navigate("location.reload()")
	if after, err := page.Run(fmt.Sprintf(colors, ".toReversed()")); after != before || before[0] != '4' {
		t.Errorf("before: %s\nafter: %s, %v", before, after, err)
	}
}

// A page that is open all day must cost little. Its clock is six minutes ahead, as if nobody had used it meanwhile.
func TestIntegrationTimelineMovesOnlyWhileItIsWatched(t *testing.T) {
	t.Parallel()
	visit(t, &zone{}, "timeline", `
		const moves = () => document.querySelector(".line canvas")?.getAnimations().length;
		await until(() => moves());
		const real = performance.now.bind(performance);
		performance.now = () => real() + 6 * 60_000;
		await until(() => !moves());
		dispatchEvent(new PointerEvent("pointermove"));
		await until(() => moves());`)
}

// If something is missing, the page says so and goes on.
func TestIntegrationTimelineWithLess(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, part, want string
		cluster          *zone
	}{
		{"no calls", ".line-empty:not([hidden])", "rubato deploy --example", &zone{idle: true}},
		{"a tenant's token", ".line-labels", "edgen2", &zone{tenant: true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			visit(t, test.cluster, "timeline", fmt.Sprintf(
				`return until(() => document.querySelector(%q)?.textContent.includes(%q))`, test.part, test.want))
		})
	}
}

// What the time line computes from answers: the script returns what differs from what it should be.
func TestIntegrationTimelineComputes(t *testing.T) {
	t.Parallel()
	got := visit(t, &zone{}, "timeline", `
		const {failed, merge, newZone, takeNodes, keepMs} = await import("./timeline-data.js");
		const {Lanes, pieces, rowsOf, stack, ticks} = await import("./timeline-rows.js");
		const faults = [];
		const same = (what, got, want) => {
			if (JSON.stringify(got) !== JSON.stringify(want)) faults.push([what, got, want]);
		};
		const begin = Date.UTC(2030, 0, 1), at = ms => new Date(begin + ms).toISOString();
		const call = (id, arrived, started, ended, more) => ({id, function: "t/f", arrived: at(arrived), code: "ok", start: "warm",
			state: ended ? "ended" : started === undefined ? "waiting" : "running", node: started === undefined ? "" : "n1",
			started: started === undefined ? "" : at(started), ended: ended && at(ended), ...more});
		const zone = newZone("z"), lanes = new Lanes();
		const take = (now, next, calls, ring = "s1 1") => {
			merge(zone, {ring, now: at(now), next, calls});
			takeNodes(zone, [{name: "n1", state: "live", slots: 2}]);
			const rows = rowsOf([zone], new Set());
			stack(rows, 0);
			lanes.place(rows, [...zone.calls.values()]);
			return Object.fromEntries([...zone.calls.values()].map(c => [c.id, pieces(c).map(p =>
				[p.kind, p.row.kind, p.lane, p.from - begin, p.to - begin].join(" "))]));
		};
		same("a call runs and one waits", take(100, 5, [call("a", 0, 0), call("b", 50)]),
			{a: ["run node 0 0 100"], b: ["wait waiting 0 50 100"]});
		same("they keep their lanes", take(200, 6, [call("b", 50, 120, 0, {delayed: true}), call("c", 130, 130, 180,
			{start: "cold", init_ms: 20}), call("a", 0, 0, 120)]), {a: ["run node 0 0 120"],
			b: ["wait node 1 50 120", "run node 1 120 200"], c: ["start node 0 130 150", "run node 0 150 180"]});
		same("it waits for a node", take(210, 6, [call("d", 205, undefined, 0, {delayed: true, node: "n1"})]).d,
			["wait node 0 205 210"]);
		same("the next question", zone.next, 6);
		take(300, 1, [call("b", 50, 120, 210, {delayed: true})], "s2 2");
		same("another leader counts anew", [zone.next, zone.events.map(e => e.text)], [0, ["new leader: s2"]]);
		take(keepMs + 250, 2, [], "s2 2");
		same("old calls are forgotten", zone.calls.size, 0);
		const web = newZone("w");
		merge(web, {now: at(9), calls: [404, 500].map(http_status => call(http_status, 0, 1, 2, {http_status}))});
		same("HTTP 500 is a failure", [...web.calls.values()].map(failed), [false, true]);
		takeNodes(zone, [{name: "n1", state: "live", slots: 2, running: 5, slower: 1.4}]);
		same("a slow node with many calls",
			rowsOf([zone], new Set()).slice(-1).map(row => [row.state, row.lanes]), [["slow", 7]]);
		same("ticks", ticks(begin + 90, begin + 1300, 7).map(tick => tick.at - begin), [200, 400, 600, 800, 1000, 1200]);

		const many = name => ({name, nodes: Array.from({length: 30}, (_, i) => ({name: name + i, slots: 1,
			state: i === 7 ? "lost" : "live"}))});
		const shown = opened => rowsOf([many("x"), many("y")], new Set(opened)).map(row => row.name || row.zone);
		same("many nodes", shown([]), ["x", "x7", "y", "y7"]);
		same("an opened zone", shown(["y"]).length, 2 + 31);
		return faults.map(fault => JSON.stringify(fault)).join("\n");`)
	if got != "" {
		t.Errorf("what, got, want:\n%s", got)
	}
}
