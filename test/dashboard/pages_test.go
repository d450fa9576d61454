//go:build integration

package dashboard

import (
	"errors"
	"fmt"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// listHelpers are for scripts that read lists. connect records the requests for them.
const listHelpers = `
	const names = () => [...document.querySelectorAll("main tbody th")].map(th => th.innerText);
	const shows = (n, first) => until(() => names().length === n && names()[0] === first);
	const type = async (name, value) => {
		const field = await until(() => document.querySelector("main [name=" + name + "]"));
		field.value = value;
		field.dispatchEvent(new Event("input"));
	};
	const connect = () => {
		const send = fetch.bind(window);
		window.lists = [];
		window.fetch = (path, options) => {
			const url = new URL(path, location);
			if (/^.api.(functions|tenants|accounts)$/.test(url.pathname)) {
				lists.push(path);
			}
			return send(url, options);
		};
	};`

func TestIntegrationListsHavePagesAndASearch(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) { o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 1, 1 })
	program := []byte("#!/proc/self/exe evil\n")
	w.deploy(t, "worst", program, "")
	for i := range 210 {
		_, deployErr := w.client.Deploy(t.Context(), client.Function{
			Name: fmt.Sprintf("f%03d", i), Runtime: api.RuntimeProcess, Artifact: api.SHA256(program),
		}, "")
		_, createErr := w.client.CreateTenant(t.Context(), fmt.Sprintf("t%03d", i), client.LimitsPatch{})
		if err := errors.Join(deployErr, createErr); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.client.Invoke(t.Context(), client.Invocation{Function: "worst"}); !errors.Is(err, api.ErrFunction) {
		t.Fatal(err)
	}
	see := w.open(t, "nodes")
	step := func(what, script string) {
		t.Helper()
		see(what, listHelpers+script)
	}
	step("pages of functions", `
		connect();
		open("function");
		await shows(100, "f000");
		await click(/^Next page$/);
		await shows(100, "f100");
		await click(/^Next page$/);
		await shows(11, "f200");
		history.back();
		await shows(100, "f100");`)
	step("a search starts at the first page, and stays text", `
		await type("search", "F00");
		await shows(10, "f000");
		await type("search", `+"`"+evil+"`"+`);
		await until(() => text().includes("No functions match."));
		if (document.images.length) throw new Error("the search became markup");
		await type("search", "f20");
		await shows(10, "f200");`)
	step("the function with the most errors is found beyond the page", `
		await type("search", "");
		await shows(100, "f000");
		await click(/^Errors/);
		await shows(1, "worst");
		await click(/^worst$/);
		await until(() => text().includes("Recent errors"));`)
	step("the filter of calls suggests functions", `
		open("calls");
		await type("function", "f209");
		await until(() => document.querySelector("datalist option")?.value === "default/f209");`)
	step("pages of tenants", `
		open("tenants");
		await shows(200, "default");
		await click(/^Next page$/);
		await shows(11, "t199");
		await until(() => text().includes("201 to 211 of 211 tenants."));
		await type("search", "t00");
		await shows(10, "t000");`)
	step("no view has read a whole list", `
		open("overview");
		await until(() => /Deployed:.*f209 version 1/.test(text()));
		const whole = lists.filter(path => !/[?&]limit=\d{1,3}(&|$)/.test(path));
		if (whole.length) throw new Error(whole.join(" "));`)
}
