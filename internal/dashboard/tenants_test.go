//go:build integration

package dashboard

import (
	"fmt"
	"strings"
	"testing"
)

// The gateway is of 0.10.0, so the page itself filters the tenants, and cuts them into pages.
func TestIntegrationTenantsAreFoundAmongMany(t *testing.T) {
	t.Parallel()
	accounts := make([]string, 199)
	for i := range accounts {
		accounts[i] = fmt.Sprintf(`{"name":"t%d","state":"active","limits":{}}`, i)
	}
	const acme = `{"name":"acme","state":"suspended","limits":{"max_running":8,"zones":["eu"]}}`
	const page = "/tenants?limit=200&accounts=true&%sstate=active&state=suspended&state=deleting"
	got := visit(t, cluster(map[string]string{
		fmt.Sprintf(page, "search=ACM&"): `{"accounts":[` + acme + `],"tenants":[],"more":0,"missing":[]}`,
		fmt.Sprintf(page, ""): `{"accounts":[` + strings.Join(accounts, ",") + `],"more":9802,"missing":["edge"],
			"tenants":[{"tenant":"filed","functions":3,"running":2,"waiting":1,"share":1,
			"refused":[{"count":4},{"count":3}]}]}`,
		"/tenants/acme": acme,
		"/usage?tenant=acme&by=tenant": `{"month":"2026-12","missing":[{"message":"zone us is missing"}],
			"rows":[{"calls":12345,"run_seconds":1.25,"gb_seconds":7,"stored_bytes":2048}]}`,
		"/tokens?tenant=acme&limit=100": `{"tokens":[{"id":"0a","name":"ci","role":"deploy","created_ms":1}]}`,
		"/audit?tenant=acme&limit=20": fmt.Sprintf(`{"records":[{"unix_ms":1,"revision":1,"author":%q,"verified":false,
			"action":"function.deploy","name":"shop","version":3,"detail":"memory 64"}]}`, evil),
	}, nil), "tenants", `
		const view = document.getElementById("view"), rows = () => view.querySelectorAll("tbody tr");
		await until(() => view.innerText.includes("1 to 200 of 10002 tenants."));
		const seen = [rows().length, rows()[0].innerText, view.querySelector(".notice").innerText];
		view.querySelector(".sort").click();
		view.querySelector(".sort").click();
		seen.push(rows()[0].dataset.key);
		const search = view.querySelector("[name=search]");
		search.value = "ACM";
		search.dispatchEvent(new Event("input"));
		await until(() => view.innerText.includes("1 tenant."));
		seen.push(rows()[0].innerText, location.hash);
		view.querySelector("tbody td").click();
		await until(() => view.innerText.includes("Tenant acme") && !view.innerText.includes("Loading"));
		return [...seen, document.images.length, view.innerText].join("|").replace(/\s+/g, " ");`)
	for _, want := range []string{
		"200|filed active 3 2 1 100 % 7 none|No stats from edge.|t198|",
		"|t198|acme suspended 0 0 0 0 % 0 Running calls per zone: 8",
		"|#tenants?sort=-Tenant&search=ACM|0|", "Zones eu", "12,345 calls", "2 KiB mean storage",
		"zone us is missing", "ci 0a deploy",
		evil + " unverified function.deploy shop version 3 memory 64",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}
