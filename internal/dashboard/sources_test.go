//go:build integration

package dashboard

import (
	"fmt"
	"strings"
	"testing"
)

// Overview leads from its count of sources with a problem to a source, whose page can skip in one zone.
func TestIntegrationSourcesShowTheirZones(t *testing.T) {
	t.Parallel()
	source := fmt.Sprintf(`{"name":"s","broker":"plant","topics":[%q],"function":"f:live","zone":"*","zones":[
		{"zone":"edge","state":"backoff","problem":%[1]q,"lag":4711,"rate_per_second":0.5,"failing_keys":2,
			"last_error":%[1]q,"last_error_ms":1,"spool_bytes":2048,"spool_full":true},
		{"zone":"far","state":"unknown","lag":0}]}`, evil)
	sent := make(chan string, 1)
	got := visit(t, cluster(map[string]string{
		"/sources":   `[` + source + `,{"name":"lost","broker":"b","topics":["t"],"function":"g","zone":"gone"}]`,
		"/sources/s": source, "POST /sources/s/skip?zone=edge": `{"skipped":2}`,
	}, sent), "overview", `
		const view = document.getElementById("view"), find = selector => until(() => document.querySelector(selector));
		const {sourcesOf} = await import("./sources.js"), seen = [(await sourcesOf("f", {})).textContent];
		for (const selector of ['#view a[href="#sources"]', 'a[href="#sources?name=s"]', "[data-key=skip]"]) {
			const next = await find(selector);
			seen.push(view.innerText);
			next.click();
		}
		(await find("dialog .primary")).click();
		return seen.join("\n");`)
	for _, want := range []string{
		"s " + evil + " at plant", "2 sources with a problem", "Source s in zone edge: " + evil,
		"backoff spool full\t4711\t0.5", "far\tunknown\t?\t?", "No zone consumes source lost", "2 KiB",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
	if c := <-sent; c != "POST /sources/s/skip?zone=edge " {
		t.Errorf("the page sent %q", c)
	}
}
