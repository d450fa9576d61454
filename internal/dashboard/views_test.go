//go:build integration

package dashboard

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// cluster answers requests from a table of "METHOD /path?query", where GET is left out and answers that begin with a
// status are errors. What it does not find is an error 404. It sends the bodies of changes and calls to got.
func cluster(answers map[string]string, got chan<- string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		what := strings.TrimPrefix(r.Method+" "+strings.TrimPrefix(r.URL.RequestURI(), "/v1"), "GET ")
		if strings.HasPrefix(what, "/functions?all=1&") { // only the filter by application has other answers
			what = "/functions?all=1"
			if byApp := "app=" + r.URL.Query().Get("app"); answers[byApp] != "" {
				what = byApp
			}
		}
		answer := cmp.Or(answers[what], `404 {"code":"not_found","message":"not found"}`)
		if r.Method != http.MethodGet {
			body, _ := io.ReadAll(r.Body)
			got <- what + " " + string(body)
		}
		w.Header().Set("Content-Type", "application/json")
		var status int
		if n, _ := fmt.Sscanf(answer, "%3d {", &status); n == 1 && answer[3] == ' ' {
			w.WriteHeader(status)
			answer = answer[4:]
		}
		_, _ = io.WriteString(w, answer)
	})
}

// text is a script that returns what the view says when it contains all words.
func text(words ...string) string {
	return fmt.Sprintf(`const text = () => document.getElementById("view").innerText;
		await until(() => %q.split("|").every(word => text().includes(word)));
		return text();`, strings.Join(words, "|"))
}

// activity is a response of /v1/activity with 100 calls in this minute.
func activity(coverage string) string {
	const stats = `"calls":100,"per_second":2.5,"failed":7,"rejected":1,"cold":4,"late":0,"p50_ms":12,"p99_ms":777`
	now := time.Now().UnixMilli()
	return fmt.Sprintf(`{"since_ms":%d,"now_ms":%[1]d,"total":{%[2]s},"minutes":[{"unix_ms":%[3]d,%[2]s}],
		"functions":[{"function":"acme/f",%[2]s}],"zones":[],%[4]s}`, now, stats, now/60_000*60_000, coverage)
}

const allCovered = `"missing":[],"outdated":[]`

// callList is a response of /v1/activity/calls. Each call is a list of fields.
func callList(calls ...string) string {
	for i := range calls {
		calls[i] = fmt.Sprintf(`{"id":"c%d","tenant":"acme","function":"acme/f","unix_ms":1,"zone":"edge",%s}`, i, calls[i])
	}
	return fmt.Sprintf(`{"calls":[%s],"more":0,"since_ms":62000,"failures_since_ms":1000,%s}`, strings.Join(calls, ","),
		allCovered)
}

// A zone without a leader does not hide the others.
func TestIntegrationOverviewShowsEachZone(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/zones": `{"leader":"g1","zones":[{"Name":"edge","State":"live"},{"Name":"gone","State":"lost"}]}`,
		"/zone?zone=edge": `{"zone":"edge","leader":"edge-s1","policy":"rubato","mode":"on","async":3,
			"guard":{"calls":50,"ratio":0.6,"doubt":1.1},"load":{"Slots":8,"Busy":1,"Queued":1,"Delayed":0},
			"used":{"running":2,"mem_mb":4096,"mem_used_mb":512,"promised_mb":256,"slots_taken":1.5}}`,
		"/zone?zone=gone":                          `503 {"code":"unavailable","message":"zone gone has no leader now"}`,
		"/activity?minutes=5":                      activity(`"missing":["gone"],"outdated":[]`),
		"/activity/calls?status=waiting&limit=500": callList(`"status":"waiting","duration_ms":5000`),
	}, nil), "overview?minutes=5", `await until(() => document.querySelectorAll(".plot").length === 3 &&
		document.querySelector('a[href="#node?name=n2&zone=edge"]') &&
		document.querySelector('a[href="#calls?status=failed&minutes=5"]'));`+text("no leader now"))
	for _, want := range []string{
		"Leader: edge-s1", "7\nfailed\n7 % of calls", "777 ms", "40 % less time", "acme/f 8 (8 %)",
		"acme/f 1, longest wait 5 s",
		"1.5 of 8 in use, 2 calls running", "512 MB of 4 GB used", "3 asynchronous calls", "does not respond: gone",
		"node edge/n2 runs calls slower",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

// The URL has the filters, and restores them. The list says how far back it reaches.
func TestIntegrationCallsAreFiltered(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/activity/calls?node=n1&minutes=60": callList(),
		"/activity/calls?status=failed&node=n1&minutes=60": callList(
			fmt.Sprintf(`"status":"failed","error":%q,"route":%[1]q`, evil), `"status":"failed","http_status":503`),
	}, nil), "calls?node=n1&minutes=60", `
		const view = document.getElementById("view"), field = name => view.querySelector("[name=" + name + "]");
		await until(() => /No calls on node n1 since .*:02; failed and rejected calls reach back to .*:01/
			.test(view.innerText));
		field("status").value = "failed";
		field("status").dispatchEvent(new Event("change"));
		await until(() => view.innerText.includes("2 calls since"));
		const url = location.hash;
		view.querySelector("tbody td").click();
		await until(() => location.hash === "#call?id=c0" && !field("status"));
		history.back();
		await until(() => view.innerText.includes("HTTP 503"));
		return [url, field("status").value, field("node").value, document.images.length, view.innerText].join(" ");`)
	if !strings.HasPrefix(got, "#calls?node=n1&minutes=60&status=failed failed n1 0 ") || strings.Count(got, evil) != 2 {
		t.Errorf("the page has\n%s", got)
	}
}

func TestIntegrationViewsSayWhyTheyAreEmpty(t *testing.T) {
	t.Parallel()
	visit(t, cluster(map[string]string{"/functions?all=1": `500 {"code":"internal","message":"it is broken"}`}, nil),
		"overview", `
		for (const [view, want] of [["overview", "not found"], ["calls", "not found"],
			["function", "it is broken"], ["function?name=f", "it is broken"], ["node?name=n", "not found"],
			["call?id=a", "was not found"]]) {
			document.getElementById("view").append("stale");
			location.hash = view + (view.includes("?") ? "&" : "?") + "minutes=5";
			await until(() => !/stale|Loading/.test(document.getElementById("view").innerText) &&
				document.getElementById("view").innerText.includes(want));
		}`)
}

func TestIntegrationTenantsSeeTheirCalls(t *testing.T) {
	t.Parallel()
	denied := `403 {"code":"denied","message":"this route is for operators"}`
	got := visit(t, cluster(map[string]string{
		"/zones": denied, "/zone": denied, "/nodes?sandboxes=0": denied,
		"/activity?minutes=15": activity(allCovered),
		"/tenants?limit=200&accounts=true&state=active&state=suspended&state=deleting": denied,
	}, nil), "overview", `
		const view = document.getElementById("view");
		await until(() => view.innerText.includes("Your queue") && !view.innerText.includes("Loading"));
		const said = view.innerText;
		location.hash = "tenants";
		await until(() => view.innerText.includes("This view requires an operator token"));
		view.replaceChildren();
		location.hash = "nodes"; // they can change nothing there
		await until(() => view.innerText.includes("requires an operator token"));
		return said + [...view.querySelectorAll("button:not(.sort)")].map(b => "button " + b.innerText);`)
	if strings.Contains(got, "button") {
		t.Errorf("tenants see buttons of operators:\n%s", got)
	}
	if !strings.Contains(got, "you see only your own calls") || strings.Contains(got, "for operators") ||
		strings.Contains(got, "Health") {
		t.Errorf("the page says:\n%s", got)
	}
}

// Unusual nodes come first. A node is drained after a question that says what will happen.
func TestIntegrationNodesAreDrained(t *testing.T) {
	t.Parallel()
	node := func(name, more string) string {
		return fmt.Sprintf(`{"name":%q,"zone":"edge","state":"live","live":true,"slots":4,"mem_mb":2048%s}`, name, more)
	}
	changes := make(chan string, 1)
	got := visit(t, cluster(map[string]string{
		"/zones":                        `{"zones":[{"Name":"edge","State":"live"}]}`,
		"/zone?zone=edge":               `{"zone":"edge","leader":"edge-s1","load":{"Slots":8}}`,
		"/nodes?zone=edge&sandboxes=0":  "[" + node("n1", "") + "," + node("n2", `,"slower":1.8,"slow_for_ms":720000`) + "]",
		"PUT /nodes/n2/drain?zone=edge": node("n2", ""),
	}, changes), "nodes", `
		const row = await until(() => document.querySelector("tbody tr"));
		const said = row.innerText;
		row.querySelector("button").click();
		const dialog = await until(() => document.querySelector("dialog"));
		const asked = dialog.innerText;
		dialog.querySelector(".primary").click();
		document.querySelector("th .sort").click();
		return said + asked + "first by name: " + document.querySelector("tbody th").innerText;`)
	for _, want := range []string{"n2", "slow 1.8 × execution time, for 12 min", "Drain n2?",
		"new calls go to other nodes", "first by name: n1"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
	if c := <-changes; c != "PUT /nodes/n2/drain?zone=edge " {
		t.Errorf("the page sent %q", c)
	}
}

// What a function writes and answers stays text.
func TestIntegrationFunctionIsCalledAndRolledBack(t *testing.T) {
	t.Parallel()
	f := func(version int) string {
		return fmt.Sprintf(`{"name":"f","tenant":"acme","version":%d,"runtime":"process","artifact":"abcdefabcdefabcdef",
			"memory_mb":1024,"timeout_ms":1000,"description":%q,"artifact_bytes":7,"modified_ms":%d}`, version, evil,
			int64(version-1)*time.Now().UnixMilli())
	}
	sent := make(chan string, 2)
	got := visit(t, cluster(map[string]string{
		"/functions?all=1": "[" + f(2) + "]", "/functions/f": f(2), "/functions/f/versions": "[" + f(1) + "," + f(2) + "]",
		"/functions/f/use":         `{"calls":2000,"held_mb":20,"peak_mb":90,"core_permille":40,"advised_mb":192}`,
		"/logs?function=f&last=20": fmt.Sprintf(`{"lines":[{"id":"a","node":"n1","unix_ms":1,"text":%q}]}`, evil),
		"/functions/f/routes":      fmt.Sprintf(`{"routes":[{"route":%q,"calls":9,"run_ms":20,"key_miss_ms":800}]}`, evil),
		"/zones":                   `{"zones":[{"Name":"edge","State":"live"},{"Name":"old","State":"live"}]}`,
		"/functions/f/hour?zone=edge": fmt.Sprintf(`{"zone":"edge","minutes":[{"at":%q,"calls":12,"cold":1,"mean_ms":9,"p50_ms":8,
			"p99_ms":20,"predicted_ms":9.5}]}`, time.Now().UTC().Format(time.RFC3339)),
		"/activity?minutes=15&function=acme%2Ff":                                        activity(allCovered),
		"/activity/calls?minutes=15&function=acme%2Ff&status=failed%2Crejected&limit=5": callList(),
		"/schedules": `[{"name":"nightly","cron":"@daily","function":"f:live"},
			{"name":"x","cron":"@hourly","function":"g"}]`,
		"POST /functions/f/invoke": fmt.Sprintf(`502 {"code":"function_error","message":%q}`, evil),
		"PUT /functions/f":         `503 {"code":"unavailable","message":"no coordinator"}`,
	}, sent), "function?name=acme/f", `
		const view = document.getElementById("view"), button = name => [...document.querySelectorAll("button")]
			.find(b => b.textContent === name);
		await until(() => button("Roll back to version 1") && view.querySelector("pre") &&
			view.querySelectorAll(".plot").length === 4 && view.innerText.includes("@daily") &&
			view.querySelectorAll(".plot .deployment").length === 4 &&
			/Version 2\slatest\s\d{4}-[^]*Version 1\sdate not recorded/.test(view.innerText) &&
			view.innerText.includes("Recommended memory: 192 MB") && view.innerText.includes("800 ms"));
		view.querySelector("textarea").value = "hello";
		button("Send").click();
		await until(() => [...view.querySelectorAll(".notice.error")].some(n => n.innerText.includes("owned")));
		button("Roll back to version 1").click();
		await until(() => button("Roll back")).then(b => b.click());
		const failed = await until(() => document.getElementById("notices").innerText);
		return [document.querySelectorAll("img").length, document.title, view.innerText, failed].join("\n");`)
	if !strings.HasPrefix(got, "0\nFunctions") || strings.Count(got, evil) != 4 || strings.Contains(got, "@hourly") ||
		!strings.Contains(got, "in zone old: not found") || !strings.Contains(got, "roll back f: no coordinator") {
		t.Errorf("the page has\n%s", got)
	}
	if c := <-sent; c != "POST /functions/f/invoke hello" {
		t.Errorf("the page sent %q", c)
	}
	if c := <-sent; !strings.HasPrefix(c, `PUT /functions/f {"runtime":"process","artifact":"abcdef`) ||
		strings.Contains(c, "version") {
		t.Errorf("the page sent %q", c)
	}
}

// A link from a function's output names no zone. The page of a failed call has its error and its output.
func TestIntegrationCallIsFoundInAnyZone(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/zones": `{"zones":[{"Name":"edge","State":"live"},{"Name":"core","State":"live"}]}`,
		"/invocations/a/explain?zone=core": fmt.Sprintf(`{"id":"a","function":"acme/f","arrived":"2026-01-01T00:00:00Z",
			"kind":"run","ended":true,"code":"function_error","message":%q,"timing":{"node":"core-n1","zone":"core"},
			"candidates":[],"words":"It ran immediately."}`, "error: "+evil),
		"/functions/f/logs?id=a&node=core-n1&zone=core": fmt.Sprintf(
			`[{"id":"b","text":"not this"},{"id":"a","text":%q}]`, "output: "+evil),
	}, nil), "call?id=a", text("core-n1"))
	if !strings.Contains(got, "error: "+evil) || !strings.Contains(got, "output: "+evil) || strings.Contains(got, "not this") {
		t.Errorf("the page says:\n%s", got)
	}
}

func TestIntegrationRunningCallShowsItsOutput(t *testing.T) {
	t.Parallel()
	visit(t, cluster(map[string]string{
		"/invocations/a/explain?zone=core": `{"id":"a","function":"acme/f","arrived":"2026-01-01T00:00:00Z",
			"kind":"run","timing":{"node":"n1","zone":"core"},"candidates":[]}`,
		"/logs?function=f&call=a&zone=core": `{"lines":[{"id":"a","text":"step 7","running":true}]}`,
	}, nil), "call?id=a&zone=core", text("step 7"))
}

func TestIntegrationCallShowsS3HintsAndHits(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/invocations/a/explain?zone=core": `{"id":"a","function":"acme/f","arrived":"2026-01-01T00:00:00Z",
			"kind":"run","ended":true,"total_ms":7,"s3":"minio","hints":[{"bytes":5000000}],"best":0,
			"timing":{"node":"n1","run_ms":7,"s3":{"hits":2,"misses":1,"saved_bytes":4e6,"downloaded_bytes":1e6}},
			"candidates":[{"node":"n1","free":true,"sandbox":"warm","missing_bytes":1000000,"expected_ms":9}]}`,
	}, nil), "call?id=a&zone=core",
		text("S3 store minio", "placement hints: 1", "cache hits: 2, misses: 1", "not cached"))
	if strings.Contains(got, "to fetch") {
		t.Errorf("the page says:\n%s", got)
	}
}

// Who leads, and what callers felt when the leader changed.
func TestIntegrationChangesOfLeaderAreShown(t *testing.T) {
	t.Parallel()
	at := func(ago time.Duration) string { return time.Now().Add(-ago).UTC().Format(time.RFC3339Nano) }
	got := visit(t, cluster(map[string]string{
		"/zones": `{"zones":[{"Name":"edge","State":"live"},{"Name":"old","State":"live"}]}`,
		"/zone?zone=edge": fmt.Sprintf(`{"zone":"edge","leader":"s4","load":{"Slots":8},"mode":"on","leaders":[
			{"leader":"s1","since":%q,"felt":{"calls":0}}, {"leader":"s2","since":%q},
			{"leader":"s3","since":%q,"felt":{"calls":14,"waited_ms":92,"late":2,"failed":1}},
			{"leader":"s4","since":%q,"felt":{"calls":1,"waited_ms":7}}]}`,
			at(4*time.Hour), at(3*time.Hour), at(2*time.Hour), at(5*time.Minute)),
		"/zone?zone=old":              `{"zone":"old","leader":"o1","load":{"Slots":8},"mode":"on"}`,
		"/nodes?zone=old&sandboxes=0": "[]", "/nodes?zone=edge&sandboxes=0": "[]",
	}, nil), "nodes", text("Leader: s4, since ", "(5 min", "Leader: o1"))
	for _, want := range []string{
		"s4 replaced s3: 1 call resumed, delayed by at most 7 ms. None failed or missed a deadline.",
		"s3 replaced s2: 14 calls resumed, delayed by at most 92 ms. 2 late 1 failed", "s2 replaced s1: impact unknown",
		"Leader: o1.",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

// A mode is changed after a question that says what each one does.
func TestIntegrationModeIsChanged(t *testing.T) {
	t.Parallel()
	changes := make(chan string, 1)
	got := visit(t, cluster(map[string]string{
		"/zones": `{"zones":[{"Name":"edge","State":"live"}]}`, "/nodes?zone=edge&sandboxes=0": "[]",
		"/zone?zone=edge": `{"zone":"edge","leader":"s1","policy":"rubato","mode":"canary=0.25","fallback":"least-loaded",
			"settings":{"canary":0.25},"load":{"Slots":8}}`,
		"POST /policy?zone=edge": `503 {"code":"unavailable","message":"it may not be saved"}`,
	}, changes), "nodes", `
		const button = name => [...document.querySelectorAll("button")].find(b => b.textContent === name);
		(await until(() => button("Change mode"))).click();
		const asked = document.querySelector("dialog").innerText;
		const before = document.querySelector("dialog :checked").value;
		document.querySelector("dialog [value=off]").click();
		button("Change").click();
		return asked + before + await until(() => document.getElementById("notices").innerText);`)
	for _, want := range []string{"zone edge?", "rubato schedules 25 % of the calls, and least-loaded the rest",
		"none waits for a better node", "Cancelcanary", "Zone edge: it may not be saved"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
	if c := <-changes; c != `POST /policy?zone=edge {"mode":"off"}` {
		t.Errorf("the page sent %q", c)
	}
}

// A call is found by the ID of any attempt, and its page follows the retries.
func TestIntegrationAttemptsAreLinked(t *testing.T) {
	t.Parallel()
	attempts := callList(
		fmt.Sprintf(`"status":"failed","attempt":2,"first_id":"gone","retried":true,"error":%q`, evil),
		`"status":"failed","attempt":3,"first_id":"gone","retried":true`)
	got := visit(t, cluster(map[string]string{
		"/activity/calls?id=c0&attempts=true": attempts, "/activity/calls?id=c1&attempts=true": attempts,
	}, nil), "calls", `
		(await until(() => document.querySelector("[name=id]"))).value = " c0 ";
		document.querySelector("[role=search] button").click();
		(await until(() => document.querySelector('.attempts a[href="#call?id=c1"]'))).click();
		await until(() => document.querySelector("h1")?.innerText.includes("attempt 3"));
		return document.images.length + document.querySelector(".attempts").innerText;`)
	for _, want := range []string{"0Attempts", "caller's ID is gone", "Attempt 2", evil, "Attempt 4 is not listed"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

func TestIntegrationChartsHaveTicksAndDeployments(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(nil, nil), "none", fmt.Sprintf(`
		const {chart} = await import("./chart.js"), {deploymentLog} = await import("./deployments.js");
		const at = (minute, second = 0) => +new Date(2026, 0, 1, 9, minute, second);
		const log = deploymentLog(false, () => {}), f = {tenant: "acme", name: %q};
		log.add([{...f, version: 1}, {...f, version: 2, modified_ms: at(40)},
			{...f, version: 3, modified_ms: at(59, 30)},
			{...f, name: "m", version: 1, model: "m", modified_ms: at(59)}]);
		const draw = n => chart("", Array.from({length: n}, (_, i) => new Date(at(58 + i))), [], String,
			log.since(at(58)));
		const all = (n, selector, read) => [...draw(n).querySelectorAll(selector)].map(read).join(" ");
		return [...[5, 15, 60].map(n => all(n, ".ticks span", tick => tick.textContent)),
			all(5, ".ticks span", tick => tick.style.left), all(5, ".deployment", mark => mark.getAttribute("d")),
			draw(5).querySelectorAll("title")[1].textContent].join("\n");`, evil))
	want := "09:58 09:59 10:00 10:01 10:02\n10:00 10:05 10:10\n10:00 10:15 10:30 10:45\n0% 20% 40% 60% 80%\n" +
		"M30.0 100v5\n09:59\ndeployed: acme/" + evil + " version 3"
	if got != want {
		t.Errorf("the charts have\n%s\nwant\n%s", got, want)
	}
}

func TestIntegrationEmptyViewsGiveTheReason(t *testing.T) {
	t.Parallel()
	now := time.Now().UnixMilli()
	none := func(since int64) string {
		return fmt.Sprintf(`{"since_ms":%d,"now_ms":%d,"failures_since_ms":%[1]d,"total":{"calls":0},"calls":[],
			"minutes":[],"functions":[],"zones":[],%[3]s}`, since, now, allCovered)
	}
	visit(t, cluster(map[string]string{
		"/activity?minutes=5": none(1), "/activity?minutes=60": none(now), "/activity/calls?minutes=60": none(now),
		"/activity/calls?status=failed&min_ms=9&minutes=15": none(now),
		"/invocations/queued":                               `{"state":"pending"}`,
		"/invocations/old":                                  `{"state":"done","code":"function_error"}`,
		"/nodes/drained":                                    `{"state":"drained","live":true,"draining":true,"cpu_used":0.42}`,
		"/nodes/lost":                                       `{"state":"lost","seen_ms_ago":9000,"cpu_used":0.42}`,
	}, nil), "none", `
		for (const [view, want] of [
			["overview?minutes=5", /in the last 5 minutes/], ["overview?minutes=60", /since the schedulers started/],
			["calls?minutes=60", /No calls since .* none from before it took over/],
			["calls?status=failed&min_ms=9", /No failed calls slower than 9 ms since [^.]*\.$/],
			["call?id=queued", /is queued/], ["call?id=old", /has failed \(function_error\).* rubato result old/],
			["node?name=drained", /42 % busy[^]*it gets no calls/], ["node?name=lost", /not reported[^]*no heartbeats/],
		]) {
			location.hash = view;
			await until(() => want.test(document.getElementById("view").innerText));
		}`)
}

// Overview leads from its count of failed ticks to the schedule, whose page has the calls and can resume it.
func TestIntegrationSchedulesShowTheirTicks(t *testing.T) {
	t.Parallel()
	const settings = `"name":"s","cron":"@daily","function":"f:live","zone":"edge","paused":true,"next":[],"missed":0,
		"overlapped":2,"failed_last_day":3`
	sent := make(chan string, 1)
	got := visit(t, cluster(map[string]string{
		"/dead-letters?limit=100": `{"dead_letters":[{"id":"a"},{"id":"b"}]}`,
		"/schedules":              `[{` + settings + `}]`,
		"/schedules/s": fmt.Sprintf(`{%s,"payload":%q,"recent":[
			{"tick":"2027-01-02T00:00:00Z","result":"overlapped","skipped":2},
			{"id":"c1","tick":"2027-01-01T00:00:00Z","result":"function_error","message":%[2]q}]}`, settings, evil),
		"POST /schedules/s/resume": `{}`,
	}, sent), "overview", `
		const view = document.getElementById("view"), find = selector => until(() => document.querySelector(selector));
		const failed = await find('#view a[href^="#schedules"]'), overview = view.innerText;
		failed.click();
		(await find('a[href="#schedules?name=s"]')).click();
		await find('a[href="#call?id=c1"]');
		(await find("[data-key=resume]")).click();
		(await find("dialog .primary")).click();
		return overview + view.innerText;`)
	for _, want := range []string{"2 dead letters", "3 failed ticks", "paused", "2 ticks skipped", evil} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
	if c := <-sent; c != "POST /schedules/s/resume " {
		t.Errorf("the page sent %q", c)
	}
	visit(t, cluster(map[string]string{"/schedules": `[]`}, nil), "schedules", text("has no schedules"))
}

// The URL has the application. Those of two tenants are different, even if they have one name.
func TestIntegrationFunctionsAreFilteredByApplication(t *testing.T) {
	t.Parallel()
	got := visit(t, cluster(map[string]string{
		"/functions?all=1": `[{"tenant":"default","name":"cart","app":"shop"},{"tenant":"default","name":"alone"},
			{"tenant":"acme","name":"pay","app":"shop"}]`,
		"app=default/shop": `[{"tenant":"default","name":"cart","app":"shop"}]`,
		"app=acme/shop":    `[{"tenant":"acme","name":"pay","app":"shop"}]`, "app=default/gone": "[]",
	}, nil), "function?app=default/shop", `
		const names = () => [...document.querySelectorAll("tbody th")].map(th => th.innerText).join();
		await until(() => names() === "cart");
		const apps = document.querySelector("[name=app]"), seen = [apps.value];
		for (const [app, want] of [["", "cart,alone,acme/pay"], ["acme/shop", "acme/pay"]]) {
			apps.value = app;
			apps.dispatchEvent(new Event("change"));
			await until(() => names() === want);
			seen.push(location.hash);
		}
		seen.push(...[...apps.options].map(o => o.text));
		location.hash = "function?app=default/gone";
		await until(() => document.body.innerText.includes("Application gone has no functions"));
		return seen.join(" ");`)
	if want := "default/shop #function #function?app=acme%2Fshop All acme/shop shop"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIntegrationFunctionShowsSettingsVersionsAndSandboxes(t *testing.T) {
	t.Parallel()
	f, err := json.Marshal(api.Extras{SingleServer: true, Calls: []string{"g", "h"}, AffinityFrom: evil, App: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	function := `{"tenant":"acme","name":"f","version":2,` + string(f[1:])
	responses := map[string]string{
		"/functions?all=1": "[" + function + "]", "/functions/f": function,
		"/activity?minutes=15&function=acme%2Ff": activity(allCovered),
	}
	visit(t, cluster(responses, nil), "function?name=acme/f", text("Without a version: 100 calls, 8 errors"))

	responses = maps.Clone(responses)
	maps.Copy(responses, map[string]string{
		"/activity?minutes=15&function=acme%2Ff": strings.Replace(activity(allCovered), `"functions":`,
			`"versions":[{"version":1,"calls":89,"errors":0},{"version":2,"calls":10,"errors":7}],"functions":`, 1),
		"/functions/f/aliases": `[{"name":"live","version":1,"other":2,"other_permille":100}]`,
		"/functions/f/sandboxes": `{"truncated":true,"missing":["edge/n9"],"sandboxes":[
			{"zone":"edge","node":"n1","version":1,"state":"idle","running":0,"age_ms":185000,"idle_ms":2000},
			{"zone":"edge","node":"n1","version":2,"state":"busy","running":3,"age_ms":4000,"idle_ms":0}]}`,
	})
	got := visit(t, cluster(responses, nil), "function?name=acme/f",
		`await until(() => document.querySelector('.facts a[href="#function?app=acme%2Fshop"]'));`+
			text("Error rate", "Idle for"))
	got = strings.Join(strings.Fields(got), " ")
	for _, want := range []string{
		"Servers one for all calls", "Affinity key from " + evil, "May call g, h",
		"2 live 10 % 10 7 70 % 1 live 90 % 89 0 0 %", "Without a version: 1 call, 1 error",
		"n1 idle 1 0 3 min 5 s 2 s n1 busy 2 3 4 s –", "more than can be listed", "(no response): edge/n9",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
	if strings.Contains(got, "Path prefix") {
		t.Errorf("the page shows a setting that is not set:\n%s", got)
	}
}

func TestIntegrationNestedCallLinksToItsCaller(t *testing.T) {
	t.Parallel()
	visit(t, cluster(map[string]string{
		"/activity/calls?id=c0&attempts=true": callList(`"status":"failed","parent":{"function":"front","id":"a"}`),
		"/invocations/a/explain?zone=core": `{"id":"a","function":"acme/front","arrived":"2026-01-01T00:00:00Z",
			"kind":"run","timing":{},"candidates":[],"parent":{"function":"web"}}`,
	}, nil), "call?id=c0", `
		await until(() => document.querySelector('.facts a[href="#call?id=a"]'));
		location.hash = "call?id=a&zone=core";
		await until(() => document.querySelector('.facts a[href="#function?name=acme%2Fweb"]') &&
			document.body.innerText.includes("call unknown"));`)
}

// The doctor checks only the cluster, so its findings alone do not mean "no problems".
func TestIntegrationHealthListsFailingFunctions(t *testing.T) {
	t.Parallel()
	failing := func(n string) string { return strings.ReplaceAll(activity(allCovered), `"failed":7`, `"failed":`+n) }
	got := visit(t, cluster(map[string]string{
		"/zones": `{"zones":[]}`, "/activity?minutes=5": failing("96"), "/activity?minutes=15": failing("4"),
		"/activity?minutes=60": failing("3"),
	}, nil), "schedules", `
		const send = fetch, seen = [];
		window.fetch = (url, init) => url === "/api/diagnosis" ? Promise.resolve(new Response("{}")) : send(url, init);
		const health = () => document.querySelector(".findings")?.parentNode.innerText.replace(/\s+/g, " ");
		for (const [minutes, want] of [[5, "97 %"], [15, "5 %"], [60, "no problems"]]) {
			location.hash = "overview?minutes=" + minutes;
			await until(() => health()?.includes(want));
			seen.push(health());
		}
		return seen.join("\n");`)
	want := "problem acme/f has errors in 97 % of its calls 97 errors in 100 calls of the last 5 minutes. " +
		"rubato doctor.\nwarning acme/f has errors in 5 % of its calls 5 errors in 100 calls of the last 15 minutes. " +
		"rubato doctor.\nno problems rubato doctor."
	if got != want {
		t.Errorf("Health says\n%s\nwant\n%s", got, want)
	}
}

func TestIntegrationRoutesFitALaptopScreen(t *testing.T) {
	t.Parallel()
	f := `{"name":"f","tenant":"acme","version":1,"runtime":"process"}`
	page := open(t, cluster(map[string]string{
		"/functions?all=1": "[" + f + "]", "/functions/f": f,
		"/functions/f/routes": fmt.Sprintf(`{"routes":[{"route":"GET %s","calls":9,"run_ms":20,"key_miss_ms":800}]}`,
			strings.Repeat("/customers", 20)),
	}, nil), "function?name=acme/f")
	page.SetViewport(1366, 768, "light")
	got, err := page.Run(`const box = await until(() => document.querySelector(".scroll[aria-label=Routes]"));
		return String(box.scrollWidth - box.clientWidth);`)
	if err != nil || got != "0" {
		t.Errorf("%s pixels are cut off: %v", got, err)
	}
}
