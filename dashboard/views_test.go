//go:build integration

package dashboard

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// cluster answers requests from a table of "METHOD /path?query", where GET is left out and answers that begin with a
// status are errors. What it does not find is an error 404. It sends the bodies of changes and calls to got.
func cluster(answers map[string]string, got chan<- string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		what := strings.TrimPrefix(r.Method+" "+strings.TrimPrefix(r.URL.RequestURI(), "/v1"), "GET ")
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

// A zone without a leader, and one whose leader is of an older release, do not hide the others.
func TestIntegrationNowShowsEachZone(t *testing.T) {
	t.Parallel()
	at := func(ago time.Duration) string { return time.Now().Add(-ago).UTC().Format(time.RFC3339Nano) }
	view := `{"zone":"edge","leader":"edge-s1","policy":"rubato","mode":"on","epoch":{"generation":1,"revision":2},
		"guard":{"calls":50,"ratio":0.6,"doubt":1.1},"load":{"Slots":8,"Busy":1,"Queued":1,"Delayed":0},
		"used":{"running":2,"mem_mb":4096,"mem_used_mb":512,"promised_mb":256,"slots_taken":1.5},
		"counters":{"Answered":7},"async":3}`
	call := func(state, more string) string {
		return fmt.Sprintf(`{"id":%q,"function":"acme/resize","state":%q,"arrived":%q,%s}`, state+more, state,
			at(5*time.Second), more)
	}
	ended := fmt.Sprintf(`"ended":%q,"start":"cold"`, at(3*time.Second))
	got := visit(t, cluster(map[string]string{
		"/zones": `{"leader":"g1","zones":[{"Name":"edge","State":"live"},{"Name":"gone","State":"lost"},` +
			`{"Name":"old","State":"live"}]}`,
		"/zone?zone=edge": view, "/zone?zone=old": strings.Replace(view, "edge-s1", "old-s1", 1),
		"/zone?zone=gone": `503 {"code":"unavailable","message":"zone gone has no leader now"}`,
		"/timeline?since=0&zone=edge": fmt.Sprintf(`{"ring":"a","next":3,"now":%q,"calls":[%s,%s,%s]}`, at(0),
			call("ended", ended+`,"code":"ok"`), call("ended", ended+`,"code":"function_error"`), call("waiting", `"delayed":true`)),
		"/timeline?since=3&zone=edge": fmt.Sprintf(`{"ring":"a","next":3,"now":%q,"calls":[]}`, at(0)),
		"/calls?since=0&zone=old":     `{"ring":"b","next":9,"calls":[]}`,
		"/calls?since=1&zone=old": fmt.Sprintf(`{"ring":"b","next":9,"now":%q,"calls":[{"id":"o","function":"acme/resize",
			"arrived":%q,"total_ms":777,"timing":{},"start":"warm"}]}`, at(0), at(2*time.Second)),
	}, nil), "now", text("acme/resize", "no leader now", "777 ms"))
	for _, want := range []string{"Leader: edge-s1", "50 %\nfailed", "100 %\ncold starts", "40 % less time",
		"1.5 of 8 in use, 2 calls running",
		"512 MB of 4 GB used, 256 MB promised", "3 asynchronous calls", "older release"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

func TestIntegrationTenantsSeeTheirCalls(t *testing.T) {
	t.Parallel()
	denied := `403 {"code":"denied","message":"this route is for operators"}`
	got := visit(t, cluster(map[string]string{
		"/zones": denied, "/zone": denied, "/timeline?since=0": `{"ring":"a","next":1,"now":"2026-01-01T00:00:00Z","calls":[]}`,
		"/timeline?since=1": `{"ring":"a","next":1,"now":"2026-01-01T00:00:00Z","calls":[]}`,
		"/nodes":            denied,
	}, nil), "now", `
		const view = document.getElementById("view");
		await until(() => view.innerText.includes("Your calls"));
		const said = view.innerText;
		location.hash = "nodes"; // they can change nothing there
		await until(() => view.innerText.includes("requires an operator token"));
		return said + [...view.querySelectorAll("button:not(.sort)")].map(b => "button " + b.innerText);`)
	if strings.Contains(got, "button") {
		t.Errorf("tenants see buttons of operators:\n%s", got)
	}
	if !strings.Contains(got, "you see only your own calls") || strings.Contains(got, "for operators") {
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
		"/nodes?zone=edge":              "[" + node("n1", "") + "," + node("n2", `,"slower":1.8,"slow_for_ms":720000`) + "]",
		"PUT /nodes/n2/drain?zone=edge": node("n2", ""),
	}, changes), "nodes", `
		const row = await until(() => document.querySelector("tbody tr"));
		const said = row.innerText;
		row.querySelector("button").click();
		const dialog = document.querySelector("dialog");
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
			"memory_mb":1024,"timeout_ms":1000,"description":%q,"artifact_bytes":7}`, version, evil)
	}
	sent := make(chan string, 2)
	got := visit(t, cluster(map[string]string{
		"/functions?all=1": "[" + f(2) + "]", "/functions/f": f(2), "/functions/f/versions": "[" + f(1) + "," + f(2) + "]",
		"/functions/f/use":          `{"calls":2000,"held_mb":20,"peak_mb":90,"core_permille":40,"advised_mb":192}`,
		"/functions/f/logs?last=20": fmt.Sprintf(`[{"id":"a","node":"n1","unix_ms":1,"text":%q}]`, evil),
		"/functions/f/routes":       fmt.Sprintf(`{"routes":[{"route":%q,"calls":9,"run_ms":20,"key_miss_ms":800}]}`, evil),
		"/zones":                    `{"zones":[{"Name":"edge","State":"live"},{"Name":"old","State":"live"}]}`,
		"/functions/f/hour?zone=edge": fmt.Sprintf(`{"zone":"edge","minutes":[{"at":%q,"calls":12,"cold":1,"mean_ms":9,"p50_ms":8,
			"p99_ms":20,"predicted_ms":9.5}]}`, time.Now().UTC().Format(time.RFC3339)),
		"POST /functions/f/invoke": fmt.Sprintf(`502 {"code":"function_error","message":%q}`, evil),
		"PUT /functions/f":         `503 {"code":"unavailable","message":"no coordinator"}`,
	}, sent), "function?name=acme/f", `
		const view = document.getElementById("view"), button = name => [...document.querySelectorAll("button")]
			.find(b => b.textContent === name);
		await until(() => button("Roll back to version 1") && view.querySelector("pre") && view.querySelector(".plot") &&
			view.innerText.includes("Recommended memory: 192 MB") && view.innerText.includes("800 ms"));
		view.querySelector("textarea").value = "hello";
		button("Invoke").click();
		await until(() => view.querySelector(".notice.error"));
		button("Roll back to version 1").click();
		await until(() => button("Roll back")).then(b => b.click());
		const failed = await until(() => document.getElementById("notices").innerText);
		return [document.querySelectorAll("img").length, document.title, view.innerText, failed].join("\n");`)
	if !strings.HasPrefix(got, "0\nFunctions") || strings.Count(got, evil) != 4 ||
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
			"kind":"run","ended":true,"code":"function_error","message":%q,"timing":{"node":"core-n1","run_ms":7},
			"candidates":[],"words":"It ran immediately."}`, "error: "+evil),
		"/functions/f/logs?last=100": fmt.Sprintf(`[{"id":"b","text":"not this"},{"id":"a","text":%q}]`, "output: "+evil),
	}, nil), "call?id=a", text("core-n1"))
	if !strings.Contains(got, "error: "+evil) || !strings.Contains(got, "output: "+evil) || strings.Contains(got, "not this") {
		t.Errorf("the page says:\n%s", got)
	}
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

// Who leads, and what callers felt when the leader changed. An older leader does not tell.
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
		"/zone?zone=old":  `{"zone":"old","leader":"o1","load":{"Slots":8},"mode":"on"}`,
		"/nodes?zone=old": "[]", "/nodes?zone=edge": "[]",
	}, nil), "nodes", text("Leader: s4, since ", "(5 min", "Leader: o1"))
	for _, want := range []string{
		"s4 replaced s3: 1 call resumed, delayed by at most 7 ms. None failed or missed a deadline.",
		"s3 replaced s2: 14 calls resumed, delayed by at most 92 ms. 2 late 1 failed", "s2 replaced s1: impact unknown",
		"Leader: o1. Its older release",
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
		"/zones": `{"zones":[{"Name":"edge","State":"live"}]}`, "/nodes?zone=edge": "[]",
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
